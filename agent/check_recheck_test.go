package agent_test

import (
	"context"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/testcluster"
)

func TestRegisterOrUndrainRechecksInstanceHealthImmediately(t *testing.T) {
	testcluster.Virtual(t, func(w *testcluster.World) {
		var up atomic.Bool
		var probes atomic.Int32
		n := w.Start(testcluster.Spec{Name: "p0", Config: func(c *agent.Config) {
			c.Seams.CheckDial = func(context.Context, string, string) (net.Conn, error) {
				probes.Add(1)
				if !up.Load() {
					return nil, syscall.ECONNREFUSED
				}
				conn, _ := net.Pipe()
				return conn, nil
			}
		}})
		register := func() error {
			return n.Client().Register(w.Context(), "web", api.Registration{Port: 80, Check: &api.ServiceCheck{TCP: "127.0.0.1:80"}})
		}
		health := func() string {
			group, _ := n.Client().Service(w.Context(), "web", api.ServicesQuery{})
			return string(group.Instances[0].Health)
		}
		up.Store(true)
		if err := register(); err != nil {
			w.Fatal(err)
		}
		waitForValue(w, time.Second, "passing", health)
		for name, hint := range map[string]func() error{
			"a registration":         register,
			"an undrain":             func() error { return n.Client().Undrain(w.Context(), "web") },
			"an undrain of the host": func() error { return n.Client().Undrain(w.Context(), "") },
		} {
			up.Store(false)
			waitForValue(w, time.Minute, "critical", health)
			probes.Store(0)
			w.Sleep(5 * time.Second)
			up.Store(true)
			err := hint()
			w.Sleep(500 * time.Millisecond)
			if got := health(); err != nil || got != "passing" || probes.Load() != 2 {
				w.Errorf("after %s: health = %s after %d probes, error %v; want passing after 2 probes", name, got, probes.Load(), err)
			}
		}
	})
}
