package exit

import (
	"testing"
	"time"
)

func TestExitTimeoutVariableCanOnlyLengthenTheDelay(t *testing.T) {
	for value, want := range map[string]time.Duration{"": time.Second, "soon": time.Second, "1ms": time.Second, "1m": time.Minute} {
		t.Setenv("PEER_TEST_EXIT_TIMEOUT", value)
		if got := MaxDelay(time.Second); got != want {
			t.Errorf("PEER_TEST_EXIT_TIMEOUT=%q: MaxDelay = %v, want %v", value, got, want)
		}
	}
}
