package httpapi

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/peerhq/peer/agent/internal/access"
	"github.com/peerhq/peer/agent/internal/httpserver"
	"github.com/peerhq/peer/internal/base/duration"
)

const (
	defaultWait = 30 * time.Second
	maxWait     = 10 * time.Minute
	// waitWithoutSlot limits the wait of a blocking read when the number of such reads has reached
	// its limit, the setting http.read_waiters. An early, unchanged response does a client no harm;
	// an error might.
	waitWithoutSlot = time.Second
)

const missingIndexFix = "add index=N, with the value of the X-Peer-Index header in the previous response"

// A blockingQuery holds the long-poll parameters ?index and ?wait: the client wants to wait, for
// at most wait, until the resource's index (its version number) differs from index.
type blockingQuery struct {
	index uint64
	wait  time.Duration
}

// blocking parses ?index and ?wait. If neither is given, the wait is 0 and the read does not block.
func (q *query) blocking() blockingQuery {
	b := blockingQuery{index: q.number("index", 0)}
	switch s := q.single("wait"); {
	case q.Has("wait") && !q.Has("index"):
		q.fail(missingIndexFix, "wait requires the index parameter")
	case q.Has("wait"):
		var err error
		b.wait, err = duration.Parse(s)
		if err != nil || b.wait < 0 || b.wait > maxWait {
			q.fail("use a duration such as wait=30s", "wait %q is not a duration from 0s to %v", s, maxWait)
		}
	case q.Has("index"):
		b.wait = defaultWait
	}
	return b
}

// waitForChange blocks until changed returns, b.wait has passed or the server closes. A timeout
// or shutdown is not an error: the client then gets an unchanged response.
func (r *request) waitForChange(b blockingQuery, changed func(ctx context.Context, index uint64) error) {
	if b.wait == 0 {
		return
	}
	if release, ok := httpserver.AcquireWaitSlot(r.Request); ok {
		defer release()
	} else {
		b.wait = min(b.wait, waitWithoutSlot)
	}
	ctx, stop := httpserver.CancelOnClose(r.Context())
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, b.wait)
	defer cancel()
	_ = changed(ctx, b.index) // fails only if ctx is done or the agent stops
	r.extendDeadline()
}

// setIndex tells the client the index with which to wait for the next change.
func (r *request) setIndex(index uint64) {
	r.w.Header().Set("X-Peer-Index", strconv.FormatUint(index, 10))
}

// responseCacheTTL is the maximum age of a response that is reused for another client.
const responseCacheTTL = 100 * time.Millisecond

// responseCache holds recent responses to blocking reads, keyed by user, path and query. A change
// wakes all waiting clients at once, and many of them sent the same request, so their response
// is built and encoded only once.
type responseCache struct {
	mu      sync.Mutex
	entries map[string]*cachedResponse
}

// A cachedResponse is an encoded response body with the index of its data.
type cachedResponse struct {
	mu      sync.Mutex // held while the response is built
	builtAt time.Time
	index   uint64
	body    []byte
}

// entry returns the cache entry for key. A new entry is empty, and is removed after
// 2*responseCacheTTL.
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

// respond returns the result of read and sets the X-Peer-Index header. A request with ?index
// reuses a cached response if that is recent and newer than the request's index.
func (c *responseCache) respond(r *request, read func() (doc any, index uint64, err error)) (any, error) {
	cached := &cachedResponse{}
	q := r.query
	if q.Has("index") {
		keyParams := maps.Clone(q.Values)
		if !q.Has("changes") { // only with ?changes does the response depend on ?index
			delete(keyParams, "index")
		}
		delete(keyParams, "wait")
		cached = c.entry(fmt.Sprint(access.CallerOf(r.Context()).User(), r.URL.Path, "?", keyParams.Encode()))
	}
	cached.mu.Lock()
	defer cached.mu.Unlock()
	if cached.index <= q.number("index", 0) || time.Since(cached.builtAt) > responseCacheTTL {
		doc, index, err := read()
		if err != nil {
			r.setIndex(index)
			return nil, err
		}
		cached.builtAt = time.Now()
		cached.index = index
		cached.body = encodeJSON(doc)
	}
	r.setIndex(cached.index)
	return rawResponse{http.StatusOK, typeJSON, cached.body}, nil
}
