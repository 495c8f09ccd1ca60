package election

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/peerhq/peer/agent/api"
)

const (
	// minScanInterval is the least time between two scans of one agent.
	minScanInterval = time.Second
	// scanPauseFactor limits the load on a Redis with many keys: a scan that took time t is not
	// repeated within scanFactor*t, which is 5 % of the time.
	scanPauseFactor = 20
	// scanTimeout is that of GET /v1/locks.
	scanTimeout = 25 * time.Second
	// scanResultTTL is how long a result is used beyond the time when the next scan was allowed. It
	// spans a scrape interval of a minute.
	scanResultTTL = 90 * time.Second
)

var errScanning = errors.New("the list of locks is still being read from Redis")

// A Finder finds the plain elections. That takes a scan of all keys in Redis, so it happens only
// on request, and all requests share it. A Finder is safe for concurrent use.
type Finder struct {
	list func(context.Context) ([]api.Lock, error)
	ctx  context.Context
	stop context.CancelFunc

	mu           sync.Mutex
	last         Found
	lastDuration time.Duration
	scanStart    time.Time     // of the scan that runs
	scanning     chan struct{} // closed when that scan ends; nil without one
}

// Found is the result of a scan.
type Found struct {
	Elections []Plain
	At        time.Time
	Err       error
}

// NewFinder returns a Finder among the locks that list returns.
func NewFinder(list func(context.Context) ([]api.Lock, error)) *Finder {
	ctx, stop := context.WithCancel(context.Background())
	return &Finder{list: list, ctx: ctx, stop: stop}
}

// Close ends a scan that runs, and waits for it.
func (f *Finder) Close() {
	f.mu.Lock()
	f.stop()
	scanning := f.scanning
	f.mu.Unlock()
	if scanning != nil {
		<-scanning
	}
}

// Find returns the newest result. It starts a scan if that is due, and waits until the scan has run
// for patience at most. askers is how many agents may be asked alike: they share the load that one
// may cause.
func (f *Finder) Find(maxWait time.Duration, agents int) Found {
	f.mu.Lock()
	pause := max(minScanInterval, scanPauseFactor*f.lastDuration*time.Duration(agents))
	if f.last.Err != nil {
		pause = max(minScanInterval, f.lastDuration) // the time of a failure is mostly waiting, not load
	}
	if f.scanning == nil && f.ctx.Err() == nil && time.Since(f.last.At) >= pause {
		f.scanning = make(chan struct{})
		f.scanStart = time.Now()
		go f.scan()
	}
	scanning := f.scanning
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
		return Found{Err: errScanning}
	}
	return f.last
}

func (f *Finder) scan() {
	ctx, cancel := context.WithTimeout(f.ctx, scanTimeout)
	defer cancel()
	locks, err := f.list(ctx)
	found := Found{Elections: FindPlain(locks), At: time.Now(), Err: err}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.last = found
	f.lastDuration = time.Since(f.scanStart)
	close(f.scanning)
	f.scanning = nil
}
