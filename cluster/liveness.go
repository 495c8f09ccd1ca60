package cluster

import (
	"fmt"
	"time"
)

const (
	// stuckAfter is how long the membership loop may make no progress before Live fails. A healthy
	// loop runs at least once a second. After stuckAfter the other members have long declared this
	// one failed.
	stuckAfter = 30 * time.Second
	// After the whole process was paused, the caller of Live may wake before the loop does, so
	// Live checks several times. It counts checks rather than time, so a pause uses up only one.
	liveChecks        = 10
	liveCheckInterval = 100 * time.Millisecond
)

// Live is a liveness check. It returns an error if the membership loop has been stuck for 30 s,
// which only a restart fixes; in that case the call takes a second. The loop never waits for the
// disk, the network, the logger or a callback, so none of these can cause the error. Nor can a
// pause of the process, or Close.
func (c *Cluster) Live() error {
	var idle time.Duration
	for range liveChecks {
		idle = c.now() - c.publisher.ack.Load().At // the loop refreshes ack about once a second, so At shows its progress
		if idle < stuckAfter {
			return nil
		}
		select {
		case <-c.loop.done:
			return nil
		case <-time.After(liveCheckInterval):
		}
	}
	return fmt.Errorf("the membership loop has been stuck for %s: restart this agent", idle.Round(time.Second))
}
