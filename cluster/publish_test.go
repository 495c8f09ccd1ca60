package cluster_test

import (
	"sync"
	"testing"
	"time"

	"github.com/peerhq/peer/cluster"
)

// Every change to the View raises its Index and emits an event. This includes a peer that restarts
// at a new address and discovers that its earlier instance is gone.
func TestEveryViewChangeEmitsAnEvent(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var mu sync.Mutex
		told := map[string]*cluster.View{}
		follow := func(key string) func(*cluster.Config) {
			return func(c *cluster.Config) {
				note := c.OnEvent
				c.OnEvent = func(e cluster.Event, v *cluster.View) {
					note(e, v)
					mu.Lock()
					defer mu.Unlock()
					told[key] = v
				}
			}
		}
		everybody := map[string]*peer{}
		for i, name := range []string{"p00", "p01", "p02"} {
			everybody[name] = w.start(name, i, seeds(0), follow(name))
		}
		settle()
		everybody["p02"].host.Crash()
		everybody["p02"].Close()
		everybody["p02"] = w.start("p02", 30, seeds(0), follow("p02 again"))

		seen := map[string]*cluster.View{}
		for range 10_000 { // ten seconds
			for name, p := range everybody {
				v := p.View()
				if old := seen[name]; old != nil && old != v && old.Index == v.Index {
					t.Fatalf("%s: the view changed but its Index stayed %d: %s, and then %s", name, v.Index, formatView(old), formatView(v))
				}
				seen[name] = v
			}
			time.Sleep(time.Millisecond)
		}
		everybody["p02 again"] = everybody["p02"]
		delete(everybody, "p02")
		mu.Lock()
		defer mu.Unlock()
		for key, p := range everybody {
			a := formatView(told[key])
			b := formatView(p.View())
			if a != b {
				t.Errorf("%s: the last OnEvent view is %s, want the current view %s", key, a, b)
			}
			if s := stateOf(p, "p02"); s != "alive" {
				t.Errorf("%s sees p02 as %s, want alive", key, s)
			}
		}
	})
}
