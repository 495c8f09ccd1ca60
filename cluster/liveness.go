package cluster

import (
	"fmt"
	"time"
)

const (
	// stuckAfter is how long the membership loop, which turns at least once a second, may
	// stand still. By then the other members have long declared this one failed.
	stuckAfter = 30 * time.Second
	// After the whole process was paused, the caller of Live may wake before the loop does.
	// So Live looks several times. It counts looks, not time: a pause uses up only one.
	liveChecks        = 10
	liveCheckInterval = 100 * time.Millisecond
)

// Live returns an error if the membership loop has been stuck for 30 s, which only a restart
// fixes. It then takes a second. The loop waits for no disk, network, logger or callback,
// so none of these can cause the error. Nor can a pause of the process, or Close.
func (c *Cluster) Live() error {
	var idle time.Duration
	for range liveChecks {
		if idle = c.now() - c.publisher.ack.Load().At; idle < stuckAfter { // each turn calls publishAck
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
