package cluster_test

import (
	"fmt"
	"testing"

	"github.com/peerhq/peer/cluster"
)

func TestViewIsUpToDateWhenJoinReturns(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.group(3, func(c *cluster.Config) { c.Tags = map[string]string{"role": "web"} })
		for i := range 10 {
			p := w.start(fmt.Sprint("app", i), 10+i)
			if err := p.Join(t.Context(), []string{ip(0)})[0].Err; err != nil {
				t.Fatal(err)
			}
			view := p.View()
			tagged := 0
			for _, m := range view.Eligible() {
				if m.Tags["role"] == "web" {
					tagged++
				}
			}
			if tagged != 3 || !p.Stats().Joined {
				t.Errorf("got %d tagged members in %q, joined: %v; want 3 and true", tagged, formatView(view), p.Stats().Joined)
			}
			if err := p.Leave(t.Context()); err != nil || p.Self().State != cluster.Left {
				t.Errorf("Leave() = %v with state %s, want nil and left", err, p.Self().State)
			}
		}
	})
}
