package testenv

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

// Required reports whether PEER_TEST_REQUIRE, a comma-separated list, names what. A test
// that needs what is skipped without it, unless it is required.
func Required(prerequisite string) bool {
	return slices.Contains(strings.Split(os.Getenv("PEER_TEST_REQUIRE"), ","), prerequisite)
}

// Unavailable skips t because what is missing, or fails t if what is Required. It also
// prints the reason to standard error.
func Unavailable(t testing.TB, prerequisite, reason string) {
	t.Helper()
	if Required(prerequisite) {
		t.Fatalf("%s, and PEER_TEST_REQUIRE asks for %s", reason, prerequisite)
	}
	fmt.Fprintf(os.Stderr, "SKIP %s: %s\n", t.Name(), reason)
	t.Skip(reason)
}
