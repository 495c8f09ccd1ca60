package web

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/retain"
)

// maxEvents is how many events a page shows. Their classes share that fairly.
const maxEvents = 60

// Event is one line of the event log, or of the incidents below a timeline.
type Event struct {
	Key   string    `json:"key"`
	At    Timestamp `json:"at"`
	Type  string    `json:"type"`
	State string    `json:"state"` // selects the icon
	Text  string    `json:"text"`
}

// eventStates maps an event type to Event.State. Other types get "note".
var eventStates = map[api.EventType]string{
	api.EventJoined: "alive", api.EventAlive: "alive", api.EventSuspect: "suspect", api.EventFailed: "failed",
	api.EventLeft: "left", api.EventForgotten: "left", api.EventStalled: "warn", api.EventReset: "warn",
	api.EventLockAcquired: "held", api.EventLockReleased: "freed", api.EventLockLost: "fail",
	api.EventRedisUp: "pass", api.EventRedisDown: "fail",
}

// eventLog returns the newest of the events of s that match f, newest first, and a note that says
// which events are missing.
func eventLog(s Snapshot, f filter) (rows []Event, note string) {
	now := s.Status.AsOf
	var matching []api.Event
	for _, e := range s.Events {
		e = asItHappened(e, now)
		if e.Type != api.EventReset && f.matches(e.Text, string(e.Type)) {
			matching = append(matching, e)
		}
	}
	shown := retain.Fairly(matching, maxEvents, retain.ClassOf)
	rows = make([]Event, 0, len(shown))
	for _, e := range slices.Backward(withBackdatedInOrder(shown)) {
		rows = append(rows, Event{
			Key:   e.ID().String() + " " + string(e.Type),
			At:    newTimestamp(e.At, now),
			Type:  sanitize(strings.ReplaceAll(string(e.Type), "_", " ")),
			State: cmp.Or(eventStates[e.Type], "note"),
			Text:  sanitize(cmp.Or(e.Text, string(e.Type))),
		})
	}
	note = "newest first"
	if len(shown) < len(matching) {
		note += fmt.Sprintf("; cut to %d of %d", len(shown), len(matching))
	}
	if s.Status.Events.Oldest > 1 {
		note += "; this agent has dropped some older events"
	}
	return rows, note
}

func isBackdated(e api.Event) bool {
	return e.Member != nil && !e.Member.Since.IsZero() && e.Type != api.EventJoined
}

// asItHappened corrects an event that only tells how this agent first found a member.
func asItHappened(e api.Event, now time.Time) api.Event {
	switch {
	case isBackdated(e):
		e.Text += " (this agent learned of it at " + formatClock(e.At, now) + ")"
		e.At = e.Member.Since
	case e.Member != nil && !e.Member.Since.IsZero():
		e.Text = e.Member.Name + " was already running at " + e.Member.Addr
	}
	return e
}

// withBackdatedInOrder moves the backdated events to their place in time. The others keep the order
// in which they happened, even if the clock was set in between.
func withBackdatedInOrder(events []api.Event) []api.Event {
	out := filterSlice(events, func(e api.Event) bool { return !isBackdated(e) })
	for _, e := range filterSlice(events, isBackdated) {
		at := slices.IndexFunc(out, func(other api.Event) bool { return other.At.After(e.At) })
		if at < 0 {
			at = len(out)
		}
		out = slices.Insert(out, at, e)
	}
	return out
}
