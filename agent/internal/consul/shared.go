package consul

import (
	"context"
	"sync"
)

// Clients that wait for the same answer share it. One goroutine waits for a change on
// behalf of all, and the answer is built once after each change.

// A topic is the answer that one or more clients are reading, or waiting for.
type topic struct {
	reading
	key string
	// Guarded by handler.mu.
	readers int
	stop    func() // stops the goroutine that waits for changes; nil: there is none

	mu       sync.Mutex // held while the answer is built, so never taken with handler.mu held
	made     made
	replaced chan struct{} // closed when the answer gets another index
}

// made is an encoded answer.
type made struct {
	body   []byte
	index  uint64
	source uint64 // the source's index when it was read
}

// canceled is a context that is done. With it reading.changed returns at once.
var canceled = func() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}()

// join returns the topic for key, and creates it if no other client reads it. The caller
// must call leave.
func (h *handler) join(key string, rd reading) *topic {
	h.mu.Lock()
	defer h.mu.Unlock()
	t := h.topics[key]
	if t == nil {
		t = &topic{reading: rd, key: key, replaced: make(chan struct{})}
		h.topics[key] = t
	}
	t.readers++
	return t
}

func (h *handler) leave(t *topic) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if t.readers--; t.readers > 0 {
		return
	}
	delete(h.topics, t.key)
	if t.stop != nil {
		t.stop()
	}
}

// answer returns the current answer, and a channel that is closed when the answer gets
// another index. It does not catch up with changes that happen while it builds the answer:
// they may never end.
func (h *handler) answer(t *topic) (made, <-chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	// Without t.changed only reading shows a change.
	stale := t.made.body == nil || t.changed == nil || t.changed(canceled, t.made.source) == nil
	for stale {
		a := t.read()
		m := made{body: encode(a.doc), source: a.source}
		var ok bool
		if m.index, ok = h.index.of(t.key, m.body, encode(a.basis), h.epoch+m.source); !ok {
			continue // a newer answer is known: read again
		}
		if t.made.body != nil && t.made.index != m.index {
			close(t.replaced)
			t.replaced = make(chan struct{})
		}
		t.made = m
		stale = false
	}
	return t.made, t.replaced
}

// wait returns the answer when its index is no longer index, or when ctx is done.
func (h *handler) wait(ctx context.Context, t *topic, index uint64) made {
	h.follow(t)
	for {
		m, replaced := h.answer(t)
		if m.index != index {
			return m
		}
		select {
		case <-replaced:
		case <-ctx.Done():
			return m
		}
	}
}

// follow starts a goroutine, unless there is one, that updates t's answer after each
// change until the last client leaves.
func (h *handler) follow(t *topic) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if t.stop != nil {
		return
	}
	ctx, stop := context.WithCancel(context.Background())
	t.stop = stop
	go func() {
		for ctx.Err() == nil {
			m, _ := h.answer(t)
			if t.changed(ctx, m.source) != nil {
				return
			}
		}
	}()
}
