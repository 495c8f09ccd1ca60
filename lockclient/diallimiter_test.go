package lockclient

import (
	"syscall"
	"testing"
	"time"
)

// A dead node of a Cluster uses up its own dials only.
func TestDialsAreLimitedForEachNode(t *testing.T) {
	var d dialLimiter
	d.failed(syscall.ECONNREFUSED)
	now := time.Now().Add(time.Minute)
	for _, node := range []string{"dead", "next"} {
		dials := 0
		for range 10 {
			if d.enter(node, now) == nil {
				dials++
			}
		}
		if dials != dialBurst {
			t.Errorf("%d dials to the %s node, want %v", dials, node, dialBurst)
		}
	}
}
