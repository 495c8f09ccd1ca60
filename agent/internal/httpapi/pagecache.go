package httpapi

import (
	"context"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/httpserver"
	"github.com/peerhq/peer/agent/internal/web"
)

const (
	// pageCacheAge is how old a list on a page may be.
	pageCacheAge = time.Second
	// pageCacheFactor limits the load on a Redis with many keys: a list that took time t
	// to read is kept for at least pageCacheFactor*t.
	pageCacheFactor = 20
	// maxLockPages bounds the answers that make one list: it has room for four elections with
	// the most shards.
	maxLockPages = 5
)

// A pageCache keeps the last list that was read from Redis for a page. All pages share it, because
// listing the locks means a SCAN over every key of the shared Redis, and the history may be large.
type pageCache[T any] struct {
	sem       chan struct{} // a mutex that can time out; guards the fields below
	fetchedAt time.Time
	fetchTime time.Duration
	eventSeq  uint64 // of the last event at that time
	list      T
	problem   *api.Problem
}

func newPageCache[T any]() *pageCache[T] { return &pageCache[T]{sem: make(chan struct{}, 1)} }

// get returns the list or a problem, and the age of that answer. seq is the
// number of the agent's last event: after a new event the cache expires earlier, so that
// a client that has just taken a lock sees it.
func (c *pageCache[T]) get(ctx context.Context, seq uint64, fetch func(context.Context) (T, error)) (T, *api.Problem, time.Duration) {
	for fetched := false; ; fetched = true {
		select {
		case c.sem <- struct{}{}:
		case <-ctx.Done():
			var none T
			return none, api.KindRedis.Problem("it does not answer in time", "see locks.backend in /v1/status"), 0
		}
		if age := time.Since(c.fetchedAt); fetched || c.fresh(age, seq) {
			defer func() { <-c.sem }()
			return c.list, c.problem, age
		}
		// The list is for all pages, so it may take longer than this one waits.
		httpserver.Of(ctx).Go(func(ctx context.Context) {
			defer func() { <-c.sem }()
			began := time.Now()
			list, err := fetch(ctx)
			c.list, c.problem = list, toProblem(err)
			c.fetchedAt, c.eventSeq, c.fetchTime = time.Now(), seq, time.Since(began)
		})
	}
}

// readLocks lists the locks. It goes on while fewer than maxLocks are outside of elections, so that
// the locks of shards do not push out the others.
func readLocks(ctx context.Context, source *locksAPI, owners web.Owners) (api.Locks, error) {
	var out api.Locks
	nonElectionLocks := 0
	for range maxLockPages {
		part, err := source.read(ctx, out.Next, maxLocks)
		if err != nil {
			return api.Locks{}, err
		}
		out.Locks = append(out.Locks, part.Locks...)
		out.Next = part.Next
		for _, lock := range part.Locks {
			if _, elected := owners.Election(lock.Name); !elected {
				nonElectionLocks++
			}
		}
		if out.Next == "" || nonElectionLocks >= maxLocks {
			break
		}
	}
	return out, nil
}

// fresh reports whether the cached list, of that age, is still good.
func (c *pageCache[T]) fresh(age time.Duration, seq uint64) bool {
	switch {
	case c.fetchedAt.IsZero():
		return false
	case c.problem != nil, c.eventSeq == seq && age < pageCacheAge:
		return age < pageCacheAge
	}
	return age < pageCacheFactor*c.fetchTime
}

// withLeasesAged returns a copy of l whose leases expire earlier by age.
func withLeasesAged(l api.Locks, age time.Duration) api.Locks {
	l.Locks = slices.Clone(l.Locks)
	for i := range l.Locks {
		l.Locks[i].ExpiresInMS = max(l.Locks[i].ExpiresInMS-age.Milliseconds(), 0)
	}
	return l
}
