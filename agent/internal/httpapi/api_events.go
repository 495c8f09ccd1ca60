package httpapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/access"
	"github.com/peerhq/peer/agent/internal/httpserver"
	"github.com/peerhq/peer/agent/internal/text"
)

const (
	keepAliveInterval = 15 * time.Second       // between two writes on an idle stream
	reconnectDelay    = 2 * time.Second        // how long a browser waits before it reconnects
	closingTimeout    = 100 * time.Millisecond // for a write that is blocked when the agent stops
	eventsPerWrite    = 64
	maxStreams        = 1024 // limit on open streams; one OS user may have half: four for each of 128 workers

	// maxAnswerBody fits a handler's output of api.MaxOutput bytes, which JSON escaping makes up
	// to six times as long.
	maxAnswerBody = 7 * api.MaxOutput
)

// Answers routes the results of event handlers back to the sender of a user-defined event. An event
// handler is a client that subscribes to an event name and reports a result for each such event. An
// answer is one member's result for one event.
type Answers interface {
	// Ask sends an event, and calls onAnswers from one goroutine until each addressed member has
	// a result. If Ask fails before the first such call, the event was not sent.
	Ask(ctx context.Context, r api.SendRequest, wait time.Duration, onAnswers func(...api.Answer) error) error
	// Handle subscribes the handler with the given id to events called name, until remove is
	// called. This member answers such an event only after the handler has reported its result.
	Handle(name, id string) (remove func())
	// Answer records the result of a handler.
	Answer(r api.AnswerRequest)
}

// eventsAPI serves /v1/events: the event stream, sending user events, and their handlers'
// results.
type eventsAPI struct {
	feed    Feed
	host    HostAdmin
	answers Answers
	streams *access.Pool
	log     hclog.Logger
}

// subscribe streams events until the client disconnects or the agent stops: as
// server-sent events, or as one JSON value per line if the client accepts x-ndjson.
func (a eventsAPI) subscribe(r *request) (any, error) {
	since := a.startPosition(r)
	if r.query.err != nil {
		return nil, r.query.err
	}
	name, id, err := parseHandlerParams(r)
	if err != nil {
		return nil, err
	}
	release, err := a.acquireStreamSlot(r)
	if err != nil {
		return nil, err
	}
	defer release()
	if name != "" {
		defer a.answers.Handle(name, id)()
	}

	st := newStream(r, typeNDJSON)
	if !r.prefers([]string{typeNDJSON, "application/jsonl", "application/x-jsonlines"}, typeSSE) {
		st.contentType = typeSSE
		fmt.Fprintf(&st.buf, ": follows %s\n\n", r.URL.Path)
		if !r.query.Has("since") && r.Header.Get("Last-Event-ID") == "" {
			// Send an id now, so that a client that reconnects before the first event resumes from
			// this position.
			fmt.Fprintf(&st.buf, "id: %s\n", since)
		}
		fmt.Fprintf(&st.buf, "retry: %d\n\n", reconnectDelay.Milliseconds())
	}
	st.start()
	if r.Method == http.MethodHead {
		return nil, nil
	}
	ctx, stop := httpserver.CancelOnClose(r.Context())
	defer stop()
	flush := st.flush
	if mayPauseReading(r, name != "") {
		flush = func() error { return flushWithoutTimeout(ctx, st) }
	}
	if err := a.streamEvents(ctx, st, flush, since); !errors.Is(err, context.Canceled) {
		a.log.Debug("failed to stream events to a client; closing its stream", "err", err)
	}
	return nil, nil
}

// mayPauseReading reports whether a stream is exempt from the write timeout. Lock events soon fill
// the socket of a client that is busy with an event, and closing a handler's stream would discard
// its answer. Over TCP the timeout is also how a failed host is noticed.
func mayPauseReading(r *request, isHandler bool) bool {
	if r.conn().IsUnixSocket() {
		return true
	}
	remote, _ := netip.ParseAddrPort(r.RemoteAddr)
	return isHandler && remote.Addr().IsLoopback()
}

// flushWithoutTimeout is like st.flush, but waits for the client until ctx is done.
func flushWithoutTimeout(ctx context.Context, st *stream) error {
	rc := http.NewResponseController(st.r.w)
	if err := rc.SetWriteDeadline(time.Time{}); err != nil {
		return fmt.Errorf("clear deadline of event stream: %w", err)
	}
	conn := st.r.conn()
	stop := context.AfterFunc(ctx, func() { _ = conn.SetWriteDeadline(time.Now().Add(closingTimeout)) })
	defer stop()
	if _, err := st.buf.WriteTo(st.r.w); err != nil {
		return fmt.Errorf("write event stream: %w", err)
	}
	if err := rc.Flush(); err != nil {
		return fmt.Errorf("write event stream: %w", err)
	}
	return nil
}

// streamEvents writes the events after since until ctx is done or a write fails.
func (a eventsAPI) streamEvents(ctx context.Context, st *stream, flush func() error, since api.EventID) error {
	for {
		// Flush without events too: the client waits for the header.
		if err := flush(); err != nil {
			return err
		}
		wait, cancel := context.WithTimeout(ctx, keepAliveInterval)
		events, err := a.feed.Events(wait, since)
		cancel()
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(err, context.DeadlineExceeded):
			if st.contentType == typeSSE {
				st.buf.WriteString(": still here\n\n")
			}
			continue
		case err != nil:
			return err
		}
		for i, e := range events {
			since = e.ID()
			if st.contentType == typeSSE {
				fmt.Fprintf(&st.buf, "id: %s\nevent: %s\ndata: %s\n", since, text.CollapseSpace(string(e.Type)), encodeJSON(e))
			} else {
				st.buf.Write(encodeJSON(e))
			}
			if (i+1)%eventsPerWrite == 0 {
				if err := flush(); err != nil {
					return err
				}
			}
		}
	}
}

// acquireStreamSlot takes one of the maxStreams slots, or returns an error if the calling user
// cannot have another. A connection with a slot is exempt from the connection limit.
func (a eventsAPI) acquireStreamSlot(r *request) (release func(), err error) {
	user := access.CallerOf(r.Context()).User()
	if !a.streams.TryAcquire(user) {
		httpserver.ServerOf(r.Context()).RecordLimit(access.Streams)
		return nil, api.KindTooManyStreams.Problem(fmt.Sprintf("%d event streams are open already", a.streams.InUse()),
			"close one, or read /v1/members with index and wait")
	}
	endExemption := r.conn().ExemptFromLimit()
	return func() {
		endExemption()
		a.streams.Release(user)
	}, nil
}

// startPosition returns the event after which a stream begins. A browser that reconnects sends
// Last-Event-ID, which is newer than ?since in its URL and therefore wins. Without
// either the stream begins with the next event.
func (a eventsAPI) startPosition(r *request) api.EventID {
	text := r.query.single("since")
	fix := "use since=42, or the id of an event"
	id := r.Header.Get("Last-Event-ID")
	if id != "" {
		text = id
		fix = "send the id of an event as Last-Event-ID"
	} else if !r.query.Has("since") {
		return a.feed.Last()
	}
	since, err := api.ParseEventID(text)
	if err != nil {
		r.query.fail(fix, "%v", err)
	}
	if id != "" && since.Instance == "" {
		// Instance identifies one run of the agent, and every id that this stream sends has one. So
		// this id came from elsewhere. An unknown Instance makes the feed send api.EventReset,
		// which tells the client that it may have missed events.
		since.Instance = "unknown"
	}
	return since
}

// parseHandlerParams returns ?handle and ?handler: the name of the event that the client
// handles, and the handler's id. Both are empty for a client that only reads the stream.
func parseHandlerParams(r *request) (name, id string, err error) {
	q := r.query
	if !q.Has("handle") && !q.Has("handler") {
		return "", "", nil
	}
	name = q.single("handle")
	id = q.single("handler")
	if q.err != nil || name == "" || id == "" {
		return "", "", badRequest("use handle=NAME&handler=ID, with a random ID", "a handler needs exactly one event name and one id")
	}
	return name, id, httpserver.RequireLevel(r.Context(), access.Use, "handle events")
}

// send broadcasts a user event without waiting for its handlers.
func (a eventsAPI) send(r *request) (any, error) {
	var req api.SendRequest
	if err := r.decodeBody(&req); err != nil {
		return nil, err
	}
	if req.Name == "" {
		return nil, badRequest(`send {"name":"deploy","payload":"v2"}`, "the event has no name")
	}
	return a.host.Send(r.Context(), req)
}

// sendAndWait broadcasts a user event and streams each member's answer to the client.
func (a eventsAPI) sendAndWait(r *request) (any, error) {
	var req api.WaitRequest
	if err := r.decodeBody(&req); err != nil {
		return nil, err
	}
	if req.Name == "" || req.WaitMS <= 0 || req.WaitMS > api.MaxEventWait.Milliseconds() {
		return nil, badRequest(`send {"name":"deploy","payload":"v2","wait_ms":30000}`, "the event needs a name, and a wait of 1 ms to 24 hours")
	}
	release, err := a.acquireStreamSlot(r)
	if err != nil {
		return nil, err
	}
	defer release()
	ctx, stop := httpserver.CancelOnClose(r.Context())
	defer stop()
	st := newStream(r, typeNDJSON)
	err = a.answers.Ask(ctx, req.SendRequest, time.Duration(req.WaitMS)*time.Millisecond, func(answers ...api.Answer) error {
		st.start()
		for _, answer := range answers {
			if err := st.send(answer); err != nil {
				return err
			}
		}
		return nil
	})
	if st.started {
		return nil, nil
	}
	return nil, err
}

// recordAnswer records the result that an event handler reports.
func (a eventsAPI) recordAnswer(r *request) (any, error) {
	var req api.AnswerRequest
	if err := r.decodeBody(&req); err != nil {
		return nil, err
	}
	validExitCode := req.ExitCode == nil || (*req.ExitCode >= 0 && *req.ExitCode <= 255)
	if req.ID == "" || req.Handler == "" || !validExitCode {
		return nil, badRequest(`send {"id":"ID","handler":"HANDLER","exit_code":0}`,
			"an answer needs an event id and a handler id, and its exit code must be from 0 to 255")
	}
	a.answers.Answer(req)
	return emptyResponse, nil
}
