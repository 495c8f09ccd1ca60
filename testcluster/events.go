package testcluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// Seen is an event that the test has received from an agent's event stream.
type Seen struct {
	At    time.Time // when the test received it
	By    string    // name of the node that reported it
	Event api.Event
}

func (s Seen) String() string {
	cause := ""
	if s.Event.Member != nil && s.Event.Member.Cause != "" {
		cause = ", " + string(s.Event.Member.Cause)
	}
	return fmt.Sprintf("%s %s: %s%s: %s", s.At.UTC().Format("15:04:05.000"), s.By, s.Event.Type, cause, s.Event.Text)
}

// About reports whether s is about the member or lock called name.
func (s Seen) About(name string) bool {
	aboutMember := s.Event.Member != nil && s.Event.Member.Name == name
	aboutLock := s.Event.Lock != nil && s.Event.Lock.Name == name
	return aboutMember || aboutLock
}

// recorder collects the event streams of all nodes, in order of arrival.
type recorder struct {
	mu   sync.Mutex
	seen []Seen
	wg   sync.WaitGroup
}

// follow records n's events in a goroutine until ctx is done. The returned function calls cancel
// and waits for the goroutine.
func (r *recorder) follow(ctx context.Context, cancel context.CancelFunc, n *Node) context.CancelFunc {
	done := make(chan struct{})
	client := n.client
	name := n.Name
	r.wg.Go(func() {
		defer close(done)
		var failure error
		for e, err := range client.Follow(ctx, api.EventID{}) {
			failure = err
			if err != nil {
				continue
			}
			r.mu.Lock()
			r.seen = append(r.seen, Seen{time.Now(), name, e})
			r.mu.Unlock()
		}
		if ctx.Err() == nil {
			n.w.Errorf("the events of %s have ended: %v", name, failure)
		}
	})
	return func() {
		cancel()
		<-done
	}
}

func (r *recorder) wait() { r.wg.Wait() }

func (r *recorder) String() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	var b strings.Builder
	fmt.Fprintf(&b, "%d events:\n", len(r.seen))
	for i, s := range r.seen {
		if i > 400 && i < len(r.seen)-400 {
			continue
		}
		b.WriteString(s.String() + "\n")
	}
	return b.String()
}

// Events returns the events that arrived at or after since and satisfy keep, in order of arrival.
func (w *World) Events(since time.Time, keep func(Seen) bool) []Seen {
	w.recorder.mu.Lock()
	defer w.recorder.mu.Unlock()
	var out []Seen
	first, _ := slices.BinarySearchFunc(w.recorder.seen, since, func(s Seen, t time.Time) int { return s.At.Compare(t) })
	for _, s := range w.recorder.seen[first:] {
		if keep(s) {
			out = append(out, s)
		}
	}
	return out
}

// ForgetEvents discards the events recorded so far.
func (w *World) ForgetEvents() {
	w.recorder.mu.Lock()
	defer w.recorder.mu.Unlock()
	w.recorder.seen = nil
}

// Told waits until every observer has reported an event of type kind about the named member or
// lock. It returns the delay from since until the slowest observer's report. The test fails if
// that delay exceeds w.Limit(within).
func (w *World) Told(since time.Time, observers []*Node, kind, name string, within time.Duration) time.Duration {
	w.Helper()
	var last time.Time
	w.Eventually(within-time.Since(since), fmt.Sprintf("all report the event %q about %s", kind, name), func() error {
		first := map[string]time.Time{}
		for _, s := range w.Events(since, func(s Seen) bool { return string(s.Event.Type) == kind && s.About(name) }) {
			if _, ok := first[s.By]; !ok {
				first[s.By] = s.At
			}
		}
		for _, n := range observers {
			at, ok := first[n.Name]
			if !ok {
				return fmt.Errorf("%s has not seen it", n.Name)
			}
			if at.After(last) {
				last = at
			}
		}
		return nil
	})
	took := last.Sub(since)
	if limit := w.Limit(within); took > limit {
		w.Errorf("all reported the event %q about %s after %v, want %v", kind, name, took, limit)
	}
	return took
}

// Unharmed checks for false positives of failure detection: it fails the test if any node has
// reported a member as suspect or failed at or after since. It ignores reports about and by the
// nodes in except. In real time it also ignores a suspicion that is refuted within loadAllowance,
// which a busy machine can cause. An api.EventReset also fails the test, because it means that the
// stream has skipped events.
func (w *World) Unharmed(since time.Time, except ...*Node) {
	w.Helper()
	falseAlarms := w.Events(since, func(s Seen) bool {
		if s.Event.Type != "suspect" && s.Event.Type != "failed" && s.Event.Type != api.EventReset {
			return false
		}
		return !slices.ContainsFunc(except, func(n *Node) bool { return s.About(n.Name) || s.By == n.Name })
	})
	falseAlarms = slices.DeleteFunc(falseAlarms, func(s Seen) bool {
		if s.Event.Type != "suspect" || s.Event.Member == nil {
			return false
		}
		recoveries := w.Events(s.At, func(r Seen) bool {
			return r.By == s.By && r.Event.Type == "alive" && r.About(s.Event.Member.Name) && r.At.Before(s.At.Add(w.Limit(0)))
		})
		return len(recoveries) > 0
	})
	for i, s := range falseAlarms {
		if i == 20 {
			w.Errorf("… and %d more", len(falseAlarms)-i)
			break
		}
		w.Errorf("unexpected event about a healthy member: %v", s)
	}
}
