package redisadmin

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// killedInPause returns a cluster whose switch was killed before any promotion. The Sentinel on a reports state for
// two seconds, and then has promoted b if promotes is true.
func killedInPause(state string, promotes bool) *fakeCluster {
	return &fakeCluster{pingPeriod: "1718000010", minReplicas: "1", pausedAt: time.Now(), sentinel: func(c *fakeCluster, host string) string {
		isOver := c.elapsed() >= 2*time.Second
		c.isPromoted = isOver && promotes
		if isOver || host != hostOf(addrA) {
			return ""
		}
		return state
	}}
}

func TestRecoveryEndsAKilledSwitchAndStartsNoFailover(t *testing.T) {
	for name, tc := range map[string]struct {
		cluster *fakeCluster
		want    []string
	}{
		"before any change":              {&fakeCluster{}, nil},
		"before the request":             {killedInPause("", false), resumeAt("0s")},
		"in the failover":                {killedInPause(inProgress, true), demoteAt("2s")},
		"in a failover that is aborted":  {killedInPause(inProgress, false), resumeAt("2s")},
		"while a Sentinel is silent":     {killedInPause(isDown, true), demoteAt("2s")},
		"while a Sentinel misses a ping": {killedInPause("last-ping-sent 4000", true), demoteAt("2s")},
		"after the promotion":            {killed(&fakeCluster{}), demoteAt("0s")},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, err := tc.cluster.start().Recover(t.Context(), time.Now())
				if got := tc.cluster.log; err != nil || !slices.Equal(got, tc.want) {
					t.Errorf("Recover = %v after %q, want nil after %q", err, got, tc.want)
				}
			})
		})
	}
}
