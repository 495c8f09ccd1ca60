package checks

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// An eager check passes soon after its service starts, however late that is, and then uses its
// normal interval.
func TestEagerCheckPassesSoonAfterServiceStarts(t *testing.T) {
	for _, starts := range []time.Duration{0, 50 * time.Millisecond, 4 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			up := time.Now().Add(starts)
			probes := make(chan struct{}, 100)
			c := Start(Config{Dial: func(context.Context, string, string) (net.Conn, error) {
				if time.Now().Before(up) {
					return nil, errors.New("refused")
				}
				probes <- struct{}{}
				conn, _ := net.Pipe()
				return conn, nil
			}})
			defer c.Close()
			if err := c.Set("db", Spec{TCP: "127.0.0.1:5432", Eager: true}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(starts + starts/8 + 11*time.Millisecond)
			if st, _ := c.Status("db"); st.Health != Passing {
				t.Errorf("service started after %v: status = %+v, want passing", starts, st)
			}
			time.Sleep(5 * time.Second)
			if len(probes) != 1 {
				t.Errorf("service started after %v: %d successful probes, want 1", starts, len(probes))
			}
		})
	}
}

// A new check probes frequently until its service first becomes healthy, which still takes Rise
// passes.
func TestNewServiceIsProbedOften(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var up atomic.Bool
		var probes, passes atomic.Int32
		c := Start(Config{Dial: func(context.Context, string, string) (net.Conn, error) {
			probes.Add(1)
			if !up.Load() {
				return nil, errors.New("refused")
			}
			passes.Add(1)
			conn, _ := net.Pipe()
			return conn, nil
		}})
		defer c.Close()
		if err := c.Set("web", Spec{TCP: "127.0.0.1:8080", Rise: 3}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * time.Second)
		up.Store(true)
		time.Sleep(2500 * time.Millisecond)
		if st, _ := c.Status("web"); st.Health != Passing || passes.Load() != 3 {
			t.Errorf("status after %d passes = %+v, want passing after 3", passes.Load(), st)
		}
		up.Store(false)
		probes.Store(0)
		time.Sleep(90 * time.Second)
		if n := probes.Load(); n > 10 {
			t.Errorf("a later outage was probed %d times in 90 s, want at most 10", n)
		}
	})
}
