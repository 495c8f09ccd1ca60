package consul

import (
	"cmp"
	"io"
	"net/http"
	"slices"
	"strings"
)

// agentServices serves /v1/agent/services: the services of this host by id.
func (h *handler) agentServices(q query) readOp {
	return nonBlockingRead(func() any { return h.servicesByID(h.selfNode(), q) })
}

// agentService serves /v1/agent/service/{id}.
func (h *handler) agentService(w http.ResponseWriter, _ *http.Request, q query) error {
	s, ok := h.servicesByID(h.selfNode(), q)[q.name]
	if !ok {
		return unknownService(q.name)
	}
	writeJSON(w, http.StatusOK, encodeJSON(s), h.indexOffset)
	return nil
}

// agentChecks serves /v1/agent/checks: the checks of this host and its services by id.
func (h *handler) agentChecks(q query) readOp {
	return nonBlockingRead(func() any {
		me := h.selfNode()
		all := me.maintenanceChecks()
		for _, i := range h.source.InstancesOn(me) {
			all = append(all, h.localChecks(i)...)
			if _, ok := h.writes.findSummaryCheck(i.summaryCheck().CheckID); ok && i.Health != "" {
				all = append(all, i.summaryCheck())
			}
		}
		out := map[string]check{}
		for _, c := range q.filterChecks(all) {
			out[c.CheckID] = c
		}
		return out
	})
}

// localChecks returns the checks of an instance on this host. It lists each check with its own
// result. Instance.checks, in contrast, returns one summary check with the worst result, because
// only that result is gossiped to other hosts.
func (h *handler) localChecks(i Instance) []check {
	s, _ := h.writes.Registry.Service(i.ID)
	statuses := h.writes.Registry.CheckStatuses(i.ID)
	// Fall back to the summary if the registry has no result for each check: the instance has no
	// checks, stands for an election candidate, or is being changed right now.
	if len(statuses) == 0 || len(statuses) != len(s.Checks) {
		return i.checks()
	}
	out := i.maintenanceChecks()
	for n, id := range checkIDs(s) {
		c := i.summaryCheck()
		spec := s.Checks[n]
		status := statuses[n]
		c.CheckID = id
		c.Name = cmp.Or(spec.Name, c.Name)
		c.Notes = spec.Notes
		c.Type = status.Kind
		c.Status = status.Health
		c.Output = status.Output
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

// statusesBySeverity are the values of AggregatedStatus, from best to worst.
var statusesBySeverity = []string{passing, warning, critical, maintenance}

func worseStatus(a, b string) string {
	return statusesBySeverity[max(slices.Index(statusesBySeverity, a), slices.Index(statusesBySeverity, b))]
}

// agentHealth returns the handler of /v1/agent/health/service/id/{id} if byID is true, and
// otherwise of /v1/agent/health/service/name/{service}. The status code, which load balancers
// read, reflects the worst check of the matching instances on this host.
func (h *handler) agentHealth(byID bool) serveFunc {
	return func(w http.ResponseWriter, r *http.Request, q query) error {
		all := []localHealth{}
		worst := passing
		for _, i := range h.source.InstancesOn(h.selfNode()) {
			name := i.Service
			if byID {
				name = i.ID
			}
			if name != q.name {
				continue
			}
			health := localHealth{passing, new(i.service()), q.filterChecks(append(h.localChecks(i), i.Node.maintenanceChecks()...))}
			for _, c := range health.Checks {
				if c.Type == maintenance {
					c.Status = maintenance
				}
				health.AggregatedStatus = worseStatus(health.AggregatedStatus, c.Status)
			}
			all = append(all, health)
			worst = worseStatus(worst, health.AggregatedStatus)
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
		format := q.values.Get("format")
		acceptsText := format == "" && strings.HasPrefix(r.Header.Get("Accept"), "text/plain")
		switch {
		case format == "text" || acceptsText:
			w.Header().Set("Content-Type", "text/plain; charset=utf-8")
			w.WriteHeader(status)
			_, _ = io.WriteString(w, worst) // the client may be gone
		case byID:
			health := localHealth{AggregatedStatus: critical} // for an unknown id
			if len(all) > 0 {
				health = all[0]
			}
			writeJSON(w, status, encodeJSON(health), h.indexOffset)
		default:
			writeJSON(w, status, encodeJSON(all), h.indexOffset)
		}
		return nil
	}
}
