package checks_test

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/app/checks"
)

// The manual's checks.md states these times: fall × (interval + the duration of a failing probe).
// They are measured from the last passing probe, which gives the worst case.
func TestDetectionTimeMatchesManual(t *testing.T) {
	const url = "http://127.0.0.1:8080/"
	defaults := checks.Spec{HTTP: url}
	short := checks.Spec{HTTP: url, Interval: 5 * time.Second}
	frozen := func(c net.Conn) { _, _ = io.Copy(io.Discard, c) }
	failing := respondWith("HTTP/1.1 500 Internal Server Error\r\nContent-Length: 0\r\n\r\n")
	for _, tt := range []struct {
		name   string
		spec   checks.Spec
		fault  func(net.Conn)
		want   time.Duration
		jitter time.Duration // 10% of each interval
	}{
		{"frozen, defaults", defaults, frozen, 45 * time.Second, 3 * time.Second},
		{"frozen, short interval", short, frozen, 30 * time.Second, 1500 * time.Millisecond},
		{"frozen, fall 1", checks.Spec{HTTP: url, Fall: 1}, frozen, 15 * time.Second, time.Second},
		{"status 500, defaults", defaults, failing, 30 * time.Second, 3 * time.Second},
		{"status 500, short interval", short, failing, 15 * time.Second, 1500 * time.Millisecond},
		{"status 500, fall 1", checks.Spec{HTTP: url, Fall: 1}, failing, 10 * time.Second, time.Second},
	} {
		t.Run(tt.name, func(t *testing.T) {
			withChecker(t, tt.spec, respondWith(okResponse), func(c *checks.Checker, s *fakeTarget, _ *[]string) {
				time.Sleep(time.Minute)
				before := webStatus(t, c)
				if before.Health != checks.Passing {
					t.Errorf("Status before the fault = %s, want passing", before.Health)
				}
				s.set(tt.fault)
				time.Sleep(time.Minute)
				after := webStatus(t, c)
				took := after.Since.Sub(before.Checked)
				if after.Health != checks.Critical || (took-tt.want).Abs() > tt.jitter {
					t.Errorf("Status = %s since %v after the last pass, want critical after %v ± %v", after.Health, took, tt.want, tt.jitter)
				}
			})
		})
	}
}
