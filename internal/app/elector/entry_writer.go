package elector

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/peerhq/peer/internal/base/retry"
)

const (
	// publishTimeout bounds the writing of an entry, and a read of the list of candidates. An entry is
	// a short text that a process publishes in Redis by holding a shared lock.
	publishTimeout = 3 * time.Second
	// entryReleaseTimeout bounds the release of an entry. An entry that is not released expires.
	entryReleaseTimeout = 500 * time.Millisecond
)

var publishBackoff = retry.Backoff{First: 250 * time.Millisecond, Max: time.Second}

// An entryWriter keeps one entry up to date in
// Redis. It creates the new entry before it releases the old one, so readers never see a gap.
type entryWriter struct {
	publish      func(ctx context.Context, text string) (Lock, error)
	onPublished  func(text string) // called with the current text, or "" when there is no entry
	onError      func(err error)
	desiredText  atomic.Pointer[string] // the text that the entry should have
	forceRewrite atomic.Bool            // publish again even if the text is the same
	changed      chan struct{}
}

// setText sets the text of the entry. An empty text removes the entry.
func (w *entryWriter) setText(text string) {
	if last := w.desiredText.Swap(&text); last == nil || *last != text {
		w.wake()
	}
}

// rewrite writes the entry again, which tests whether Redis accepts writes.
func (w *entryWriter) rewrite() {
	w.forceRewrite.Store(true)
	w.wake()
}

func (w *entryWriter) wake() {
	select {
	case w.changed <- struct{}{}:
	default:
	}
}

// run keeps the entry up to date until ctx ends, and then releases it. It retries failures with a
// backoff, and replaces a lost entry.
func (w *entryWriter) run(ctx context.Context) {
	var held Lock
	var lost <-chan struct{}
	text := ""
	replace := func(next Lock, nextText string) {
		if held != nil {
			releaseEntry(ctx, held)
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
			case <-w.changed:
			case <-lost:
				replace(nil, "")
				w.onPublished("")
			}
		} else if !retry.Sleep(ctx, publishBackoff.Jittered(failures-1)) {
			return
		}
		desired := *w.desiredText.Load()
		mustRewrite := w.forceRewrite.Swap(false) || failures > 0
		if desired == text && !mustRewrite {
			continue
		}
		next, err := w.tryPublish(ctx, desired)
		if err != nil {
			if held != nil && held.Err() != nil {
				replace(nil, "")
				w.onPublished("")
			}
			if ctx.Err() == nil {
				w.onError(err)
			}
			failures++
			continue
		}
		failures = 0
		w.onPublished(desired) // before the slow release of the old entry, so a worker can start
		replace(next, desired)
	}
}

// tryPublish makes one attempt to publish text. It returns a nil Lock for an empty text.
func (w *entryWriter) tryPublish(ctx context.Context, text string) (Lock, error) {
	if text == "" {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, publishTimeout)
	defer cancel()
	return w.publish(ctx, text)
}

// releaseEntry releases an entry, even if ctx has ended.
func releaseEntry(ctx context.Context, entry Lock) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), entryReleaseTimeout)
	defer cancel()
	_ = entry.Release(ctx)
}
