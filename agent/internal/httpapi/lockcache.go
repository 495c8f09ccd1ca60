package httpapi

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
)

const (
	// lockCacheAge is how old the list of locks on a page may be.
	lockCacheAge = time.Second
	// lockCacheFactor limits the load on a Redis with many keys: a list that took time t
	// to read is kept for at least lockCacheFactor*t.
	lockCacheFactor = 20
)

// A lockCache keeps the last list of locks that was read for a page. All pages share it,
// because listing the locks means a SCAN over every key of the shared Redis.
type lockCache struct {
	turn    chan struct{} // a mutex that can time out; guards the fields below
	at      time.Time
	took    time.Duration
	seq     uint64 // of the last event at that time
	locks   api.Locks
	problem *api.Problem
}

func newLockCache() *lockCache { return &lockCache{turn: make(chan struct{}, 1)} }

// cachedLocks returns the locks or a problem, and the age of that answer. seq is the
// number of the agent's last event: after a new event the cache expires earlier, so that
// a client that has just taken a lock sees it.
func (s *Server) cachedLocks(ctx context.Context, seq uint64) (api.Locks, *api.Problem, time.Duration) {
	l := s.lockCache
	for read := false; ; read = true {
		select {
		case l.turn <- struct{}{}:
		case <-ctx.Done():
			return api.Locks{}, api.NewProblem(http.StatusBadGateway, api.KindRedis, "it does not answer in time", "see locks.backend in /v1/status"), 0
		}
		if age := time.Since(l.at); read || l.fresh(age, seq) {
			defer func() { <-l.turn }()
			return aged(l.locks, age), l.problem, age
		}
		// The list is for all pages, so it may take longer than this one waits.
		scan, done := s.untilStop(context.WithoutCancel(ctx))
		go func() {
			defer func() { <-l.turn }()
			defer done()
			began := time.Now()
			l.locks, l.problem = s.locks(scan, "", maxLocks)
			l.at, l.seq, l.took = time.Now(), seq, time.Since(began)
		}()
	}
}

// wait returns when no list is being read.
func (l *lockCache) wait() {
	l.turn <- struct{}{}
	<-l.turn
}

// fresh reports whether the cached list, of that age, is still good.
func (l *lockCache) fresh(age time.Duration, seq uint64) bool {
	switch {
	case l.at.IsZero():
		return false
	case l.problem != nil, l.seq == seq && age < lockCacheAge:
		return age < lockCacheAge
	}
	return age < lockCacheFactor*l.took
}

// aged returns a copy of l whose leases expire earlier by age.
func aged(l api.Locks, age time.Duration) api.Locks {
	l.Locks = slices.Clone(l.Locks)
	for i := range l.Locks {
		l.Locks[i].ExpiresInMS = max(l.Locks[i].ExpiresInMS-age.Milliseconds(), 0)
	}
	return l
}
