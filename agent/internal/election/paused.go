package election

import (
	"fmt"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/jobs/expected"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/lockclient"
)

// A stalledElection is a stall with the hosts that are not to blame for it.
type stalledElection struct {
	api.StalledElection
	able  map[string]bool // the hosts whose candidates would do the work if they had the lock
	locks []string        // of the stalled shards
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
	holders, expiresIn := e.silentHolders(inRedis)
	var reason string
	switch {
	case out.Paused:
		reason = fmt.Sprintf("Redis restarted or failed over %v ago, and pauses the lock for its time to live", inRedis.Majority.Age.Truncate(time.Second))
	case len(holders) > 0:
		reason = fmt.Sprintf("the candidate waits for a lock that %s has stopped renewing, which expires in %v", describe.ShortList(holders), expiresIn.Round(time.Second))
	default:
		return out
	}
	out.Candidates = slices.Clone(out.Candidates)
	for i, c := range out.Candidates {
		if e.able[c.Node] {
			out.Candidates[i].Reason = reason
		}
	}
	return out
}

// silentHolders returns the hosts that hold a stalled shard's lock but seem to be dead, and when the last of those
// locks expires.
func (e stalledElection) silentHolders(inRedis expected.Snapshot) (hosts []string, expiresIn time.Duration) {
	for _, lock := range e.locks {
		for _, hold := range inRedis.DoubtfulHolds(lock) {
			hosts = append(hosts, hold.Node)
			expiresIn = max(expiresIn, hold.ExpiresIn)
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts), expiresIn
}
