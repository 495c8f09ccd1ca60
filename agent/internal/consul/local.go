package consul

import (
	"cmp"
	"io"
	"net/http"
	"slices"
	"strings"
)

// agentServices serves /v1/agent/services: the services of this host by id.
func (h *handler) agentServices(q query) reading {
	return unblocking(func() any { return h.servicesByID(h.me(), q) })
}

// agentService serves /v1/agent/service/{id}.
func (h *handler) agentService(w http.ResponseWriter, _ *http.Request, q query) error {
	s, ok := h.servicesByID(h.me(), q)[q.name]
	if !ok {
		return unknownService(q.name)
	}
	send(w, http.StatusOK, encode(s), h.epoch)
	return nil
}

// agentChecks serves /v1/agent/checks: the checks of this host and its services by id.
func (h *handler) agentChecks(q query) reading {
	return unblocking(func() any {
		me := h.me()
		all := me.maintenance()
		for _, i := range h.source.On(me) {
			all = append(all, h.localChecks(i)...)
			if _, ok := h.host.summarized(i.check().CheckID); ok && i.Health != "" {
				all = append(all, i.check())
			}
		}
		out := map[string]check{}
		for _, c := range q.checks(all) {
			out[c.CheckID] = c
		}
		return out
	})
}

// localChecks is Instance.checks for an instance of this host, which knows each single check.
func (h *handler) localChecks(i Instance) []check {
	s, _ := h.host.Registry.Service(i.ID)
	statuses := h.host.Registry.Checks().All(i.ID)
	if len(statuses) == 0 || len(statuses) != len(s.Checks) { // unchecked, of an election, or changing just now
		return i.checks()
	}
	out := i.maintenance()
	for n, id := range checkIDs(s) {
		c := i.check()
		k := s.Checks[n]
		st := statuses[n]
		c.CheckID, c.Name, c.Notes = id, cmp.Or(k.Name, c.Name), k.Notes
		c.Type = st.Kind
		c.Status = st.Health
		c.Output = st.Output
		out = append(out, c)
	}
	return out
}

// localHealth is one instance in an answer of /v1/agent/health/service.
type localHealth struct {
	AggregatedStatus string
	Service          *service
	Checks           []check
}

// aggregated are the values of AggregatedStatus, from best to worst.
var aggregated = []string{passing, warning, critical, maintenance}

func worse(a, b string) string {
	return aggregated[max(slices.Index(aggregated, a), slices.Index(aggregated, b))]
}

// agentHealth returns the handler of /v1/agent/health/service/id/{id}, or of name/{service}.
// Load balancers read its status code: that of the worst check of the instances on this host.
func (h *handler) agentHealth(byID bool) serveFunc {
	return func(w http.ResponseWriter, r *http.Request, q query) error {
		all := []localHealth{}
		worst := passing
		for _, i := range h.source.On(h.me()) {
			if byID && i.ID != q.name || !byID && i.Service != q.name {
				continue
			}
			x := localHealth{passing, new(i.service()), q.checks(append(h.localChecks(i), i.Node.maintenance()...))}
			for _, c := range x.Checks {
				if c.Type == maintenance {
					c.Status = maintenance
				}
				x.AggregatedStatus = worse(x.AggregatedStatus, c.Status)
			}
			all, worst = append(all, x), worse(worst, x.AggregatedStatus)
		}
		status := http.StatusServiceUnavailable
		switch {
		case len(all) == 0:
			status = http.StatusNotFound
			worst = "no such service on this host"
		case worst == passing:
			status = http.StatusOK
		case worst == warning:
			status = http.StatusTooManyRequests
		}
		switch format := q.values.Get("format"); {
		case format == "text" || format == "" && strings.HasPrefix(r.Header.Get("Accept"), "text/plain"):
			w.Header().Set("Content-Type", "text/plain; charset=utf-8")
			w.WriteHeader(status)
			_, _ = io.WriteString(w, worst) // the client may be gone
		case byID:
			send(w, status, encode(append(all, localHealth{AggregatedStatus: critical})[0]), h.epoch)
		default:
			send(w, status, encode(all), h.epoch)
		}
		return nil
	}
}
