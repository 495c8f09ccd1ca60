package backend

import (
	"slices"
	"testing"
	"time"
)

func TestSmallScanStepGrowsWithDistanceButNotWithLoad(t *testing.T) {
	const near, far = 50 * time.Microsecond, 20 * time.Millisecond
	for _, tt := range []struct {
		name  string
		pings []time.Duration
		want  int
	}{
		{"same host", []time.Duration{near}, 250},
		{"another zone", []time.Duration{time.Millisecond}, 2000},
		{"another region", []time.Duration{far}, 10_000},
		{"busy now", []time.Duration{near, far, far}, 250},
		{"busy earlier", []time.Duration{far, near}, 250},
		{"moved away", append([]time.Duration{near}, slices.Repeat([]time.Duration{far}, 30)...), 10_000},
	} {
		var b Backend
		for _, ping := range tt.pings {
			b.health.baseLatency = nextBaseLatency(b.health.baseLatency, ping)
		}
		if got := b.SmallScanStep(t.Context()); got != tt.want {
			t.Errorf("%s: step = %d keys, want %d", tt.name, got, tt.want)
		}
	}
}
