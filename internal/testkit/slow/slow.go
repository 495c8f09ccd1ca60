// Package slow divides the tests into tiers. The variable PEER_TEST_TIER selects one, and each
// tier includes the tiers before it:
//
//	fast  the default: tests of up to about a second, which need nothing but Go
//	ci    real time, a real Redis, real binaries, network namespaces; .ci/run
//	full  large simulations, third-party programs, real-time variants; .ci/run full
//	long  minutes to hours for one test; run by hand
//
// The package imports nothing of the project, so that every test can use it.
package slow

import (
	"fmt"
	"os"
	"slices"
	"testing"
)

const tierVariable = "PEER_TEST_TIER"

var tiers = []string{"fast", "ci", "full", "long"}

// includes reports whether the selected tier includes tier. A misspelt tier panics, because
// it would otherwise skip tests in silence.
func includes(tier string) bool {
	selected := os.Getenv(tierVariable)
	if selected == "" {
		selected = tiers[0]
	}
	level := slices.Index(tiers, selected)
	if level < 0 {
		panic(fmt.Sprintf("%s=%s: want one of %v", tierVariable, selected, tiers))
	}
	return level >= slices.Index(tiers, tier)
}

// require skips t unless the selected tier includes tier.
func require(t testing.TB, tier string) {
	t.Helper()
	if !includes(tier) {
		t.Skipf("%s=%s runs it", tierVariable, tier)
	}
}

// Enabled reports whether the tests of the tier ci run.
func Enabled() bool { return includes("ci") }

// FullEnabled reports whether the tests of the tier full run.
func FullEnabled() bool { return includes("full") }

// LongEnabled reports whether the tests of the tier long run.
func LongEnabled() bool { return includes("long") }

// Test skips the calling test below the tier ci. It is for a test that waits for seconds in
// real time, or needs redis-server, other processes or network namespaces.
func Test(t testing.TB) {
	t.Helper()
	require(t, "ci")
}

// Full skips the calling test below the tier full.
func Full(t testing.TB) {
	t.Helper()
	require(t, "full")
}

// Long skips the calling test below the tier long.
func Long(t testing.TB) {
	t.Helper()
	require(t, "long")
}

// Simulation marks a test that computes for seconds. It skips the test below the tier ci, and under
// the race detector. The detector would make it ten times slower, and find nothing that the smaller
// tests of the same code do not. The script .ci/run runs such tests in a phase without the
// detector.
func Simulation(t testing.TB) {
	t.Helper()
	Test(t)
	WithoutRace(t)
}

// LargeSimulation is like Simulation, but needs the tier full. It is for a test that computes for
// about ten seconds or more.
func LargeSimulation(t testing.TB) {
	t.Helper()
	Full(t)
	WithoutRace(t)
}

// WithoutRace skips the calling test under the race detector, in any tier.
func WithoutRace(t testing.TB) {
	t.Helper()
	if RaceDetector {
		t.Skip("a simulation: it runs without the race detector")
	}
}
