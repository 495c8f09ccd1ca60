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
	// pageCacheAge is how long the status page reuses a cached list, provided that no new event,
	// such as a lock acquisition, has appeared in the agent's event feed.
	pageCacheAge = time.Second
	// pageCacheFactor limits the load on Redis when it has many keys: a list that took time t to
	// read is cached for at least pageCacheFactor*t.
	pageCacheFactor = 20
	// maxLockPages limits the paginated reads for one list of locks. Each shard of an election is a
	// lock too. The limit leaves room for four elections with the maximum number of shards.
	maxLockPages = 5
)

// A pageCache caches a list that the status page reads from Redis. All page requests share it,
// because listing the locks takes a SCAN over every key, and the history of commands run under
// locks may be large.
type pageCache[T any] struct {
	sem           chan struct{} // a mutex that can time out; guards the fields below
	fetchedAt     time.Time
	fetchDuration time.Duration
	eventSeq      uint64 // sequence number of the agent's newest event when the fetch began
	list          T
	problem       *api.Problem
}

func newPageCache[T any]() *pageCache[T] { return &pageCache[T]{sem: make(chan struct{}, 1)} }

// get returns the list or the problem that prevented reading it, and the age of that result. It
// calls fetch if the cache is stale. seq is the number of the agent's newest event: after a new
// event the cache expires earlier, so that a client that has just acquired a lock sees it.
func (c *pageCache[T]) get(ctx context.Context, seq uint64, fetch func(context.Context) (T, error)) (T, *api.Problem, time.Duration) {
	for fetched := false; ; fetched = true {
		select {
		case c.sem <- struct{}{}:
		case <-ctx.Done():
			var none T
			return none, api.KindRedis.Problem("Redis did not respond in time", "see locks.backend in /v1/status"), 0
		}
		if age := time.Since(c.fetchedAt); fetched || c.fresh(age, seq) {
			defer func() { <-c.sem }()
			return c.list, c.problem, age
		}
		// The fetch serves all page requests, so it may outlast this one. It releases c.sem when
		// it is done, and the next iteration waits for that.
		httpserver.ServerOf(ctx).Go(func(ctx context.Context) {
			defer func() { <-c.sem }()
			began := time.Now()
			list, err := fetch(ctx)
			c.list = list
			c.problem = toProblem(err)
			c.fetchedAt = time.Now()
			c.eventSeq = seq
			c.fetchDuration = time.Since(began)
		})
	}
}

// readLocks lists the locks for the status page. It reads further pages until it has maxLocks
// locks that belong to no election, so that shard locks do not crowd out the others.
func readLocks(ctx context.Context, source *locksAPI, electionLocks web.ElectionIndex) (api.Locks, error) {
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
			if _, inElection := electionLocks.ElectionOf(lock.Name); !inElection {
				nonElectionLocks++
			}
		}
		if out.Next == "" || nonElectionLocks >= maxLocks {
			break
		}
	}
	return out, nil
}

// fresh reports whether the cached result, which has the given age, may still be used.
func (c *pageCache[T]) fresh(age time.Duration, seq uint64) bool {
	switch {
	case c.fetchedAt.IsZero():
		return false
	case c.problem != nil:
		return age < pageCacheAge
	case c.eventSeq == seq && age < pageCacheAge:
		return true
	}
	return age < pageCacheFactor*c.fetchDuration
}

// withLeasesAged returns a copy of l with age subtracted from each lease's remaining time.
func withLeasesAged(l api.Locks, age time.Duration) api.Locks {
	l.Locks = slices.Clone(l.Locks)
	for i := range l.Locks {
		l.Locks[i].ExpiresInMS = max(l.Locks[i].ExpiresInMS-age.Milliseconds(), 0)
	}
	return l
}
