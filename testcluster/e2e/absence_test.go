package e2e

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/testcluster"
)

// An absenceSite has three hosts, which all run web. Only c runs billing.
type absenceSite struct {
	*World
	a, b, c *Node
}

func newAbsenceSite(w *World, ephemeral bool) absenceSite {
	s := absenceSite{World: w, a: w.Start(Spec{Name: "a"})}
	s.b = w.Start(Spec{Name: "b", Join: []string{s.a.Addr()}})
	s.c = w.Start(Spec{Name: "c", Join: []string{s.a.Addr()}, Config: func(c *agent.Config) { c.Ephemeral = ephemeral }})
	w.Whole([]*Node{s.a, s.b, s.c}, 5*time.Second)
	for _, n := range []*Node{s.a, s.b, s.c} {
		s.register(n, "web")
	}
	s.register(s.c, "billing")
	w.Sleep(2 * time.Second)
	return s
}

func (s absenceSite) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s absenceSite) register(n *Node, service string) {
	s.must(n.Client().Register(s.Context(), service, api.Registration{Port: 80}))
}

// after waits, and compares the status of a and b with want.
func (s absenceSite) after(wait time.Duration, want string) {
	s.Helper()
	s.Sleep(wait)
	for _, n := range []*Node{s.a, s.b} {
		status := s.Status(n)
		warned := slices.ContainsFunc(status.Warnings, func(w api.Warning) bool { return w.Code == "not_returned" })
		got := fmt.Sprintf("ok=%v down=%v drained=%v warned=%v", status.Verdict.OK, status.Services.Down, status.Services.Drained, warned)
		if got != want {
			s.Fatalf("status of %s: %s, want %s", n.Name, got, want)
		}
	}
}

func TestServiceThatWentWithAStoppedAgentIsDown(t *testing.T) {
	const (
		healthy = "ok=true down=[] drained=[] warned=false"
		down    = "ok=false down=[billing] drained=[] warned=false"
		overdue = "ok=false down=[billing] drained=[] warned=true"
	)
	restartObservers := func(s absenceSite) {
		for _, n := range []*Node{s.a, s.b} {
			n.Stop()
			n.Restart(nil)
			s.Sleep(10 * time.Second)
		}
	}
	for name, scenario := range map[string]func(absenceSite){
		"until the host returns": func(s absenceSite) {
			s.c.Stop()
			s.after(4*time.Second, healthy)
			s.after(2*time.Second, down)
			_, err := s.a.Client().Next(s.Context(), api.NextQuery{Service: "billing"})
			if p, ok := errors.AsType[*api.Problem](err); !ok || !strings.Contains(p.Fix, "start the agent on c") {
				s.Errorf("Next(billing) = %v, want advice to start the agent on c", err)
			}
			s.after(593*time.Second, down)
			s.after(2*time.Second, overdue)
			s.c.Restart(nil)
			s.after(2*time.Second, healthy)
		},
		"until the host is forgotten, through restarts of the others": func(s absenceSite) {
			s.c.Stop()
			s.after(9*time.Minute, down)
			restartObservers(s)
			s.after(time.Minute, overdue)
			s.must(s.a.Client().Forget(s.Context(), "c"))
			s.after(2*time.Second, healthy)
		},
		"killed, through restarts of the others": func(s absenceSite) {
			s.c.Kill()
			s.after(time.Minute, down)
			restartObservers(s)
			s.after(10*time.Minute, down)
		},
		"deregistered first": func(s absenceSite) {
			s.must(s.c.Client().Deregister(s.Context(), "billing"))
			s.c.Stop()
			s.after(time.Minute, healthy)
			s.after(10*time.Minute, "ok=true down=[] drained=[] warned=true")
		},
		"drained first": func(s absenceSite) {
			s.must(s.c.Client().Drain(s.Context(), "", "reboot"))
			s.c.Stop()
			s.after(time.Minute, "ok=true down=[] drained=[billing] warned=false")
		},
		"moved to another host, and retired there": func(s absenceSite) {
			s.c.Stop()
			s.after(time.Minute, down)
			s.register(s.a, "billing")
			s.Sleep(2 * time.Second)
			s.must(s.a.Client().Deregister(s.Context(), "billing"))
			s.after(2*time.Second, healthy)
		},
		"the other instance is drained": func(s absenceSite) {
			s.register(s.a, "billing")
			s.must(s.a.Client().Drain(s.Context(), "billing", "standby"))
			s.c.Stop()
			s.after(time.Minute, down)
		},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.Virtual(t, func(w *World) { scenario(newAbsenceSite(w, false)) })
		})
	}
	t.Run("ephemeral", func(t *testing.T) {
		testcluster.Virtual(t, func(w *World) {
			s := newAbsenceSite(w, true)
			s.c.Stop()
			s.after(10*time.Second, healthy)
		})
	})
}
