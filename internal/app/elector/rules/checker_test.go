package rules

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/slow"
)

var (
	oneSeed    = flag.Int("seed", -1, "run the checker with this seed alone")
	traceLines = flag.Int("lines", 60, "the length of the checker's trace")
	seedCount  = flag.Int("seeds", 0, "the number of the checker's seeds; by default that of the tier")
)

// runSeeds simulates the seeds from first up to end, and logs the worst value of each goal.
func runSeeds(t *testing.T, first, end int) {
	worst := map[*goal]float64{}
	traced := map[*goal]bool{}
	for seed := first; seed < end; seed++ {
		w := simulate(uint64(seed), 0)
		for g, value := range w.checker.worst {
			worst[g] = max(worst[g], value)
		}
		m := w.checker.violation
		if m == nil {
			continue
		}
		t.Errorf("the simulation with -seed %d violated an invariant: %v\nscenario: %+v", seed, m, w.scenario)
		if !traced[m.goal] {
			traced[m.goal] = true
			t.Logf("shard %d:\n%s", m.shard, w.formatTrace(m.shard, *traceLines))
		}
	}
	var table strings.Builder
	for _, g := range goals {
		fmt.Fprintf(&table, "%-66s %6.4g %-1s  (at most %g)\n", g.name, worst[g], g.unit, g.limit)
	}
	t.Logf("the worst of %d runs:\n%s", end-first, &table)
}

// The number of seeds in each tier.
const (
	fastSeeds = 60
	ciSeeds   = 300
	longSeeds = 1500
)

func TestSimulatedElectionsKeepInvariants(t *testing.T) {
	slow.WithoutRace(t)
	switch {
	case *oneSeed >= 0:
		runSeeds(t, *oneSeed, *oneSeed+1)
	case *seedCount > 0:
		runSeeds(t, 0, *seedCount)
	default:
		runSeeds(t, 0, fastSeeds)
	}
}

func TestSimulatedElectionsKeepInvariantsWithMoreSeeds(t *testing.T) {
	slow.Simulation(t)
	end := ciSeeds
	if slow.LongEnabled() {
		end = longSeeds
	}
	runSeeds(t, fastSeeds, end)
}

// These seeds are outside the range that ciSeeds covers, and produce two rare situations. In the
// first, a hung worker holds its shard long enough for the shard to count as stable. In the second,
// a host loses its only working shard to another host while a different shard fails on every host.
func TestSimulatedElectionsKeepInvariantsWithRareSeeds(t *testing.T) {
	slow.Simulation(t)
	for _, seed := range []int{642, 818, 897, 987, 1197, 1247, 1343} {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { runSeeds(t, seed, seed+1) })
	}
}

// Disabling any one rule must make the checker find a violation.
func TestDisablingAnyRuleViolatesAnInvariant(t *testing.T) {
	slow.Simulation(t)
	for name, r := range map[string]rule{
		"open shards": ruleUnownedShards, "only to waiters": ruleOnlyToWaiters, "yield to better": ruleYieldToBetter,
		"leave failing": ruleGiveUpFailing, "slow failures": ruleSlowFailures, "failing host": ruleFailingHost,
		"trial": ruleTrial, "oldest stay": ruleKeepOldest, "isolation": ruleIsolation, "roster": ruleShardCount,
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(300) {
				if m := simulate(seed, r).checker.violation; m != nil && simulate(seed, 0).checker.violation == nil {
					t.Logf("seed %d: %v", seed, m)
					return
				}
			}
			t.Error("the checker found no violation with this rule disabled, want one")
		})
	}
}

// Without a roster, two leader candidates whose agents are gone each consider the other the better
// one. Few random seeds produce this case.
func TestDisablingDampingViolatesAnInvariant(t *testing.T) {
	for disabled, wantMiss := range map[rule]bool{0: false, ruleDamping: true} {
		w := newWorld(scenario{hostCount: 2, announced: true, service: true, noPosts: true}, rand.New(rand.NewPCG(1, 0)), disabled)
		w.run(settleTime)
		for _, h := range w.allHosts {
			w.change(h, "agent killed", true, func() { w.killAgent(h) })
		}
		w.run(10 * time.Minute)
		if m := w.checker.violation; (m != nil) != wantMiss {
			t.Errorf("disabled rules %b: violation = %v, want one only when ruleDamping is disabled:\n%s", disabled, m, w.formatTrace(None, *traceLines))
		}
	}
}
