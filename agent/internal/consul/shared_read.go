package consul

import (
	"context"
	"sync"
)

// Clients that wait for the same answer share it. One goroutine waits for a change on
// behalf of all, and the answer is built once after each change.

// A sharedRead is the answer that one or more clients are reading, or waiting for.
type sharedRead struct {
	readOp
	key string
	// Guarded by handler.mu.
	readers   int
	stopWatch func() // stops the goroutine that waits for changes; nil: there is none

	mu      sync.Mutex // held while the answer is built, so never taken with handler.mu held
	cached  response
	updated chan struct{} // closed when the answer gets another index
}

// response is an encoded answer.
type response struct {
	body        []byte
	index       uint64
	sourceIndex uint64 // the source's index when it was read
}

// canceledCtx is a context that is done. With it reading.changed returns at once.
var canceledCtx = func() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}()

// acquireRead returns the topic for key, and creates it if no other client reads it. The caller
// must call leave.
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

func (h *handler) releaseRead(shared *sharedRead) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if shared.readers--; shared.readers > 0 {
		return
	}
	delete(h.reads, shared.key)
	if shared.stopWatch != nil {
		shared.stopWatch()
	}
}

// currentResponse returns the current answer, and a channel that is closed when the answer gets
// another index. It does not catch up with changes that happen while it builds the answer:
// they may never end.
func (h *handler) currentResponse(shared *sharedRead) (response, <-chan struct{}) {
	shared.mu.Lock()
	defer shared.mu.Unlock()
	// Without t.changed only reading shows a change.
	stale := shared.cached.body == nil || shared.waitChanged == nil || shared.waitChanged(canceledCtx, shared.cached.sourceIndex) == nil
	for stale {
		a := shared.read()
		resp := response{body: encodeJSON(a.doc), sourceIndex: a.sourceIndex}
		var ok bool
		if resp.index, ok = h.indexer.indexFor(shared.key, resp.body, encodeJSON(a.inputs), h.indexOffset+resp.sourceIndex); !ok {
			continue // a newer answer is known: read again
		}
		if shared.cached.body != nil && shared.cached.index != resp.index {
			close(shared.updated)
			shared.updated = make(chan struct{})
		}
		shared.cached = resp
		stale = false
	}
	return shared.cached, shared.updated
}

// waitForChange returns the answer when its index is no longer index, or when ctx is done.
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

// startWatch starts a goroutine, unless there is one, that updates t's answer after each
// change until the last client leaves.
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
