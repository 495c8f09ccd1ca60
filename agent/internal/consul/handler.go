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

// waitWithoutSlot limits the wait of a blocking query when the limit on concurrent blocking queries
// has been reached. The query then ends as if it had timed out, because an error could make a
// client drop its list.
const waitWithoutSlot = time.Second

// foreignIndexWait limits the wait of a blocking query whose ?index is above the current index.
// Each agent has its own indexes, so such a value was issued by another agent. The client may hold
// different data, so it must get a response soon. But an immediate response would make a client
// that queries several agents round robin spin: in every round it reaches an agent with a lower
// index.
const foreignIndexWait = time.Second

// WaitSlotFunc limits the number of concurrent blocking queries. It acquires a slot for r, and returns a
// function that releases the slot. ok is false if no slot is free.
type WaitSlotFunc func(r *http.Request) (done func(), ok bool)

// handler serves Consul's API. Reads use source, and writes go to writes.
type handler struct {
	routes          []route
	source          Source
	writes          WriteHandler
	acquireWaitSlot WaitSlotFunc
	indexOffset     uint64 // added to every index, so that indexes rise after a restart
	indexer         indexer
	refusalLog      httpserver.ClientLog

	mu    sync.Mutex
	reads map[string]*sharedRead // reads in progress, by query.cacheKey; guarded by mu
}

// A readOp describes how to serve one read request: how to get its result, and how to wait for a
// change of that result.
type readOp struct {
	read func() result
	// waitChanged blocks until the source's index differs from index and returns nil, or returns
	// ctx.Err(). It is nil if the route does not support blocking queries.
	waitChanged func(ctx context.Context, index uint64) error
}

// A result is the data that a readOp has read from the Source.
type result struct {
	doc         any    // the response body, in a stable order
	sourceIndex uint64 // the source's index when doc was read
	// inputs represents the unfiltered data that doc was selected from. As in Consul, the index
	// also increases when inputs changes and doc does not. Some clients, such as reverse proxies,
	// rely on this: they block on one query, and repeat their other queries when it returns.
	inputs any
	// sortedByRTT, if not nil, returns doc sorted by round-trip time, for ?near. That order
	// changes all the time, so it must not count as a change of doc.
	sortedByRTT func() any
}

// readHandler returns a handler that serves the readOp that f builds for each request.
func (h *handler) readHandler(f func(query) readOp) serveFunc {
	return func(w http.ResponseWriter, r *http.Request, q query) error { return h.serveRead(w, r, q, f(q)) }
}

// serveRead responds with the result of op. For a blocking query it first waits for a change.
func (h *handler) serveRead(w http.ResponseWriter, r *http.Request, q query, op readOp) error {
	if err := h.source.Ready(); err != nil && op.waitChanged != nil {
		// Answer like a Consul without a leader: clients keep their old list and retry.
		w.Header().Set("X-Consul-Knownleader", "false")
		return statusError(http.StatusServiceUnavailable, "No cluster leader: %v", err)
	}
	shared := h.acquireRead(q.cacheKey(r.URL.Path), op)
	defer h.releaseRead(shared)
	resp, _ := h.currentResponse(shared)
	// A lower ?index is from an older response or an earlier run of the agent: respond at once.
	if q.index >= resp.index && op.waitChanged != nil {
		wait := q.waitTime()
		if q.index > resp.index {
			wait = min(wait, foreignIndexWait)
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
		if res := op.read(); res.sortedByRTT != nil {
			resp.body = encodeJSON(res.sortedByRTT())
		}
	}
	writeJSON(w, http.StatusOK, resp.body, resp.index)
	return nil
}

// writeJSON sends body with the headers of a Consul response.
func writeJSON(w http.ResponseWriter, status int, body []byte, index uint64) {
	// This fails only for a test's recorder, which has no deadlines.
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

// statusError returns an error that writeError sends with the given HTTP status.
func statusError(status int, format string, a ...any) error {
	return &api.Problem{Status: status, Detail: fmt.Sprintf(format, a...)}
}

// writeError sends err in Consul's format, one line of plain text.
func writeError(w http.ResponseWriter, err error) {
	status, text := describeError(err)
	w.Header().Del("WWW-Authenticate") // the status is never 401
	http.Error(w, text, status)
}

// describeError returns the HTTP status and the line of text that a client gets for err.
func describeError(err error) (status int, text string) {
	status = http.StatusInternalServerError
	text = err.Error()
	if p, ok := errors.AsType[*api.Problem](err); ok {
		status = p.Status
		text = strings.TrimSuffix(p.Detail+"; "+p.Fix, "; ")
		switch p.Kind() {
		case api.KindUnauthorized: // Consul's clients take 401 for "ACLs are disabled"
			status = http.StatusForbidden
			text = "Permission denied: " + p.Detail + "; give the client the token in the agent's http.token_file (X-Consul-Token)"
		case api.KindBadRequest: // p.Fix refers to the agent's own API, so omit it
			text = p.Detail
		}
	}
	return status, strings.ReplaceAll(text, "\n", "; ")
}

func encodeJSON(doc any) []byte {
	b, err := json.Marshal(doc)
	if err != nil {
		panic(fmt.Errorf("encode answer: %w", err)) // the response types always encode
	}
	return append(b, '\n')
}
