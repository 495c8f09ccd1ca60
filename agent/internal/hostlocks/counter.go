// Package hostlocks counts how many locks each host holds and waits for.
package hostlocks

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/lockinfo"
)

const (
	// minScanInterval is the minimum time between two scans by one agent.
	minScanInterval = time.Second
	// scanPauseFactor limits the load on Redis when it has many keys: a scan that took
	// time t is not repeated within scanPauseFactor*t, so scans take at most 5 % of the
	// time.
	scanPauseFactor = 20
	// stallCost is the most that a scan's longest wait for a reply adds to its cost. A step takes
	// Redis at most 10 ms, so a much longer wait means that Redis was frozen or unreachable.
	stallCost = 100 * time.Millisecond
	// scanResultTTL is how long a result stays usable after the next scan became due. It
	// covers a Prometheus scrape interval of one minute.
	scanResultTTL = 90 * time.Second
)

var errScanning = errors.New("the list of locks is still being read from Redis")

// A ListFunc scans Redis for locks, and calls onReply after each round trip. If there are too many
// locks, it returns some of them together with an error.
type ListFunc func(ctx context.Context, onReply func()) ([]api.Lock, error)

// A Counter counts the locks of each host. That takes a scan of all Redis keys, so it scans only on
// request, and concurrent requests share one scan. A Counter is safe for concurrent use.
type Counter struct {
	list ListFunc
	ctx  context.Context
	stop context.CancelFunc

	mu         sync.Mutex
	last       ScanResult
	lastCost   time.Duration // how long the last scan kept Redis busy
	lastFailed bool          // the last scan has no result, not even a partial one
	scanStart  time.Time     // when the running scan began
	scanDone   chan struct{} // closed when the running scan ends; nil if none runs
}

// ScanResult is the result of a scan.
type ScanResult struct {
	ByNode map[string]api.HostLocks // without the internal locks of elections
	At     time.Time                // when the scan ended
	Err    error
}

// NewCounter returns a Counter of the locks that list returns.
func NewCounter(list ListFunc) *Counter {
	ctx, stop := context.WithCancel(context.Background())
	return &Counter{list: list, ctx: ctx, stop: stop}
}

// Close cancels a running scan and waits for it.
func (c *Counter) Close() {
	c.mu.Lock()
	c.stop()
	scanning := c.scanDone
	c.mu.Unlock()
	if scanning != nil {
		<-scanning
	}
}

// Count returns the newest result. It starts a scan if one is due, and waits for a running scan
// until that scan has run for maxWait. agents is the number of agents that may be scanning the
// same Redis server. The pause between scans is multiplied by that number, so that together they
// load Redis no more than one agent would.
func (c *Counter) Count(maxWait time.Duration, agents int) ScanResult {
	c.mu.Lock()
	if c.lastFailed {
		agents = 1 // or a large cluster would report the error long after Redis has recovered
	}
	pause := max(minScanInterval, scanPauseFactor*c.lastCost*time.Duration(agents))
	if c.scanDone == nil && c.ctx.Err() == nil && time.Since(c.last.At) >= pause {
		c.scanDone = make(chan struct{})
		c.scanStart = time.Now()
		go c.scan()
	}
	scanning := c.scanDone
	left := maxWait - time.Since(c.scanStart)
	c.mu.Unlock()
	if scanning != nil && left > 0 {
		select {
		case <-scanning:
		case <-time.After(left):
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.last.At) > pause+scanResultTTL {
		return ScanResult{Err: errScanning}
	}
	return c.last
}

func (c *Counter) scan() {
	var longestWait time.Duration
	lastReply := time.Now()
	endWait := func() {
		longestWait = max(longestWait, time.Since(lastReply))
		lastReply = time.Now()
	}
	locks, err := c.list(c.ctx, endWait)
	endWait()
	found := ScanResult{ByNode: countByNode(locks), At: time.Now(), Err: err}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last = found
	c.lastFailed = err != nil && len(locks) == 0
	c.lastCost = time.Since(c.scanStart) - longestWait + min(longestWait, stallCost)
	close(c.scanDone)
	c.scanDone = nil
}

func countByNode(locks []api.Lock) map[string]api.HostLocks {
	counts := map[string]api.HostLocks{}
	add := func(node string, held, waiting int) {
		counts[node] = api.HostLocks{Held: counts[node].Held + held, Waiting: counts[node].Waiting + waiting}
	}
	for _, l := range locks {
		if lockinfo.IsAuxiliary(l.Name) {
			continue
		}
		for _, h := range l.Holds() {
			if !h.Released {
				add(h.Node, 1, 0)
			}
		}
		for _, w := range l.Waiters {
			add(w.Node, 0, 1)
		}
	}
	return counts
}
