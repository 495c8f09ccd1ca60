package outlier

import (
	"cmp"
	"fmt"
	"math"
	"slices"
)

// Count is how many requests there were, and how many of them failed.
type Count struct {
	Requests float64 `json:"n"`
	Failed   float64 `json:"e"`
}

func (c Count) errorRate() float64 {
	if c.Requests <= 0 {
		return 0
	}
	return c.Failed / c.Requests
}

func (c *Count) add(o Count) {
	c.Requests += o.Requests
	c.Failed += o.Failed
}

// valid reports whether c can be a count.
func (c Count) valid() bool {
	return c.Failed >= 0 && c.Failed <= c.Requests && c.Requests <= maxRequests
}

// Report is what the callers on one host met within a second.
type Report struct {
	Key    string `json:"key"`    // of the service on its host
	Here   Count  `json:"here"`   // at the instance
	Others Count  `json:"others"` // at all other instances of the service
}

// The rule compares with the other instances, wants many requests and most of the hosts
// (TestJudge). No host counts for more than the median one, so that none can hide a
// failure or make one up by what it says of millions of requests. An instance that fails
// half of its requests to 30 hosts is out after two to three seconds. None was taken out
// that was not at fault in 160 simulated hours, in which all failed 5 %, half or all of
// their requests, or up to a third of the callers' hosts were broken.
const (
	decayFactor      = 0.6  // of a count is left after a second, so that it is of the last two
	minFailures      = 10.0 // requests; more would never come, as each caller leaves it alone
	minErrorRate     = 0.10 // of them that fail
	minRateRatio     = 3.0  // times the share at the other instances
	hostErrorRate    = 0.05 // of the requests of one host that fail: it sees the failure
	minHosts         = 3    // that use the instance
	minFaultSeconds  = 2    // seconds in a row
	baseEjectSeconds = 10   // seconds; twice as long each time
	maxEjectSeconds  = 40
	maxHosts         = 4096
	maxRequests      = 1e12                           // of one host in a second
	minHostCap       = minFailures / minErrorRate / 2 // count of any host: where others have less, they tell little
)

// Judge decides about one instance. It has no clock: its owner calls Tick. The zero value is ready.
type Judge struct {
	hosts         map[string]*Report
	faultSeconds  int // seconds in a row in which it was at fault
	ejectedFor    int // seconds left
	lastEjection  int // seconds that it is out the next time
	sinceEjection int // seconds since it was out
	reason        string
}

// Hear takes in what callers on a host met. What makes no sense is refused.
func (j *Judge) Hear(host string, r Report) error {
	if !r.Here.valid() || !r.Others.valid() {
		return fmt.Errorf("%+v and %+v are no counts of requests", r.Here, r.Others)
	}
	if j.ejectedFor > 0 {
		return nil // of requests that were under way
	}
	h := j.hosts[host]
	if h == nil {
		if len(j.hosts) >= maxHosts {
			return nil
		}
		if j.hosts == nil {
			j.hosts = map[string]*Report{}
		}
		h = &Report{}
		j.hosts[host] = h
	}
	h.Here.add(r.Here)
	h.Others.add(r.Others)
	return nil
}

// Tick is called once a second. It returns why the instance is to be out of rotation, or
// "" while it is not. mayGo says whether the others can do without it.
func (j *Judge) Tick(mayEject bool) string {
	if j.ejectedFor > 0 {
		if j.ejectedFor--; j.ejectedFor == 0 || !mayEject {
			j.ejectedFor = 0
			j.sinceEjection = 0
			j.reason = ""
		}
		return j.reason
	}
	if j.sinceEjection++; j.sinceEjection > 10*maxEjectSeconds {
		j.lastEjection = 0
	}
	reason := j.ejectionReason()
	if reason == "" {
		j.faultSeconds = 0
	} else if j.faultSeconds++; j.faultSeconds >= minFaultSeconds && mayEject {
		j.lastEjection = min(max(2*j.lastEjection, baseEjectSeconds), maxEjectSeconds)
		j.reason = reason
		j.ejectedFor = j.lastEjection
		j.faultSeconds = 0
		j.hosts = nil
	}
	for host, h := range j.hosts {
		for _, c := range []*Count{&h.Here, &h.Others} {
			c.Requests *= decayFactor
			c.Failed *= decayFactor
		}
		if h.Here.Requests+h.Others.Requests < 0.1 {
			delete(j.hosts, host)
		}
	}
	return j.reason
}

// ejectionReason says what speaks against the instance now, or "".
func (j *Judge) ejectionReason() string {
	var here, others []Count
	failingHosts := 0
	for _, h := range j.hosts {
		if h.Here.Requests >= 1 {
			here = append(here, h.Here)
			if h.Here.errorRate() >= hostErrorRate {
				failingHosts++
			}
		}
		if h.Others.Requests >= 1 {
			others = append(others, h.Others)
		}
	}
	instance := cappedSum(here, minHostCap)
	baseline := cappedSum(others, 0)
	if instance.Failed < minFailures || len(here) < minHosts || 2*failingHosts <= len(here) ||
		instance.errorRate() < math.Max(minErrorRate, minRateRatio*baseline.errorRate()) || baseline.Requests == 0 {
		return ""
	}
	return fmt.Sprintf("fails its callers: %.0f %% of their requests, seen by %d of %d hosts", 100*instance.errorRate(), failingHosts, len(here))
}

// cappedSum adds up what hosts met. None weighs more than the median one, or than least requests.
func cappedSum(hosts []Count, minCap float64) (all Count) {
	if len(hosts) == 0 {
		return all
	}
	slices.SortFunc(hosts, func(a, b Count) int { return cmp.Compare(a.Requests, b.Requests) })
	limit := max(hosts[(len(hosts)-1)/2].Requests, minCap)
	for _, c := range hosts {
		scale := min(1, limit/c.Requests)
		all.add(Count{c.Requests * scale, c.Failed * scale})
	}
	return all
}
