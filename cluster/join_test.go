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
				t.Errorf("when Join returned, %d members had tags in the view %q, want 3; Joined = %v, want true", tagged, formatView(view), p.Stats().Joined)
			}
			if err := p.Leave(t.Context()); err != nil || p.Self().State != cluster.Left {
				t.Errorf("Leave() = %v, want nil; own state = %s, want \"left\"", err, p.Self().State)
			}
		}
	})
}
