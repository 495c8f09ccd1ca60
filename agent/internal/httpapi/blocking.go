package httpapi

import (
	"context"
	"maps"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/peerhq/peer/agent/internal/httpserver"
)

const (
	defaultWait = 30 * time.Second
	maxWait     = 10 * time.Minute
	// waitWithoutSlot bounds the wait of a read when http.read_waiters are waiting already.
	// An unchanged answer does a client no harm; a refusal might.
	waitWithoutSlot = time.Second
)

const missingIndexFix = "give index=N too, from the X-Peer-Index header of the last answer"

// A blockingQuery asks to wait, for at most wait, until the answer's index is no longer
// index.
type blockingQuery struct {
	index uint64
	wait  time.Duration
}

func (q *query) blocking() blockingQuery {
	b := blockingQuery{index: q.number("index", 0)}
	switch s := q.single("wait"); {
	case q.Has("wait") && !q.Has("index"):
		q.fail(missingIndexFix, "wait is given without index")
	case q.Has("wait"):
		var err error
		if b.wait, err = time.ParseDuration(s); err != nil || b.wait < 0 || b.wait > maxWait {
			q.fail("write wait=30s", "wait %q is not a duration from 0s to %v", s, maxWait)
		}
	case q.Has("index"):
		b.wait = defaultWait
	}
	return b
}

// waitForChange waits as b asks: until changed returns, the time is over or the endpoint closes.
// Neither is an error: the answer is then the same as before.
func (r *request) waitForChange(b blockingQuery, changed func(ctx context.Context, index uint64) error) {
	if b.wait == 0 {
		return
	}
	if release, ok := httpserver.Waiting(r.Request); ok {
		defer release()
	} else {
		b.wait = min(b.wait, waitWithoutSlot)
	}
	ctx, stop := httpserver.UntilStop(r.Context())
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, b.wait)
	defer cancel()
	_ = changed(ctx, b.index) // its error says only that ctx is done or the agent stops
	r.extendDeadline()
}

// setIndex tells the client the index with which to wait for the next change.
func (r *request) setIndex(index uint64) {
	r.w.Header().Set("X-Peer-Index", strconv.FormatUint(index, 10))
}

// responseCacheTTL is how old an answer may be when it is sent to another waiting client.
const responseCacheTTL = 100 * time.Millisecond

// responseCache holds recent answers by the path and query of their requests. A change
// wakes all waiting clients at once, and many of them sent the same request: their answer
// is built and encoded only once.
type responseCache struct {
	mu      sync.Mutex
	entries map[string]*cachedResponse
}

type cachedResponse struct {
	mu      sync.Mutex // held while the answer is built
	builtAt time.Time
	index   uint64
	body    []byte
}

// entry returns the entry for what was asked. A new entry is empty and removed after
// 2*shareFor.
func (c *responseCache) entry(key string) *cachedResponse {
	c.mu.Lock()
	defer c.mu.Unlock()
	cached := c.entries[key]
	if cached == nil {
		cached = &cachedResponse{}
		c.entries[key] = cached
		time.AfterFunc(2*responseCacheTTL, func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			delete(c.entries, key)
		})
	}
	return cached
}

// respond returns the document or error of read, and sets its index. Requests with ?index
// share an answer that is recent and newer than their index.
func (c *responseCache) respond(r *request, read func() (doc any, index uint64, err error)) (any, error) {
	cached := &cachedResponse{}
	q := r.query
	if q.Has("index") {
		keyParams := maps.Clone(q.Values)
		if !q.Has("changes") { // the answer depends on index only with changes
			delete(keyParams, "index")
		}
		delete(keyParams, "wait")
		cached = c.entry(r.URL.Path + "?" + keyParams.Encode())
	}
	cached.mu.Lock()
	defer cached.mu.Unlock()
	if cached.index <= q.number("index", 0) || time.Since(cached.builtAt) > responseCacheTTL {
		doc, index, err := read()
		if err != nil {
			r.setIndex(index)
			return nil, err
		}
		cached.builtAt, cached.index, cached.body = time.Now(), index, encodeJSON(doc)
	}
	r.setIndex(cached.index)
	return rawResponse{http.StatusOK, typeJSON, cached.body}, nil
}
