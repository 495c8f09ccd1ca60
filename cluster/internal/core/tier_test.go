package core

import (
	"os"
	"strconv"
	"testing"

	"github.com/peerhq/peer/internal/testkit/slow"
)

// By default the tests take a few seconds. These environment variables extend them:
//
//	PEER_TEST_TIER=long  300 members, random faults for 10,000,000 steps, deeper walks
//	PEER_SIM_STEPS=5e6   the total number of inputs in TestRandomFaultsKeepInvariantsAndViewsConverge
//	PEER_SIM_SEED=42     the first seed of the random faults and of the figures
//	PEER_WALK=7          how many steps deep each walk goes
//	PEER_SIM_FIGURES=20  runs each scenario with 20 seeds and prints timings
//	PEER_SIM_ONLY=rapid  prints timings only for scenarios with "rapid" in their name
//	PEER_SIM_LOG=1       with -v: logs every event of a scenario
//
// The race detector slows single-threaded code tenfold and finds nothing in it, so the model
// checker and the large simulations are skipped under -race.
func long() bool { return slow.LongEnabled() }

// steps returns the number of inputs and the first seed for TestRandomFaultsKeepInvariantsAndViewsConverge.
func steps() (n, seed uint64) {
	switch {
	case long():
		n = 10_000_000
	case !slow.Enabled():
		n = 20_000
	default:
		n = 400_000
	}
	if v, err := strconv.ParseFloat(os.Getenv("PEER_SIM_STEPS"), 64); err == nil {
		n = uint64(v)
	}
	return n, max(firstSeed(), 1)
}

// firstSeed returns PEER_SIM_SEED, or 0 if it is unset.
func firstSeed() uint64 {
	seed, _ := strconv.ParseUint(os.Getenv("PEER_SIM_SEED"), 10, 64)
	return seed
}

// walkDepths returns the model checker's search depth for each cluster size. Each extra step makes
// the search about eight times slower.
func walkDepths(t *testing.T) map[int]uint8 {
	if s := os.Getenv("PEER_WALK"); s != "" {
		depth, err := strconv.ParseUint(s, 10, 7)
		if err != nil {
			t.Fatal("parsing the PEER_WALK environment variable failed:", err)
		}
		return map[int]uint8{3: uint8(depth), 4: uint8(depth)}
	}
	slow.WithoutRace(t)
	switch {
	case long():
		return map[int]uint8{3: 7, 4: 6}
	case slow.Enabled():
		return map[int]uint8{3: 5, 4: 4}
	}
	return map[int]uint8{3: 3, 4: 3}
}
