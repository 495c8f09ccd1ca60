package expected

import (
	"context"
	"sync"
	"time"

	"github.com/peerhq/peer/internal/app/jobs"
	"github.com/peerhq/peer/internal/base/retry"
	"github.com/peerhq/peer/lockclient"
)

const (
	// reuseFor is how long a snapshot answers further requests.
	reuseFor = time.Second
	// maxWait is how long after its start requests wait for a read. That is half of the time that
	// `peer lock` gives the status. A read that takes longer serves the next request.
	maxWait = 500 * time.Millisecond
	// readTimeout bounds a read.
	readTimeout = 10 * time.Second
	// currentFor is the age up to which a snapshot stands in for one that is still being read. After
	// that the locks in it may have expired.
	currentFor = lockclient.DefaultTTL
	// maxAge is the age up to which its problems are still reported, so that a slow Redis hides no
	// alert. It covers a scrape interval of one minute.
	maxAge = 90 * time.Second
	// rememberInterval is the time between two reads of the watched names if nobody asks for the status.
	rememberInterval = time.Minute
)

// A Reader reads snapshots on request. Concurrent requests share one read. It is safe for
// concurrent use.
type Reader struct {
	read func(context.Context) (Snapshot, error)
	ctx  context.Context
	stop context.CancelFunc

	remembering sync.WaitGroup

	mu        sync.Mutex
	last      Snapshot
	lastAt    time.Time     // when last was read; at first, when the Reader was made
	succeeded bool          // the latest read that has ended
	startedAt time.Time     // when the latest read began
	outdated  bool          // the history has changed since startedAt
	done      chan struct{} // closed when the running read ends; nil if none runs
}

// NewReader returns a Reader that gets its snapshots from read.
func NewReader(read func(context.Context) (Snapshot, error)) *Reader {
	ctx, stop := context.WithCancel(context.Background())
	return &Reader{read: read, ctx: ctx, stop: stop, lastAt: time.Now()}
}

// Remember reads the watched names regularly until Close, so that c notices if Redis loses them.
func (r *Reader) Remember(c *lockclient.Client) {
	r.remembering.Go(func() {
		for retry.Sleep(r.ctx, rememberInterval) {
			ctx, cancel := context.WithTimeout(r.ctx, readTimeout)
			_, _ = jobs.Ledger(c).WatchedSummaries(ctx)
			cancel()
		}
	})
}

// Close cancels a running read and waits for it.
func (r *Reader) Close() {
	defer r.remembering.Wait()
	r.mu.Lock()
	r.stop()
	done := r.done
	r.mu.Unlock()
	if done != nil {
		<-done
	}
}

// Invalidate makes the next request read again.
func (r *Reader) Invalidate() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.outdated = true
}

// Snapshot returns a current snapshot. If Redis does not deliver one in time, the result has
// Unknown set.
func (r *Reader) Snapshot() Snapshot {
	r.mu.Lock()
	if r.done == nil && r.ctx.Err() == nil && (r.outdated || time.Since(r.startedAt) >= reuseFor) {
		r.done = make(chan struct{})
		r.startedAt = time.Now()
		r.outdated = false
		go r.refresh()
	}
	done := r.done
	patience := maxWait - time.Since(r.startedAt)
	r.mu.Unlock()
	if done != nil {
		select {
		case <-done:
		case <-time.After(patience):
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	age := time.Since(r.lastAt)
	if !r.succeeded || age > maxAge {
		return r.last.namesOnly(age)
	}
	s := r.last
	if age > currentFor {
		s.Unknown = s.namesOnly(age).Unknown
	}
	return s
}

// ReadNow reads a snapshot of its own, and keeps it as the last known one.
func (r *Reader) ReadNow(ctx context.Context) (Snapshot, error) {
	s, err := r.read(ctx)
	if err == nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.last = s
		r.lastAt = time.Now()
	}
	return s, err
}

// WithoutRedis returns the Snapshot for a time at which Redis is known to be down.
func (r *Reader) WithoutRedis() Snapshot {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.last.namesOnly(time.Since(r.lastAt))
}

func (r *Reader) refresh() {
	ctx, cancel := context.WithTimeout(r.ctx, readTimeout)
	defer cancel()
	s, err := r.read(ctx)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.succeeded = err == nil
	if err == nil { // the check of Redis in the status reports a failure
		r.last = s
		r.lastAt = time.Now()
	}
	close(r.done)
	r.done = nil
}
