package elector

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/peerhq/peer/internal/retry"
)

const (
	// postTimeout bounds the writing of an entry, and a read of the list of candidates. An entry is
	// a short text that a process publishes in Redis by holding a shared lock.
	postTimeout = 3 * time.Second
	// postReleaseTimeout bounds the release of an entry. An entry that is not released expires.
	postReleaseTimeout = 500 * time.Millisecond
)

var postBackoff = retry.Backoff{First: 250 * time.Millisecond, Max: time.Second}

// A poster keeps one entry up to date in
// Redis. It creates the new entry before it releases the old one, so readers never see a gap.
type poster struct {
	post        func(ctx context.Context, text string) (Lock, error)
	onPosted    func(text string) // called with the current text, or "" when there is no entry
	onError     func(err error)
	desiredText atomic.Pointer[string] // the text that the entry should have
	forceRepost atomic.Bool            // publish again even if the text is the same
	changed     chan struct{}
}

// setText sets the text of the entry. An empty text removes the entry.
func (p *poster) setText(text string) {
	if last := p.desiredText.Swap(&text); last == nil || *last != text {
		p.wake()
	}
}

// repost writes the entry again, which tests whether Redis accepts writes.
func (p *poster) repost() {
	p.forceRepost.Store(true)
	p.wake()
}

func (p *poster) wake() {
	select {
	case p.changed <- struct{}{}:
	default:
	}
}

// run keeps the entry up to date until ctx ends, and then releases it. It retries failures with a
// backoff, and replaces a lost entry.
func (p *poster) run(ctx context.Context) {
	var held Lock
	var lost <-chan struct{}
	text := ""
	replace := func(next Lock, nextText string) {
		if held != nil {
			releasePost(ctx, held)
		}
		held = next
		text = nextText
		lost = nil
		if held != nil {
			lost = held.Lost()
		}
	}
	defer replace(nil, "")
	for failures := 0; ; {
		if failures == 0 {
			select {
			case <-ctx.Done():
				return
			case <-p.changed:
			case <-lost:
				replace(nil, "")
				p.onPosted("")
			}
		} else if !retry.Sleep(ctx, postBackoff.Jittered(failures-1)) {
			return
		}
		desired := *p.desiredText.Load()
		mustRepost := p.forceRepost.Swap(false) || failures > 0
		if desired == text && !mustRepost {
			continue
		}
		next, err := p.tryPost(ctx, desired)
		if err != nil {
			if held != nil && held.Err() != nil {
				replace(nil, "")
				p.onPosted("")
			}
			if ctx.Err() == nil {
				p.onError(err)
			}
			failures++
			continue
		}
		failures = 0
		p.onPosted(desired) // before the slow release of the old entry, so a worker can start
		replace(next, desired)
	}
}

// tryPost makes one attempt to publish text. It returns a nil Lock for an empty text.
func (p *poster) tryPost(ctx context.Context, text string) (Lock, error) {
	if text == "" {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, postTimeout)
	defer cancel()
	return p.post(ctx, text)
}

// releasePost releases an entry, even if ctx has ended.
func releasePost(ctx context.Context, post Lock) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), postReleaseTimeout)
	defer cancel()
	_ = post.Release(ctx)
}
