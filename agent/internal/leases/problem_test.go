package leases

import (
	"errors"
	"reflect"
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/lockinfo"
	"github.com/peerhq/peer/lockclient"
)

func TestAPIErrorForRedisFailureKeepsItsCause(t *testing.T) {
	want := &lockclient.UnavailableError{Addr: "[::1]:6379", Cause: lockclient.CauseMemory, Err: errors.New("OOM: full"), Fix: "raise maxmemory"}
	for name, change := range map[string]func(*api.Problem){
		"with a reworded detail":          func(p *api.Problem) { p.Detail = "Redis is full" },
		"without the field, as in v0.6.0": func(p *api.Problem) { p.Redis = nil },
	} {
		p, _ := errors.AsType[*api.Problem](redisProblem(want))
		change(p)
		if got, _ := lockinfo.UnavailableOf(p); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: UnavailableOf = %v, want %v", name, got, want)
		}
	}
}
