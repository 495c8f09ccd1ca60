package rules

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/testcluster/slow"
)

var (
	oneSeed    = flag.Int("seed", -1, "run the checker with this seed alone")
	traceLines = flag.Int("lines", 60, "the length of the checker's trace")
	seedCount  = flag.Int("seeds", 0, "the number of the checker's seeds; by default that of the tier")
)

// knownMisses has the seeds below longSeeds in which the rules miss a goal, none of them one of
// safety. Each must miss exactly that goal, so that a seed that is cured has to leave the list.
var knownMisses = map[int]*goal{
	642:  unreportedStall,
	818:  unreportedStall,
	897:  unreportedStall,
	987:  unreportedStall,
	1197: misplaced,
	1247: misplaced,
	1343: bystanderStops,
}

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
		known := knownMisses[seed]
		switch {
		case m == nil && known != nil:
			t.Errorf("-seed %d meets all goals: remove it from knownMisses", seed)
			continue
		case m == nil:
			continue
		case m.goal == known:
			t.Logf("-seed %d, as known: %v", seed, m)
		default:
			t.Errorf("-seed %d: %v\n%+v", seed, m, w.scenario)
		}
		wantsTrace := m.goal != known || seed == *oneSeed
		if wantsTrace && !traced[m.goal] {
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

func TestChecker(t *testing.T) {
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

func TestCheckerWithMoreSeeds(t *testing.T) {
	slow.Simulation(t)
	end := ciSeeds
	if slow.LongEnabled() {
		end = longSeeds
	}
	runSeeds(t, fastSeeds, end)
}

// The known misses lie beyond ciSeeds. Running them alone shows a cure without the tier long.
func TestKnownMisses(t *testing.T) {
	slow.Simulation(t)
	for seed := range knownMisses {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { runSeeds(t, seed, seed+1) })
	}
}

// The checker must miss a goal without any one of the rules.
func TestEachRuleIsNeeded(t *testing.T) {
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
			t.Error("the checker passes without this rule")
		})
	}
}

// Without a roster, two leader candidates whose agents are gone each consider the other the better
// one. Few random seeds produce this case.
func TestDampingIsNeeded(t *testing.T) {
	for disabled, wantMiss := range map[rule]bool{0: false, ruleDamping: true} {
		w := newWorld(scenario{hostCount: 2, announced: true, noPosts: true}, rand.New(rand.NewPCG(1, 0)), disabled)
		w.run(settleTime)
		for _, h := range w.allHosts {
			w.change(h, "agent killed", true, func() { w.killAgent(h) })
		}
		w.run(10 * time.Minute)
		if m := w.checker.violation; (m != nil) != wantMiss {
			t.Errorf("with the rules %b taken out, the missed goal is %v:\n%s", disabled, m, w.formatTrace(None, *traceLines))
		}
	}
}
