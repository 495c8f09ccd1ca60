package rules

import (
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
)

func TestLeaderRetryDelayGrowsWithRunTime(t *testing.T) {
	for runTime, want := range map[time.Duration]time.Duration{
		time.Second: 10 * time.Second, 40 * time.Second: 80 * time.Second, time.Hour: 5 * time.Minute,
	} {
		f := New(Config{}, api.Election{}).failures
		if got := f.record(simEpoch, 0, runTime, failureThreshold, "hung").trialAt.Sub(simEpoch); got != want {
			t.Errorf("retry delay after a run of %v = %v, want %v", runTime, got, want)
		}
	}
}
