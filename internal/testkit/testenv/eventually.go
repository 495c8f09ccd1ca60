package testenv

import (
	"testing"
	"time"
)

// Eventually waits until ok returns true, and fails the test if that takes over 20 seconds. The
// limit only ends a broken test; it does not assert speed.
func Eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	if !Poll(20*time.Second, 5*time.Millisecond, ok) {
		t.Fatalf("timed out waiting until: %s", what)
	}
}

// Poll calls ok at the given interval, and reports whether it returned true within limit.
func Poll(limit, interval time.Duration, ok func() bool) bool {
	deadline := time.Now().Add(limit)
	for !ok() {
		if time.Now().After(deadline) {
			return false
		}
		time.Sleep(interval)
	}
	return true
}
