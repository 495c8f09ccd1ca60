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

// valid reports whether the numbers in c are possible.
func (c Count) valid() bool {
	return c.Failed >= 0 && c.Failed <= c.Requests && c.Requests <= maxRequests
}

// Report holds the results that the callers on one host saw within a second.
type Report struct {
	Key    string `json:"key"`    // identifies the instance on its host
	Here   Count  `json:"here"`   // requests to this instance
	Others Count  `json:"others"` // requests to all other instances of the service
}

// An instance is ejected if it fails clearly more often than the other instances, in enough
// requests, as seen by most calling hosts (see TestJudge). No host weighs more than the median
// host, so none can hide or invent a failure by reporting millions of requests.
//
// An instance that fails half of its requests from 30 hosts is ejected after two to three
// seconds. No healthy instance was ejected in 160 simulated hours, in which all instances
// failed 5 %, half or all of their requests, or up to a third of the calling hosts were broken.
const (
	decayFactor      = 0.6  // applied to counts each second, so they cover about two seconds
	minFailures      = 10.0 // more would never be reached, because callers avoid a failing instance
	minErrorRate     = 0.10 // the instance's error rate must reach this,
	minRateRatio     = 3.0  // and this multiple of the other instances' rate
	hostErrorRate    = 0.05 // a host with this error rate counts as seeing the failure
	minHosts         = 3    // hosts that must be calling the instance
	minFaultSeconds  = 2    // consecutive seconds for which all this must hold
	baseEjectSeconds = 10   // the first ejection; doubles with each further one
	maxEjectSeconds  = 40
	maxHosts         = 4096
	maxRequests      = 1e12                           // reported by one host in a second
	minHostCap       = minFailures / minErrorRate / 2 // lowest cap on one host's requests
)

// Judge decides whether one instance is ejected. It has no clock: its owner calls Tick. The
// zero value is ready to use.
type Judge struct {
	hosts         map[string]*Report // decaying counts, by calling host
	faultSeconds  int                // consecutive seconds in which the instance met the criteria
	ejectedFor    int                // seconds left of the current ejection
	lastEjection  int                // seconds; the next ejection lasts twice as long
	sinceEjection int                // seconds since the last ejection ended
	reason        string             // "" unless the instance is ejected
}

// Hear records the report of a calling host. It returns an error if the counts are impossible.
func (j *Judge) Hear(host string, r Report) error {
	if !r.Here.valid() || !r.Others.valid() {
		return fmt.Errorf("invalid request counts %+v and %+v", r.Here, r.Others)
	}
	if j.ejectedFor > 0 {
		return nil // these requests were in flight at the ejection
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

// Tick must be called once a second. It returns the reason why the instance is ejected, or ""
// if it is not. mayEject says whether the service can do without the instance.
func (j *Judge) Tick(mayEject bool) string {
	if j.ejectedFor > 0 {
		j.ejectedFor--
		if j.ejectedFor == 0 || !mayEject {
			j.ejectedFor = 0
			j.sinceEjection = 0
			j.reason = ""
		}
		return j.reason
	}
	j.sinceEjection++
	if j.sinceEjection > 10*maxEjectSeconds {
		j.lastEjection = 0
	}
	reason := j.ejectionReason()
	if reason == "" {
		j.faultSeconds = 0
	} else {
		j.faultSeconds++
	}
	if j.faultSeconds >= minFaultSeconds && mayEject {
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

// ejectionReason describes the failures if the instance meets the criteria for ejection now,
// and otherwise returns "".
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
	tooFewSamples := instance.Failed < minFailures || len(here) < minHosts || baseline.Requests == 0
	seenByMajority := 2*failingHosts > len(here)
	threshold := math.Max(minErrorRate, minRateRatio*baseline.errorRate())
	if tooFewSamples || !seenByMajority || instance.errorRate() < threshold {
		return ""
	}
	return fmt.Sprintf("fails its callers: %.0f %% of their requests, seen by %d of %d hosts", 100*instance.errorRate(), failingHosts, len(here))
}

// cappedSum adds up the counts of hosts. Each count is first scaled down to at most the median
// number of requests, or minCap if that is more.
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
