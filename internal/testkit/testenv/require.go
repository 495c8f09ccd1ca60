package testenv

import (
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
)

// Required reports whether the comma-separated list in PEER_TEST_REQUIRE contains prerequisite,
// such as "redis". A test fails, instead of being skipped, if a required prerequisite is missing.
func Required(prerequisite string) bool {
	return slices.Contains(strings.Split(os.Getenv("PEER_TEST_REQUIRE"), ","), prerequisite)
}

// Unavailable skips t because prerequisite is missing, and prints the reason to standard error.
// It fails t instead if the prerequisite is [Required].
func Unavailable(t testing.TB, prerequisite, reason string) {
	t.Helper()
	if Required(prerequisite) {
		t.Fatalf("%s, and PEER_TEST_REQUIRE asks for %s", reason, prerequisite)
	}
	fmt.Fprintf(os.Stderr, "SKIP %s: %s\n", t.Name(), reason)
	t.Skip(reason)
}

// NeedsUnix skips t on Windows, which lacks the given feature.
func NeedsUnix(t testing.TB, feature string) {
	t.Helper()
	if runtime.GOOS == "windows" {
		t.Skip("needs Unix: " + feature)
	}
}
