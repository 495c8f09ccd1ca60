package slow

import (
	"fmt"
	"os"
	"strconv"
	"testing"
)

const seedVariable = "PEER_TEST_SEED"

// Seed returns the seed of everything that a test draws: PEER_TEST_SEED, or 1.
func Seed() uint64 {
	text := os.Getenv(seedVariable)
	if text == "" {
		return 1
	}
	seed, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		panic(fmt.Sprintf("%s=%s: want a number", seedVariable, text))
	}
	return seed
}

// Searching reports whether searches run: with PEER_TEST_SEED, as in .ci/night, and in the tier long.
func Searching() bool { return os.Getenv(seedVariable) != "" || LongEnabled() }

// Search skips the calling test unless searches run. It is for a test whose result depends on
// chance that no seed fixes: whom memberlist probes, or which packet is the one that gets lost.
func Search(t testing.TB) {
	t.Helper()
	if !Searching() {
		t.Skipf("a search: .ci/night or %s=long runs it", tierVariable)
	}
}
