package lockinfo

import (
	"errors"
	"fmt"
	"regexp"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/lockclient"
)

// UnavailableDetail returns the Detail of the problem with which an agent reports u. Its form is part
// of the protocol: UnavailableOf reads the cause from it, also for agents of earlier releases.
func UnavailableDetail(u *lockclient.UnavailableError) error {
	return fmt.Errorf("redis %s: %s: %w", u.Addr, u.Cause, u.Err)
}

var unavailableDetail = regexp.MustCompile(`^redis (.+?): ([a-z -]+): (.*)$`)

// UnavailableOf returns the failure of Redis that err is, or that an agent reports with it.
func UnavailableOf(err error) (*lockclient.UnavailableError, bool) {
	p, ok := errors.AsType[*api.Problem](err)
	if !ok || p.Kind() != api.KindRedis {
		return errors.AsType[*lockclient.UnavailableError](err)
	}
	parts := unavailableDetail.FindStringSubmatch(p.Detail)
	if parts == nil {
		return nil, false
	}
	return &lockclient.UnavailableError{Addr: parts[1], Cause: lockclient.Cause(parts[2]), Err: errors.New(parts[3]), Fix: p.Fix}, true
}
