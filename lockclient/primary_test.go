package lockclient

import (
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// What failed at the old primary delays nothing at the new one.
func TestFailoverEndsBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &Client{life: t.Context(), dials: &dialLimiter{}, primary: &primary{}}
		c.primary.term(c.life, "old")
		c.dials.failed(syscall.ECONNREFUSED)
		start := time.Now()
		time.AfterFunc(time.Second, func() { c.primary.endTerms("old", c.dials) })
		time.AfterFunc(2*time.Second, func() { c.primary.endTerms("new", c.dials) })
		if !c.pause(c.life, slowly) || time.Since(start) != 2*time.Second {
			t.Errorf("the pause ended after %v, want 2s", time.Since(start))
		}
		if c.dials.failing.Load() {
			t.Error("dials are still limited")
		}
	})
}
