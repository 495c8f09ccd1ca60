package checks_test

import (
	"testing"
	"time"

	"github.com/peerhq/peer/internal/app/checks"
)

// A body that never ends delays neither a result nor the next probe, and each probe counts once.
func TestEndlessResponseBodyDelaysNeitherResultNorNextProbe(t *testing.T) {
	spec := checks.Spec{HTTP: "http://10.0.0.1/", Interval: 10 * time.Second, Timeout: 5 * time.Second, Fall: 2}
	withChecker(t, spec, respondThenStall("HTTP/1.1 200 OK\r\n\r\n"), func(c *checks.Checker, s *fakeTarget, _ *[]string) {
		began := time.Now()
		expectAt := func(at time.Duration, wantHealth, wantOutput string) {
			t.Helper()
			time.Sleep(time.Until(began.Add(at)))
			if got := webStatus(t, c); got.Health != wantHealth || got.Output != wantOutput {
				t.Errorf("after %v: health and output = %s, %q, want %s, %q", at, got.Health, got.Output, wantHealth, wantOutput)
			}
		}
		expectAt(time.Second, checks.Passing, "answers 200 OK, but does not finish the body")

		s.set(respondThenStall("HTTP/1.1 503 Busy\r\n\r\n"))
		const failing = "answers 503 Service Unavailable, but does not finish the body"
		expectAt(12*time.Second, checks.Passing, failing+" (1 of 2)")
		expectAt(17*time.Second, checks.Passing, failing+" (1 of 2)")
		expectAt(23*time.Second, checks.Critical, failing)
	})
}
