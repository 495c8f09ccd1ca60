package e2e

import (
	"fmt"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/slow"
)

// majorityLimit is how long dead hosts may stay in rotation when most hosts lose power. A survivor
// that still hears a partner must first rule out a partition that leaves half of the cluster on its
// side. After silenceLimit, its replacement watch partners get 600 ms to respond, two roll calls
// take 400 ms each to fail, and suspecting the dead hosts takes two 200 ms ticks. The slowest of 20
// runs took 3.1 s; the manual promises 5 s.
const majorityLimit = silenceLimit + 600*ms + 2*400*ms + 2*200*ms

// Most hosts lose power at once. The survivors must detect every failure, even though most of their
// watch partners are gone.
func TestSurvivorsDetectAMajorityLosingPower(t *testing.T) {
	slow.LargeSimulation(t)
	for _, tt := range []struct{ n, left int }{{10, 1}, {10, 3}, {20, 4}, {64, 4}} {
		t.Run(fmt.Sprintf("members=%d,left=%d", tt.n, tt.left), func(t *testing.T) {
			runInWorlds(t, func(w *World) {
				nodes := w.StartMany(tt.n)
				w.Whole(nodes, 10*time.Second)
				w.Sleep(20 * time.Second)
				rest := nodes[:tt.left]
				start := time.Now()
				for _, n := range nodes[tt.left:] {
					n.PowerOff()
				}
				counts := func() (out []string) {
					for _, n := range rest {
						c := w.Status(n).Cluster
						out = append(out, fmt.Sprintf("%s: %d alive %d suspect %d failed;", n.Name, c.Alive, c.Suspect, c.Failed))
					}
					return out
				}
				// Survivors may briefly lose sight of each other, but must stop selecting the dead
				// hosts.
				w.Eventually(majorityLimit, "no dead member is selected", func() error {
					for _, n := range rest {
						if c := w.Status(n).Cluster; c.Alive > tt.left {
							return fmt.Errorf("%v", counts())
						}
					}
					return nil
				})
				w.Logf("none of the dead was handed out after %v", time.Since(start))
				w.Eventually(time.Minute, "the survivors have declared the others failed", func() error {
					for _, n := range rest {
						if c := w.Status(n).Cluster; c.Alive != tt.left || c.Failed != tt.n-tt.left {
							return fmt.Errorf("%v", counts())
						}
					}
					return nil
				})
				w.Logf("all were failed after %v", time.Since(start))
				for _, n := range rest {
					w.Rotation(n, rest)
				}
			}, virtual)
		})
	}
}
