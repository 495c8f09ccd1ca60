package election

import (
	"fmt"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/jobs/expected"
	"github.com/peerhq/peer/lockclient"
)

// A stalledElection is a stall with the hosts that are not to blame for it.
type stalledElection struct {
	api.StalledElection
	able map[string]bool // the hosts whose candidates would do the work if they had the lock
}

// report returns e for the status. It is marked as paused if it may only be waiting for a new primary,
// judging by inRedis.
func (e stalledElection) report(inRedis expected.Snapshot) api.StalledElection {
	out := e.StalledElection
	mayBePaused := inRedis.MayBePaused(e.Name, time.Duration(e.ForMS)*time.Millisecond)
	hasAble := len(e.able) > 0
	if inRedis.Majority.PauseLeft(lockclient.DefaultTTL) > 0 { // however long the outage was
		out.Paused = hasAble || LacksRedis(out) // candidates may not have reconnected yet
	} else {
		out.Paused = hasAble && mayBePaused
	}
	if !out.Paused {
		return out
	}
	out.Candidates = slices.Clone(out.Candidates)
	for i, c := range out.Candidates {
		if e.able[c.Node] {
			out.Candidates[i].Reason = fmt.Sprintf("Redis restarted or failed over %v ago, and pauses the lock for its time to live",
				inRedis.Majority.Age.Truncate(time.Second))
		}
	}
	return out
}
