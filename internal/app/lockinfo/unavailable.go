package lockinfo

import (
	"errors"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/lockclient"
)

// UnavailableOf returns the failure of Redis that err is, or that an agent reports with it.
func UnavailableOf(err error) (*lockclient.UnavailableError, bool) {
	p, ok := errors.AsType[*api.Problem](err)
	if !ok || p.Kind() != api.KindRedis {
		return errors.AsType[*lockclient.UnavailableError](err)
	}
	failure := p.Redis
	if failure == nil {
		return nil, false
	}
	return &lockclient.UnavailableError{Addr: failure.Addr, Cause: lockclient.Cause(failure.Cause), Err: errors.New(failure.Error), Fix: p.Fix}, true
}
