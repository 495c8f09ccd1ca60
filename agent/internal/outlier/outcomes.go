package outlier

import (
	"fmt"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/catalog"
	"github.com/peerhq/peer/cluster"
)

// maxReportedRequests is the highest number of requests to one instance that a program may report
// at a time. A report covers one second.
const maxReportedRequests = 10_000_000

// ReportOutcomes records the results of requests to the service called name. They come from a
// program on this host that does its own load balancing.
func (d *Detector) ReportOutcomes(name string, o api.Outcomes) error {
	s := d.cfg.State().Find(name)
	if s == nil || name == "" {
		return api.KindNoService.Problem(fmt.Sprintf("no host runs a service %.80q", name), "see /v1/services for the known services")
	}
	for _, outcome := range o.Instances {
		if outcome.Requests < 0 || outcome.Requests > maxReportedRequests || outcome.Failed < 0 || outcome.Failed > outcome.Requests {
			return api.KindBadRequest.Problem(fmt.Sprintf("%.80q: requests %d, failed %d", outcome.Node, outcome.Requests, outcome.Failed),
				fmt.Sprintf("\"requests\" must be between 0 and %d, and \"failed\" between 0 and \"requests\"", maxReportedRequests))
		}
	}
	for _, outcome := range o.Instances {
		for _, e := range s.OnMember(outcome.Node) {
			if outcome.ID == e.Service.Key() || outcome.ID == "" {
				d.addCount(e, Count{float64(outcome.Requests), float64(outcome.Failed)})
			}
		}
	}
	return nil
}

// RecordOutcome records the result of one request to e.
func (d *Detector) RecordOutcome(e *catalog.Endpoint, ok bool) {
	switch {
	case e.Service.Name == "": // e is a member, not an instance, and members are never ejected
	case ok:
		d.addCount(e, Count{Requests: 1})
	default:
		d.addCount(e, Count{Requests: 1, Failed: 1})
	}
}

func (d *Detector) addCount(e *catalog.Endpoint, n Count) {
	d.countsMu.Lock()
	defer d.countsMu.Unlock()
	if d.counts == nil {
		d.counts = map[string]map[*catalog.Endpoint]Count{}
	}
	name := e.Service.Name
	if d.counts[name] == nil {
		d.counts[name] = map[*catalog.Endpoint]Count{}
	}
	n.add(d.counts[name][e])
	d.counts[name][e] = n
}

// takeCounts returns the results since it was last called.
func (d *Detector) takeCounts() (out map[string]map[*catalog.Endpoint]Count) {
	d.countsMu.Lock()
	defer d.countsMu.Unlock()
	out = d.counts
	d.counts = nil
	return out
}

// canEject reports whether an instance of s may be ejected (taken out of load balancing), or
// stay ejected. member and key identify the instance. The limit is a tenth of the live instances,
// but at least one. Agents decide independently, so they may exceed the limit together. Then only
// the instances that sort first by member name stay ejected. The last selectable instance is
// never ejected.
func canEject(s *catalog.Service, member cluster.Instance, key string) bool {
	if s == nil {
		return false
	}
	var live, eligible, ejected int // eligible and ejected count only the other instances
	ejectedAhead := 0               // ejected instances that take precedence over this one
	seenSelf := false
	alreadyEjected := false
	for _, e := range s.Endpoints {
		switch {
		case !e.Member.Live():
			continue
		case e.Member.Instance == member && e.Service.Key() == key:
			seenSelf = true
			alreadyEjected = e.Service.Failing
		case e.Eligible():
			eligible++
		case e.Service.Failing: // Failing means ejected
			ejected++
			if !seenSelf {
				ejectedAhead++
			}
		}
		live++
	}
	if !alreadyEjected {
		ejectedAhead = ejected
	}
	return eligible > 0 && ejectedAhead < max(1, live/10)
}
