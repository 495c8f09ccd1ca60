package api

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"mime"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"
)

// EventType says what happened.
type EventType string

// The types of events. Later versions may have others; show those as they are.
const (
	EventJoined       EventType = "joined"     // a member has started or restarted
	EventUpdated      EventType = "updated"    // a member has changed; see Changed
	EventSuspect      EventType = "suspect"    // a member is out of rotation
	EventAlive        EventType = "alive"      // a member is back in rotation
	EventFailed       EventType = "failed"     // a member is gone, and did not leave
	EventLeft         EventType = "left"       // a member has left
	EventForgotten    EventType = "forgotten"  // a member was removed from the list
	EventStalled      EventType = "stalled"    // this agent's process did not run for some time
	EventUser         EventType = "user_event" // an operator or program sent it; see User
	EventLockAcquired EventType = "lock_acquired"
	EventLockReleased EventType = "lock_released"
	EventLockLost     EventType = "lock_lost"
	EventRedisUp      EventType = "redis_up"
	EventRedisDown    EventType = "redis_down"
	EventReset        EventType = "reset" // events before it are missing: read the current state again
)

// Event is one entry of GET /v1/events.
type Event struct {
	Seq      uint64       `json:"seq"`      // restarts at 1 whenever the agent starts
	Instance string       `json:"instance"` // identifies the run of the agent that Seq belongs to
	Type     EventType    `json:"type"`
	At       time.Time    `json:"at"`
	Member   *EventMember `json:"member,omitempty"`
	Lock     *EventLock   `json:"lock,omitempty"`
	User     *UserEvent   `json:"user,omitempty"`
	Changed  []Changed    `json:"changed,omitempty"` // what changed, if a member was updated
	Text     string       `json:"text"`              // a human-readable summary in one line

	// Missed lists the types of the events that may be missing before a reset. If a reset has no
	// such list, events of any type may be missing.
	Missed []EventType `json:"missed,omitempty"`
}

// ID returns the id of e, which is unique over all starts of its agent.
func (e Event) ID() EventID { return EventID{e.Instance, e.Seq} }

// UserEvent is an event that an operator or a program has sent to all members. The event's
// Member is the one that sent it.
type UserEvent struct {
	ID      string `json:"id"` // the same on every member; a member may repeat an event after its own restart, or when the sender has taken a new address
	Name    string `json:"name"`
	Payload string `json:"payload"`
	AgeMS   int64  `json:"age_ms"`            // the event's minimum age on arrival; large if this agent was cut off or has just joined
	WaitMS  int64  `json:"wait_ms,omitempty"` // how long the sender waits for the handlers' results; omitted if it does not wait
}

// EventMember is the member that an event is about.
type EventMember struct {
	Name     string `json:"name"`
	Instance string `json:"instance"`
	Addr     string `json:"addr"`
	State    State  `json:"state"`
	Cause    Cause  `json:"cause"`
	// Since is when the member got into this state, if that was before the agent first saw it, as after
	// a restart of the agent. The event's own time is then only when the agent learned of it.
	Since time.Time `json:"since,omitzero"`
}

// Changed names a part of a member.
type Changed string

// The parts of a member that an event of type EventUpdated may name.
const (
	ChangedAddr     Changed = "addr"
	ChangedVersion  Changed = "version"
	ChangedDraining Changed = "draining"
	ChangedTags     Changed = "tags"
	ChangedServices Changed = "services"
	ChangedConflict Changed = "conflict" // another live peer has the same name, or no longer has
)

// EventLock is the lock that an event is about.
type EventLock struct {
	Name  string `json:"name"`
	Node  string `json:"node"`
	Fence uint64 `json:"fence"`
}

// EventID identifies an event: the one numbered Seq of the agent's start Instance.
// Without an Instance it means the current start. The zero EventID is before all events.
type EventID struct {
	Instance string
	Seq      uint64
}

// String returns INSTANCE.SEQ, which is also the id of the server-sent event.
func (i EventID) String() string {
	if i.Instance == "" {
		return strconv.FormatUint(i.Seq, 10)
	}
	return i.Instance + "." + strconv.FormatUint(i.Seq, 10)
}

// ParseEventID parses INSTANCE.SEQ or SEQ.
func ParseEventID(s string) (EventID, error) {
	instance, number, ok := strings.Cut(s, ".")
	if !ok {
		instance, number = "", s
	}
	seq, err := strconv.ParseUint(number, 10, 64)
	if err != nil || ok && instance == "" {
		return EventID{}, fmt.Errorf("event id %q: want SEQ or INSTANCE.SEQ, the id of an event", s)
	}
	return EventID{instance, seq}, nil
}

const (
	// maxEventLine bounds one line of the stream, in bytes.
	maxEventLine = 1 << 20
	// eventSilence is how long a stream may be silent before it counts as broken. The
	// agent sends a comment every 15 s.
	eventSilence = 45 * time.Second
)

// Events yields the agent's events over one connection: first those after since that the
// agent still has, then new ones. The zero EventID means all. An event of type EventReset
// says that events are missing or that the agent was restarted; the caller should then
// read the current state again.
//
// The sequence ends without an error when the agent closes the stream, as it does when it
// stops. Otherwise the last pair has an error. Follow reconnects.
func (c *Client) Events(ctx context.Context, since EventID) iter.Seq2[Event, error] {
	return c.events(ctx, url.Values{"since": {since.String()}})
}

func (c *Client) events(ctx context.Context, q url.Values) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		sctx, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		silence := time.AfterFunc(eventSilence, func() { cancel(errSilent) })
		defer silence.Stop()

		resp, err := c.openStream(sctx, http.MethodGet, "/v1/events", q, nil, "text/event-stream")
		if err != nil {
			yield(Event{}, c.explain(ctx, sctx, err))
			return
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			raw, _ := io.ReadAll(io.LimitReader(resp.Body, maxEventLine))
			yield(Event{}, c.refused(resp, raw))
			return
		}
		if mt, _, _ := mime.ParseMediaType(resp.Header.Get("Content-Type")); mt != "text/event-stream" {
			yield(Event{}, c.foreign(fmt.Sprintf("it responded with %s instead of an event stream", mt)))
			return
		}
		for e, err := range decodeEvents(resp.Body, func() { silence.Reset(eventSilence) }) {
			if err != nil {
				yield(Event{}, c.explain(ctx, sctx, err))
				return
			}
			silence.Stop() // the caller may take long
			if !yield(e, nil) {
				return
			}
			silence.Reset(eventSilence)
		}
		if ctx.Err() != nil {
			yield(Event{}, context.Cause(ctx))
		}
	}
}

var errSilent = fmt.Errorf("event stream silent for %v: %w", eventSilence, os.ErrDeadlineExceeded)

// decodeEvents reads server-sent events until the end of r. It calls alive for every line.
func decodeEvents(r io.Reader, alive func()) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		lines := bufio.NewScanner(r)
		lines.Buffer(nil, maxEventLine)
		var data []byte
		for lines.Scan() {
			alive()
			line := lines.Bytes()
			if len(line) > 0 {
				field, value, _ := bytes.Cut(line, []byte(":"))
				if string(field) == "data" {
					data = append(append(data, bytes.TrimPrefix(value, []byte(" "))...), '\n')
				}
				if len(data) > maxEventLine {
					yield(Event{}, &foreignError{"an event of more than 1 MiB"})
					return
				}
				continue
			}
			if len(data) == 0 {
				continue
			}
			var e Event
			if err := json.Unmarshal(data, &e); err != nil {
				yield(Event{}, &foreignError{"an event has an unexpected format"})
				return
			}
			data = data[:0]
			if !yield(e, nil) {
				return
			}
		}
		if err := lines.Err(); err != nil {
			yield(Event{}, err)
		}
	}
}

const (
	followMin = 250 * time.Millisecond
	followMax = 10 * time.Second
)

// Follow is like Events, but when the stream ends it connects again and continues after
// the last event. It waits 250 ms before the first attempt and up to 10 s before later
// ones. It yields the error of a broken connection once, so that the caller can report
// it. It ends when the caller stops ranging, when ctx is done, or when the agent refuses
// the request (a
// *Problem with a status below 500).
func (c *Client) Follow(ctx context.Context, since EventID) iter.Seq2[Event, error] {
	return reconnect(ctx, since, c.Events)
}

func reconnect(ctx context.Context, since EventID, events func(context.Context, EventID) iter.Seq2[Event, error]) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		pause, told := followMin, false
		for {
			for e, err := range events(ctx, since) {
				if err == nil {
					since, pause, told = e.ID(), followMin, false
					if !yield(e, nil) {
						return
					}
					continue
				}
				var p *Problem
				if ctx.Err() != nil || errors.As(err, &p) && p.Status < 500 {
					yield(Event{}, err)
					return
				}
				if !told && !yield(Event{}, err) {
					return
				}
				told = true
			}
			select {
			case <-time.After(pause):
			case <-ctx.Done():
				yield(Event{}, context.Cause(ctx))
				return
			}
			pause = min(2*pause, followMax)
		}
	}
}
