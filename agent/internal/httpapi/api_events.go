package httpapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/access"
	"github.com/peerhq/peer/agent/internal/httpserver"
)

const (
	keepAliveInterval = 15 * time.Second // between two writes when there are no events
	reconnectDelay    = 2 * time.Second  // how long a browser waits before it reconnects
	eventsPerWrite    = 64               // events in one write
	maxStreams        = 128              // one user may have half of them

	// maxAnswerBody has room for api.MaxOutput, of which JSON makes up to six times as much.
	maxAnswerBody = 7 * api.MaxOutput
)

// Answers connects the senders of events with their handlers.
type Answers interface {
	// Ask sends an event, and calls tell from one goroutine until each addressed member has a
	// result. If it fails before the first call, nothing was sent.
	Ask(ctx context.Context, r api.SendRequest, wait time.Duration, tell func(...api.Answer) error) error
	// Handle makes the events called name wait for the handler id, until remove is called.
	Handle(name, id string) (remove func())
	// Answer takes the result of a handler.
	Answer(r api.AnswerRequest)
}

// eventsAPI streams and sends events, and carries the answers of their handlers.
type eventsAPI struct {
	feed    Feed
	host    Host
	answers Answers
	streams *access.Pool
	log     hclog.Logger
}

// follow streams events until the client disconnects or the agent stops: as
// server-sent events, or as one JSON value per line if the client accepts x-ndjson.
func (a eventsAPI) follow(r *request) (any, error) {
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
			fmt.Fprintf(&st.buf, "id: %s\n", since) // for a client that reconnects before the first event
		}
		fmt.Fprintf(&st.buf, "retry: %d\n\n", reconnectDelay.Milliseconds())
	}
	st.start()
	if r.Method == http.MethodHead {
		return nil, nil
	}
	ctx, stop := httpserver.UntilStop(r.Context())
	defer stop()
	if err := a.streamEvents(ctx, st, since); !errors.Is(err, context.Canceled) {
		a.log.Debug("event stream broke", "err", err)
	}
	return nil, nil
}

// streamEvents writes the events after since until ctx is done or a write fails.
func (a eventsAPI) streamEvents(ctx context.Context, st *stream, since api.EventID) error {
	for {
		// Flush without events too: the client waits for the header.
		if err := st.flush(); err != nil {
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
				fmt.Fprintf(&st.buf, "id: %s\nevent: %s\ndata: %s\n", since, oneLine(string(e.Type)), encodeJSON(e))
			} else {
				st.buf.Write(encodeJSON(e))
			}
			if (i+1)%eventsPerWrite == 0 {
				if err := st.flush(); err != nil {
					return err
				}
			}
		}
	}
}

// acquireStreamSlot takes one of the places for streams.
func (a eventsAPI) acquireStreamSlot(r *request) (release func(), err error) {
	user := access.CallerOf(r.Context()).User()
	if !a.streams.Take(user) {
		return nil, api.KindTooManyStreams.Problem(fmt.Sprintf("%d event streams are open already", a.streams.Taken()),
			"close one, or read /v1/members with index and wait")
	}
	return func() { a.streams.Give(user) }, nil
}

// startPosition returns the event after which a stream begins. A browser that reconnects sends
// Last-Event-ID, which is newer than ?since in its URL and therefore wins. Without
// either the stream begins with the next event.
func (a eventsAPI) startPosition(r *request) api.EventID {
	text := r.query.single("since")
	fix := "write since=42, or the id of an event"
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
		since.Instance = "unknown" // every id of this stream has an instance: answer with a reset
	}
	return since
}

// parseHandlerParams returns the event that the client of a stream handles and the handler's id, or
// nothing if it only reads.
func parseHandlerParams(r *request) (name, id string, err error) {
	q := r.query
	if !q.Has("handle") && !q.Has("handler") {
		return "", "", nil
	}
	if name, id = q.single("handle"), q.single("handler"); q.err != nil || name == "" || id == "" {
		return "", "", badRequest("write handle=NAME&handler=ID, with a random ID", "a handler needs one name of an event and one id")
	}
	return name, id, httpserver.Require(r.Context(), access.Use, "handle events")
}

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

// sendAndWait sends an event and streams its answers.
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
	defer r.conn().Exempt()()
	ctx, stop := httpserver.UntilStop(r.Context())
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

func (a eventsAPI) answer(r *request) (any, error) {
	var req api.AnswerRequest
	if err := r.decodeBody(&req); err != nil {
		return nil, err
	}
	if req.ID == "" || req.Handler == "" || req.ExitCode != nil && (*req.ExitCode < 0 || *req.ExitCode > 255) {
		return nil, badRequest(`send {"id":"ID","handler":"HANDLER","exit_code":0}`, "an answer needs the ids of the event and of the handler, and its exit code is 0 to 255")
	}
	a.answers.Answer(req)
	return emptyResponse, nil
}
