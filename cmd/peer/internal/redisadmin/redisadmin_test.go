package redisadmin

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
)

func TestReconcileLooksAgainAfterAFailureThatMayPass(t *testing.T) {
	errReset := errors.New("connection reset by peer")
	silent := plan{err: exit.WithCode(exit.Unavailable, errReset)}
	change := plan{changes: []Change{{target: endpoint{addr: "10.0.0.1:6379"}}}}
	handover := plan{changes: []Change{{apply: func(context.Context, *Admin) (string, error) { return "", errReset }}}}
	for name, c := range map[string]struct {
		plans []plan // all of them must be used, and no more
		want  error
	}{
		"one survey fails":      {[]plan{silent, {}}, nil},
		"one change fails":      {[]plan{change, {}}, nil},
		"every survey fails":    {[]plan{silent, silent, silent}, errReset},
		"every change fails":    {[]plan{change, change, change}, errReset},
		"a handover fails":      {[]plan{handover}, errReset},
		"the plan is a refusal": {[]plan{{err: refusef("%w", errReset)}}, errReset},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dial := func(context.Context, string, string) (net.Conn, error) { return nil, errReset }
				a := &Admin{cfg: Config{Dial: dial}, opt: &redis.UniversalOptions{}}
				used := 0
				_, err := a.reconcile(t.Context(), func([]Change) plan {
					used++
					return c.plans[min(used, len(c.plans))-1]
				})
				if !errors.Is(err, c.want) || used != len(c.plans) {
					t.Errorf("reconcile = %v after %d plans, want %v after %d", err, used, c.want, len(c.plans))
				}
			})
		})
	}
}
