package consul

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/httpserver"
)

// waitWithoutSlot bounds the wait of a read when too many wait already. It is then
// answered like one that timed out: a refusal could make a client drop its list.
const waitWithoutSlot = time.Second

// waitForeignIndex bounds the wait of a read whose index is above the current one, and so comes from
// another agent. Its client may hold another answer, so it must get this one soon; but not at
// once, or a client that asks several agents in turn would never wait. Each such round has a
// step to a lower index.
const waitForeignIndex = time.Second

// Waiting limits how many reads wait for a change. It takes a slot for r, which done
// releases, or returns false if none is free.
type Waiting func(r *http.Request) (done func(), ok bool)

// handler answers from a source.
type handler struct {
	routes          []route
	source          Source
	host            Host
	acquireWaitSlot Waiting
	indexOffset     uint64 // added to every index, so that indexes rise after a restart
	indexer         indexer

	mu    sync.Mutex
	reads map[string]*sharedRead
}

// readOp says how to get the answer to a request.
type readOp struct {
	read func() result
	// waitChanged blocks until the source's index is no longer index, or returns the error of
	// ctx. Nil: clients cannot wait for a change.
	waitChanged func(ctx context.Context, index uint64) error
}

// result is a document read from the source.
type result struct {
	doc         any    // in a stable order
	sourceIndex uint64 // the source's index when doc was read
	// inputs stands for the data that doc was selected from. The index also rises when only basis
	// changes, as Consul's does: gateways wait for one answer to learn when to read others.
	inputs any
	// sortedByRTT, if not nil, returns doc sorted by round-trip time. That order changes all
	// the time, so it must not count as a change of doc.
	sortedByRTT func() any
}

// readHandler returns the handler of a route whose answer f reads.
func (h *handler) readHandler(f func(query) readOp) serveFunc {
	return func(w http.ResponseWriter, r *http.Request, q query) error { return h.serveRead(w, r, q, f(q)) }
}

func (h *handler) serveRead(w http.ResponseWriter, r *http.Request, q query, op readOp) error {
	if err := h.source.Ready(); err != nil && op.waitChanged != nil {
		// Answer like a Consul without a leader: clients keep their old list and retry.
		w.Header().Set("X-Consul-Knownleader", "false")
		return statusError(http.StatusServiceUnavailable, "No cluster leader: %v", err)
	}
	shared := h.acquireRead(q.cacheKey(r.URL.Path), op)
	defer h.releaseRead(shared)
	resp, _ := h.currentResponse(shared)
	// A lower index belongs to an older answer, or to an earlier start of the agent: do not wait.
	if q.index >= resp.index && op.waitChanged != nil {
		wait := q.waitTime()
		if q.index > resp.index {
			wait = min(wait, waitForeignIndex)
		}
		if done, ok := h.acquireWaitSlot(r); ok {
			defer done()
		} else {
			wait = min(wait, waitWithoutSlot)
		}
		ctx, cancel := context.WithTimeout(r.Context(), wait)
		defer cancel()
		resp = h.waitForChange(ctx, shared, resp.index)
	}
	if q.near != "" {
		if a := op.read(); a.sortedByRTT != nil {
			resp.body = encodeJSON(a.sortedByRTT())
		}
	}
	writeJSON(w, http.StatusOK, resp.body, resp.index)
	return nil
}

func writeJSON(w http.ResponseWriter, status int, body []byte, index uint64) {
	// The error is that of a test's recorder, which has no deadlines.
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(httpserver.WriteTimeout))
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	w.Header().Set("X-Consul-Index", strconv.FormatUint(index, 10))
	w.Header().Set("X-Consul-Knownleader", "true")
	w.Header().Set("X-Consul-Lastcontact", "0")
	w.Header().Set("X-Consul-Effective-Consistency", "stale")
	w.WriteHeader(status)
	_, _ = w.Write(body) // the client may be gone
}

// statusError returns an error that is sent with that status.
func statusError(status int, format string, a ...any) error {
	return &api.Problem{Status: status, Detail: fmt.Sprintf(format, a...)}
}

// writeError answers with an error in Consul's form, a line of text.
func writeError(w http.ResponseWriter, err error) {
	status, text := http.StatusInternalServerError, err.Error()
	if p, ok := errors.AsType[*api.Problem](err); ok {
		status, text = p.Status, strings.TrimSuffix(p.Detail+"; "+p.Fix, "; ")
		switch p.Kind() {
		case api.KindUnauthorized: // Consul's clients take 401 for "ACLs are disabled"
			w.Header().Del("WWW-Authenticate")
			status = http.StatusForbidden
			text = "Permission denied: " + p.Detail + "; give the client the token in the agent's http.token_file (X-Consul-Token)"
		case api.KindBadRequest: // its fix is about the agent's own API
			text = p.Detail
		}
	}
	http.Error(w, strings.ReplaceAll(text, "\n", "; "), status)
}

func encodeJSON(doc any) []byte {
	b, err := json.Marshal(doc)
	if err != nil {
		panic(fmt.Errorf("encode answer: %w", err)) // these shapes always encode
	}
	return append(b, '\n')
}
