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

// waitAhead bounds the wait of a read whose index is above the current one, and so comes from
// another agent. Its client may hold another answer, so it must get this one soon; but not at
// once, or a client that asks several agents in turn would never wait. Each such round has a
// step to a lower index.
const waitAhead = time.Second

// Waiting limits how many reads wait for a change. It takes a slot for r, which done
// releases, or returns false if none is free.
type Waiting func(r *http.Request) (done func(), ok bool)

// handler answers from a source.
type handler struct {
	routes  []route
	source  Source
	host    Host
	waiting Waiting
	epoch   uint64 // added to every index, so that indexes rise after a restart
	index   indexer

	mu     sync.Mutex
	topics map[string]*topic
}

// reading says how to get the answer to a request.
type reading struct {
	read func() answer
	// changed blocks until the source's index is no longer index, or returns the error of
	// ctx. Nil: clients cannot wait for a change.
	changed func(ctx context.Context, index uint64) error
}

// answer is a document read from the source.
type answer struct {
	doc    any    // in a stable order
	source uint64 // the source's index when doc was read
	// basis stands for the data that doc was selected from. The index also rises when only basis
	// changes, as Consul's does: gateways wait for one answer to learn when to read others.
	basis any
	// nearest, if not nil, returns doc sorted by round-trip time. That order changes all
	// the time, so it must not count as a change of doc.
	nearest func() any
}

// read returns the handler of a route whose answer f reads.
func (h *handler) read(f func(query) reading) serveFunc {
	return func(w http.ResponseWriter, r *http.Request, q query) error { return h.serveReading(w, r, q, f(q)) }
}

func (h *handler) serveReading(w http.ResponseWriter, r *http.Request, q query, rd reading) error {
	if err := h.source.Ready(); err != nil && rd.changed != nil {
		// Answer like a Consul without a leader: clients keep their old list and retry.
		w.Header().Set("X-Consul-Knownleader", "false")
		return refuse(http.StatusServiceUnavailable, "No cluster leader: %v", err)
	}
	t := h.join(q.key(r.URL.Path), rd)
	defer h.leave(t)
	m, _ := h.answer(t)
	// A lower index belongs to an older answer, or to an earlier start of the agent: do not wait.
	if q.index >= m.index && rd.changed != nil {
		wait := q.waitTime()
		if q.index > m.index {
			wait = min(wait, waitAhead)
		}
		if done, ok := h.waiting(r); ok {
			defer done()
		} else {
			wait = min(wait, waitWithoutSlot)
		}
		ctx, cancel := context.WithTimeout(r.Context(), wait)
		defer cancel()
		m = h.wait(ctx, t, m.index)
	}
	if q.near != "" {
		if a := rd.read(); a.nearest != nil {
			m.body = encode(a.nearest())
		}
	}
	send(w, http.StatusOK, m.body, m.index)
	return nil
}

func send(w http.ResponseWriter, status int, body []byte, index uint64) {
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

// refuse returns an error that is sent with that status.
func refuse(status int, format string, a ...any) error {
	return &api.Problem{Status: status, Detail: fmt.Sprintf(format, a...)}
}

// fail answers with an error in Consul's form, a line of text.
func fail(w http.ResponseWriter, err error) {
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

func encode(doc any) []byte {
	b, err := json.Marshal(doc)
	if err != nil {
		panic(fmt.Errorf("encode answer: %w", err)) // these shapes always encode
	}
	return append(b, '\n')
}
