package election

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

// A Finder discovers Redis-only elections: leader elections that exist only as locks in Redis and
// are not announced by gossip. Finding them takes a scan of all Redis keys, so the Finder scans
// only on request, and concurrent requests share one scan. A Finder is safe for concurrent use.
type Finder struct {
	list ListFunc
	ctx  context.Context
	stop context.CancelFunc

	mu           sync.Mutex
	last         ScanResult
	lastComplete ScanResult
	lastCost     time.Duration // how long the last scan kept Redis busy
	lastFailed   bool          // the last scan has no result, not even a partial one
	scanStart    time.Time     // when the running scan began
	scanDone     chan struct{} // closed when the running scan ends; nil if none runs
}

// ScanResult is the result of a scan.
type ScanResult struct {
	Elections []RedisOnly
	ByNode    map[string]api.HostLocks // without the internal locks of elections
	At        time.Time                // when the scan ended
	Err       error
}

// NewFinder returns a Finder that searches the locks that list returns.
func NewFinder(list ListFunc) *Finder {
	ctx, stop := context.WithCancel(context.Background())
	return &Finder{list: list, ctx: ctx, stop: stop}
}

// Close cancels a running scan and waits for it.
func (f *Finder) Close() {
	f.mu.Lock()
	f.stop()
	scanning := f.scanDone
	f.mu.Unlock()
	if scanning != nil {
		<-scanning
	}
}

// Find returns the newest result. It starts a scan if one is due, and waits for a running scan
// until that scan has run for maxWait. agents is the number of agents that may be scanning the
// same Redis server. The pause between scans is multiplied by that number, so that together they
// load Redis no more than one agent would.
func (f *Finder) Find(maxWait time.Duration, agents int) ScanResult {
	f.mu.Lock()
	if f.lastFailed {
		agents = 1 // or a large cluster would report the error long after Redis has recovered
	}
	pause := max(minScanInterval, scanPauseFactor*f.lastCost*time.Duration(agents))
	if f.scanDone == nil && f.ctx.Err() == nil && time.Since(f.last.At) >= pause {
		f.scanDone = make(chan struct{})
		f.scanStart = time.Now()
		go f.scan()
	}
	scanning := f.scanDone
	left := maxWait - time.Since(f.scanStart)
	f.mu.Unlock()
	if scanning != nil && left > 0 {
		select {
		case <-scanning:
		case <-time.After(left):
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if time.Since(f.last.At) > pause+scanResultTTL {
		return ScanResult{Err: errScanning}
	}
	return f.last
}

// LastRead returns the result of the last complete scan, or an empty one if it is older than within.
func (f *Finder) LastRead(within time.Duration) ScanResult {
	f.mu.Lock()
	defer f.mu.Unlock()
	if time.Since(f.lastComplete.At) > within {
		return ScanResult{}
	}
	return f.lastComplete
}

func (f *Finder) scan() {
	var longestWait time.Duration
	lastReply := time.Now()
	endWait := func() {
		longestWait = max(longestWait, time.Since(lastReply))
		lastReply = time.Now()
	}
	locks, err := f.list(f.ctx, endWait)
	endWait()
	found := ScanResult{Elections: FindRedisOnly(locks, time.Now()), ByNode: countByNode(locks), At: time.Now(), Err: err}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.last = found
	if err == nil {
		f.lastComplete = found
	}
	f.lastFailed = err != nil && len(locks) == 0
	f.lastCost = time.Since(f.scanStart) - longestWait + min(longestWait, stallCost)
	close(f.scanDone)
	f.scanDone = nil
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
