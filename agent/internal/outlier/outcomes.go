package outlier

import (
	"fmt"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/catalog"
	"github.com/peerhq/peer/cluster"
)

// maxOutcomes is the most requests to one instance that a report, which covers a second, may
// claim.
const maxOutcomes = 10_000_000

// ReportOutcomes records the results of requests to the service called name, by a program on this
// host that picks instances itself.
func (d *Detector) ReportOutcomes(name string, o api.Outcomes) error {
	s := d.cfg.State().Find(name)
	if s == nil || name == "" {
		return api.KindNoService.Problem(fmt.Sprintf("no host runs a service %.80q", name), "see /v1/services for those that are known here")
	}
	for _, i := range o.Instances {
		if i.Requests < 0 || i.Requests > maxOutcomes || i.Failed < 0 || i.Failed > i.Requests {
			return api.KindBadRequest.Problem(fmt.Sprintf("%.80q: requests %d, failed %d", i.Node, i.Requests, i.Failed),
				fmt.Sprintf("want requests from 0 to %d, and failed from 0 to requests", maxOutcomes))
		}
	}
	for _, i := range o.Instances {
		for _, e := range s.On(i.Node) {
			if i.ID == e.Service.Key() || i.ID == "" {
				d.count(e, Count{float64(i.Requests), float64(i.Failed)})
			}
		}
	}
	return nil
}

// RecordOutcome records the result of one request to e.
func (d *Detector) RecordOutcome(e *catalog.Endpoint, ok bool) {
	switch {
	case e.Service.Name == "": // a member itself
	case ok:
		d.count(e, Count{Requests: 1})
	default:
		d.count(e, Count{Requests: 1, Failed: 1})
	}
}

func (d *Detector) count(e *catalog.Endpoint, n Count) {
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

// canEject reports whether the instance of s with the given key on the member on may be
// ejected, or stay ejected. At most a tenth of the live instances may be, but at least one; if
// more are ejected, the first by name stay so. The last instance in rotation is never ejected.
func canEject(s *catalog.Service, on cluster.Instance, key string) bool {
	if s == nil {
		return false
	}
	var all, eligible, ejected int // eligible and ejected count only the other instances
	ejectedAhead := 0              // ejected instances that take precedence over this one
	seenSelf := false
	alreadyEjected := false
	for _, e := range s.Endpoints {
		switch {
		case !e.Member.Live():
			continue
		case e.Member.Instance == on && e.Service.Key() == key:
			seenSelf = true
			alreadyEjected = e.Service.Failing
		case e.Eligible():
			eligible++
		case e.Service.Failing:
			ejected++
			if !seenSelf {
				ejectedAhead++
			}
		}
		all++
	}
	if !alreadyEjected {
		ejectedAhead = ejected
	}
	return eligible > 0 && ejectedAhead < max(1, all/10)
}
