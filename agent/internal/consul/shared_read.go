package consul

import (
	"context"
	"sync"
)

// Blocking queries with the same parameters share one response. One goroutine waits for a change
// on behalf of all their clients, and the response is built once after each change.

// A sharedRead is the state shared by all concurrent requests with the same key.
type sharedRead struct {
	readOp
	key string
	// Guarded by handler.mu.
	readers   int
	stopWatch func() // stops the goroutine of startWatch; nil if none runs

	mu      sync.Mutex // held while the response is built; never taken with handler.mu held
	cached  response
	updated chan struct{} // closed and replaced when the response's index changes
}

// A response is an encoded response body with its X-Consul-Index.
type response struct {
	body        []byte
	index       uint64
	sourceIndex uint64 // the source's index when the body was read
}

// canceledCtx is already canceled. Passing it to readOp.waitChanged checks for a change without
// blocking.
var canceledCtx = func() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}()

// acquireRead returns the sharedRead for key, and creates it if no other request uses it. The
// caller must call releaseRead.
func (h *handler) acquireRead(key string, op readOp) *sharedRead {
	h.mu.Lock()
	defer h.mu.Unlock()
	shared := h.reads[key]
	if shared == nil {
		shared = &sharedRead{readOp: op, key: key, updated: make(chan struct{})}
		h.reads[key] = shared
	}
	shared.readers++
	return shared
}

// releaseRead undoes acquireRead. The last reader removes shared and stops its goroutine.
func (h *handler) releaseRead(shared *sharedRead) {
	h.mu.Lock()
	defer h.mu.Unlock()
	shared.readers--
	if shared.readers > 0 {
		return
	}
	delete(h.reads, shared.key)
	if shared.stopWatch != nil {
		shared.stopWatch()
	}
}

// currentResponse returns the response, rebuilt if the source has changed, and a channel that is
// closed when its index changes. Changes of the source during the rebuild are left to the next
// call: in a busy cluster, a loop until the source is stable might never end.
func (h *handler) currentResponse(shared *sharedRead) (response, <-chan struct{}) {
	shared.mu.Lock()
	defer shared.mu.Unlock()
	// Without waitChanged, the only way to detect a change is to read again.
	stale := shared.cached.body == nil || shared.waitChanged == nil || shared.waitChanged(canceledCtx, shared.cached.sourceIndex) == nil
	for stale {
		res := shared.read()
		body := encodeJSON(res.doc)
		index, ok := h.indexer.indexFor(shared.key, body, encodeJSON(res.inputs), h.indexOffset+res.sourceIndex)
		if !ok {
			continue // a newer response is known: read again
		}
		resp := response{body: body, index: index, sourceIndex: res.sourceIndex}
		if shared.cached.body != nil && shared.cached.index != resp.index {
			close(shared.updated)
			shared.updated = make(chan struct{})
		}
		shared.cached = resp
		stale = false
	}
	return shared.cached, shared.updated
}

// waitForChange blocks until the response's index differs from index or ctx is done, and returns
// the current response.
func (h *handler) waitForChange(ctx context.Context, shared *sharedRead, index uint64) response {
	h.startWatch(shared)
	for {
		resp, updated := h.currentResponse(shared)
		if resp.index != index {
			return resp
		}
		select {
		case <-updated:
		case <-ctx.Done():
			return resp
		}
	}
}

// startWatch starts a goroutine, unless one runs already, that rebuilds the response after each
// change of the source until the last reader is released.
func (h *handler) startWatch(shared *sharedRead) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if shared.stopWatch != nil {
		return
	}
	ctx, stop := context.WithCancel(context.Background())
	shared.stopWatch = stop
	go func() {
		for ctx.Err() == nil {
			resp, _ := h.currentResponse(shared)
			if shared.waitChanged(ctx, resp.sourceIndex) != nil {
				return
			}
		}
	}()
}
