package cluster_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/testkit/memnet"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// When several members crash at once, each verdict changes the ring and gives the others new
// partners that have no evidence yet. Those partners must not delay the remaining verdicts, in
// whatever order the messages arrive.
func TestSimultaneousCrashesAreDetectedQuickly(t *testing.T) {
	slow.Simulation(t)
	worst := time.Duration(0)
	for seed := range uint64(30) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			testenv.Bubble(t, func(t *testing.T) {
				w := &world{
					t: t, peers: map[string]*peer{},
					net: memnet.New(seed, memnet.Link{Latency: time.Millisecond, Jitter: 12 * time.Millisecond}),
				}
				defer func() {
					for _, p := range w.peers {
						p.Close()
					}
					time.Sleep(2 * time.Minute)
				}()
				ps := w.group(10)
				settle()
				r := rand.New(rand.NewPCG(seed, 0))
				r.Shuffle(len(ps), func(i, j int) { ps[i], ps[j] = ps[j], ps[i] })
				dead := ps[:3]
				rest := ps[3:]
				for _, p := range dead {
					p.host.Crash()
				}
				took := w.within(15*time.Second, "all crashed members are out of rotation", func() bool {
					return all(rest, func(o *peer) bool {
						return gone(o, dead[0].cfg.Name) && gone(o, dead[1].cfg.Name) && gone(o, dead[2].cfg.Name)
					})
				})
				if took > 150*time.Millisecond {
					t.Errorf("the crashed members were out of rotation everywhere after %v, want at most 150ms", took)
				}
				worst = max(worst, took)
				time.Sleep(10 * time.Second)
				if b := falseAccusations(rest, dead[0].cfg.Name, dead[1].cfg.Name, dead[2].cfg.Name); len(b) > 0 {
					t.Error(strings.Join(b, "\n"))
				}
				for _, o := range rest {
					if n := o.View().Count(cluster.Alive); n != len(rest) {
						t.Errorf("%s sees %d members alive, want %d", o.cfg.Name, n, len(rest))
					}
				}
			})
		})
	}
	t.Logf("slowest %v", worst)
}

// Peers that join at the same time are missing from one another's first tables. They must learn of
// one another by gossip, without waiting for a table exchange.
func TestSimultaneousJoinsConvergeQuickly(t *testing.T) {
	slow.Simulation(t)
	for seed := range uint64(20) {
		testenv.Bubble(t, func(t *testing.T) {
			w := &world{
				t: t, peers: map[string]*peer{},
				net: memnet.New(seed, memnet.Link{Latency: time.Millisecond, Jitter: 12 * time.Millisecond}),
			}
			defer func() {
				for _, p := range w.peers {
					p.Close()
				}
				time.Sleep(2 * time.Minute)
			}()
			var ps []*peer
			for i := range 16 {
				ps = append(ps, w.start(fmt.Sprintf("p%02d", i), i, seeds(0)))
				time.Sleep(time.Duration(seed) * time.Millisecond / 2)
			}
			took := w.within(3*time.Second, "all members see each other", func() bool {
				return all(ps, func(p *peer) bool { return p.View().Count(cluster.Alive) == len(ps) })
			})
			t.Logf("all saw all after %v", took)
		})
	}
}
