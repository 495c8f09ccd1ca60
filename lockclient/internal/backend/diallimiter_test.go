package backend

import (
	"io"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// A rate-limited dial returns the last error for the same address.
func TestRateLimitedDialReturnsLastErrorOfItsAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var d dialLimiter
		d.recordFailure(io.EOF)
		time.Sleep(restartDialTime)
		for range 10 {
			for addr, want := range map[string]error{"down": syscall.ECONNREFUSED, "other": io.EOF} {
				_, err := d.dial(t.Context(), addr, func() (net.Conn, error) { return nil, want })
				if err.Error() != want.Error() {
					t.Fatalf("%s: dial error = %v, want %v", addr, err, want)
				}
			}
		}
	})
}

// Each Cluster node has its own dial limit, so a dead node does not block the others.
func TestDialsAreLimitedForEachNode(t *testing.T) {
	var d dialLimiter
	d.recordFailure(syscall.ECONNREFUSED)
	now := time.Now().Add(time.Minute)
	for _, node := range []string{"dead", "next"} {
		dials := 0
		for range 10 {
			if d.takeToken(node, now) == nil {
				dials++
			}
		}
		if dials != dialBurst {
			t.Errorf("%d dials to the %s node, want %v", dials, node, dialBurst)
		}
	}
}
