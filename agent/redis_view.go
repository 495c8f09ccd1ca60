package agent

import (
	"sync"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/expected"
	"github.com/peerhq/peer/agent/internal/hostlocks"
	"github.com/peerhq/peer/internal/app/lockinfo"
)

// statusScanWait is how long a status request waits for a scan that has just begun. A
// healthy Redis needs a few milliseconds; the result of a slower scan appears in the
// next status.
const statusScanWait = 100 * time.Millisecond

// A redisView is what Redis shows of elections, jobs and locks. Its zero value shows nothing.
type redisView struct {
	expected expected.Snapshot
	scanned  hostlocks.ScanResult
}

// readRedisView reads the names that have a history, and scans Redis to count the locks. scanners is
// the number of agents that may be scanning: the more there are, the less often this one scans. With 0
// it does not scan.
func (lk *locking) readRedisView(scanners int) (v redisView) {
	if lk.client == nil {
		return v
	}
	st := lk.stats()
	if st.LastError != nil {
		v.expected = lk.expected.WithoutRedis()
		if lockinfo.IsPause(st.LastError) {
			v.expected.Majority = lk.majorityState(st)
		}
		return v
	}
	var reading sync.WaitGroup
	if scanners > 0 {
		reading.Go(func() { v.scanned = lk.counter.Count(statusScanWait, scanners) })
	}
	v.expected = lk.expected.Snapshot()
	v.expected.Majority = lk.majorityState(st)
	reading.Wait()
	return v
}

// hostLocks counts the locks of the host of member, or returns nil if they are unknown.
func (v redisView) hostLocks(member string) *api.HostLocks {
	if v.scanned.Err != nil || v.scanned.At.IsZero() {
		return nil
	}
	sum := api.HostLocks{AgeMS: time.Since(v.scanned.At).Milliseconds()}
	for _, name := range lockinfo.NamesOfHost(member) {
		sum.Held += v.scanned.ByNode[name].Held
		sum.Waiting += v.scanned.ByNode[name].Waiting
	}
	return &sum
}
