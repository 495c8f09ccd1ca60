package outlier

import (
	"fmt"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/catalog"
	"github.com/peerhq/peer/cluster"
)

// maxOutcomes is how many requests to an instance one report may have: it covers a second.
const maxOutcomes = 10_000_000

// Outcomes records the results of requests to the service called name, by a program on this
// host that picks instances itself.
func (d *Detector) Outcomes(name string, o api.Outcomes) error {
	s := d.cfg.State().Find(name)
	if s == nil || name == "" {
		return api.KindNoService.Problem(fmt.Sprintf("no host runs a service %.80q", name), "see /v1/services for those that are known here")
	}
	for _, i := range o.Instances {
		if i.Requests < 0 || i.Requests > maxOutcomes || i.Failed < 0 || i.Failed > i.Requests {
			return api.KindBadRequest.Problem(fmt.Sprintf("%.80q: requests %d, failed %d", i.Node, i.Requests, i.Failed),
				fmt.Sprintf("want requests from 0 to %d, and failed as many of these as failed", maxOutcomes))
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

// canEject reports whether the instance of s with that key on a member may be ejected: at most
// a tenth of all are, the first by name, or one, and never the last in rotation.
func canEject(s *catalog.Service, on cluster.Instance, key string) bool {
	if s == nil {
		return false
	}
	all, eligible, ejected, ejectedAhead := 0, 0, 0, 0 // first: that fail and come before it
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
			if ejected++; !seenSelf {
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
