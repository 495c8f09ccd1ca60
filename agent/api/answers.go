package api

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"io"
	"iter"
	"net/http"
	"net/url"
	"time"
	"unicode/utf8"
)

const (
	// MaxOutput is the maximum size of the output in one member's answer, in bytes.
	MaxOutput = 64 << 10
	// MaxEventWait is the longest wait for answers.
	MaxEventWait = 24 * time.Hour
)

// WaitRequest is the body of POST /v1/events/wait: an event whose answers are awaited.
type WaitRequest struct {
	SendRequest
	WaitMS int64 `json:"wait_ms"` // the longest wait, up to 24 hours
}

// AnswerStatus says whether a member has answered, or why not.
type AnswerStatus string

// The statuses of an Answer.
const (
	AnswerWaiting     AnswerStatus = "waiting"       // another Answer of this member follows
	AnswerExited      AnswerStatus = "exited"        // its handlers have ended; see ExitCode
	AnswerNoHandler   AnswerStatus = "no_handler"    // the member has no handler, or a handler has stopped without a result
	AnswerUnreachable AnswerStatus = "unreachable"   // it has failed, left or restarted
	AnswerTimedOut    AnswerStatus = "timed_out"     // its handlers may still run
	AnswerUnsupported AnswerStatus = "cannot_answer" // it gets the event, but sends no answer; see Detail
)

// Answer is one line of POST /v1/events/wait. Each addressed member appears twice:
// first with the status waiting, and later with its result.
type Answer struct {
	ID        string       `json:"id"` // the id of the event
	Node      string       `json:"node"`
	Instance  string       `json:"instance"`
	Status    AnswerStatus `json:"status"`
	ExitCode  *int         `json:"exit_code,omitempty"` // the highest exit code of the member's handlers; only with the status exited
	Output    string       `json:"output,omitempty"`    // the combined output of the handlers; it may contain control characters
	Truncated bool         `json:"truncated,omitempty"` // the output was cut at 64 KiB
	Detail    string       `json:"detail,omitempty"`    // a human-readable explanation of the status
	ElapsedMS int64        `json:"elapsed_ms"`          // the time since the event was sent
}

// OK reports whether all handlers of the member have ended with the exit code 0.
func (a Answer) OK() bool { return a.ExitCode != nil && *a.ExitCode == 0 }

// AnswerRequest is the body of POST /v1/events/answer: the result of one handler.
type AnswerRequest struct {
	ID       string `json:"id"`                  // the id of the user event
	Handler  string `json:"handler"`             // the handler id that was sent in the request for the event stream
	ExitCode *int   `json:"exit_code,omitempty"` // 0 to 255; none if the handler skips the event
	Output   string `json:"output,omitempty"`    // the handler's output; the sender receives the first 64 KiB
}

// SendAndWait sends an event as Send does, and yields two Answers for each addressed member.
// First it yields one with the status AnswerWaiting for every member, and then each member's
// result as it arrives. The sequence ends with the last result, or when wait has passed. If no
// member has r.Tags, nothing is sent and the error is a *Problem of kind KindNoMatch. The
// handlers keep running if the caller stops ranging.
func (c *Client) SendAndWait(ctx context.Context, r SendRequest, wait time.Duration) iter.Seq2[Answer, error] {
	return func(yield func(Answer, error) bool) {
		waitMS := (wait + time.Millisecond - 1).Milliseconds() // rounded up
		body, _ := json.Marshal(WaitRequest{r, waitMS})        // cannot fail: strings and a number
		rctx, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		if c.timeout > 0 {
			defer time.AfterFunc(c.timeout+max(wait, 0), func() { cancel(errTimeout) }).Stop()
		}
		resp, err := c.openStream(rctx, http.MethodPost, "/v1/events/wait", nil, body, "application/x-ndjson")
		if err != nil {
			yield(Answer{}, c.explain(ctx, rctx, err))
			return
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			raw, _ := io.ReadAll(io.LimitReader(resp.Body, maxEventLine))
			yield(Answer{}, c.refused(resp, raw))
			return
		}
		lines := json.NewDecoder(resp.Body)
		for waiting := 0; ; {
			var a Answer
			if err := lines.Decode(&a); err != nil {
				yield(Answer{}, c.explain(ctx, rctx, err))
				return
			}
			if a.Status == AnswerWaiting {
				waiting++
			} else {
				waiting--
			}
			if !yield(a, nil) || waiting <= 0 {
				return
			}
		}
	}
}

// Handler is a program on the agent's host that handles the events of one name. Senders
// that use SendAndWait wait for its result.
type Handler struct {
	client   *Client
	name, id string
}

// Handler returns a handler of the events called name. It does not connect.
func (c *Client) Handler(name string) *Handler { return &Handler{c, name, rand.Text()} }

// Follow yields all events, like Client.Follow. While it is connected, the senders of h's
// events wait for a call of Answer. If the agent does not support handlers, or does not allow
// this user to be one, Follow still yields the events, but senders do not wait for h.
func (h *Handler) Follow(ctx context.Context, since EventID) iter.Seq2[Event, error] {
	return reconnect(ctx, since, func(ctx context.Context, since EventID) iter.Seq2[Event, error] {
		return func(yield func(Event, error) bool) {
			for e, err := range h.client.events(ctx, url.Values{"since": {since.String()}, "handle": {h.name}, "handler": {h.id}}) {
				p, ok := errors.AsType[*Problem](err)
				rejected := ok && (p.Kind() == KindBadRequest || p.Kind() == KindNotAllowed)
				if rejected {
					h.client.Events(ctx, since)(yield)
					return
				}
				if !yield(e, err) {
					return
				}
			}
		}
	})
}

// Answer reports the handler's result for the user event with the given id. Only an event
// whose WaitMS is not 0 expects one. exitCode is 0 to 255, or negative if the handler skips
// the event. Output is cut at MaxOutput, and bytes that are not UTF-8 are replaced. It is no
// error if the sender no longer waits.
func (h *Handler) Answer(ctx context.Context, id string, exitCode int, output []byte) error {
	// Exceed the limit slightly, so that the agent marks the output as truncated.
	r := AnswerRequest{ID: id, Handler: h.id, Output: string(output[:min(len(output), MaxOutput+utf8.UTFMax)])}
	if exitCode >= 0 {
		r.ExitCode = &exitCode
	}
	_, err := h.client.write(ctx, http.MethodPost, "/v1/events/answer", nil, r, 0)
	return err
}
