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
	Key      string `json:"key"`    // identifies the instance on its host
	Instance Count  `json:"here"`   // requests to this instance
	Others   Count  `json:"others"` // requests to all other instances of the service
}

// An instance is ejected (taken out of load balancing) if its error rate is clearly above that
// of the other instances, there are enough failures to tell, and most calling hosts see them.
// Each host's counts are capped at those of the median host. So no host can hide or invent a
// failure by reporting millions of requests. The tests list the cases.
//
// An instance that fails half of its requests from 30 hosts is ejected after two to three
// seconds. No healthy instance was ejected in 160 simulated hours. In those
// simulations either all instances failed equally (5 %, half or all of their requests), or up to a
// third of the calling hosts were broken.
const (
	decayFactor      = 0.6  // applied to counts each second, so they cover about two seconds
	minFailures      = 10.0 // failures needed; low, because callers soon avoid a failing instance
	minErrorRate     = 0.10 // lowest error rate that leads to an ejection
	minRateRatio     = 3.0  // lowest ratio of that error rate to the other instances' rate
	hostErrorRate    = 0.05 // a host with this error rate counts as seeing the failure
	minHosts         = 3    // lowest number of hosts that call the instance
	minFaultSeconds  = 2    // consecutive seconds for which these criteria must hold
	baseEjectSeconds = 10   // the first ejection; doubles with each further one
	maxEjectSeconds  = 40
	maxHosts         = 4096                           // calling hosts tracked for one instance
	maxRequests      = 1e12                           // most requests that one Report may claim
	minHostCap       = minFailures / minErrorRate / 2 // lowest cap on one host's requests
)

// Evaluator decides whether one instance is ejected. It has no clock: its owner calls Tick. The
// zero value is ready to use.
type Evaluator struct {
	hosts                map[string]*Report // decaying counts, by calling host
	faultSeconds         int                // consecutive seconds in which the instance met the criteria
	ejectionSecondsLeft  int                // seconds left of the current ejection
	lastEjectionSeconds  int                // length of the last ejection; the next lasts twice as long
	secondsSinceEjection int                // seconds since the last ejection ended
	reason               string             // "" unless the instance is ejected
}

// Record records the report of a calling host. It returns an error if the counts are impossible.
func (ev *Evaluator) Record(host string, r Report) error {
	if !r.Instance.valid() || !r.Others.valid() {
		return fmt.Errorf("invalid request counts %+v and %+v", r.Instance, r.Others)
	}
	if ev.ejectionSecondsLeft > 0 {
		return nil // these requests were in flight at the ejection
	}
	h := ev.hosts[host]
	if h == nil {
		if len(ev.hosts) >= maxHosts {
			return nil
		}
		if ev.hosts == nil {
			ev.hosts = map[string]*Report{}
		}
		h = &Report{}
		ev.hosts[host] = h
	}
	h.Instance.add(r.Instance)
	h.Others.add(r.Others)
	return nil
}

// Tick must be called once a second. It returns the reason why the instance is ejected, or ""
// if it is not. mayEject says whether the service has enough other instances. If it is false,
// no ejection starts, and a current one ends.
func (ev *Evaluator) Tick(mayEject bool) string {
	if ev.ejectionSecondsLeft > 0 {
		ev.ejectionSecondsLeft--
		if ev.ejectionSecondsLeft == 0 || !mayEject {
			ev.ejectionSecondsLeft = 0
			ev.secondsSinceEjection = 0
			ev.reason = ""
		}
		return ev.reason
	}
	ev.secondsSinceEjection++
	if ev.secondsSinceEjection > 10*maxEjectSeconds {
		ev.lastEjectionSeconds = 0
	}
	reason := ev.ejectionReason()
	if reason == "" {
		ev.faultSeconds = 0
	} else {
		ev.faultSeconds++
	}
	if ev.faultSeconds >= minFaultSeconds && mayEject {
		ev.lastEjectionSeconds = min(max(2*ev.lastEjectionSeconds, baseEjectSeconds), maxEjectSeconds)
		ev.reason = reason
		ev.ejectionSecondsLeft = ev.lastEjectionSeconds
		ev.faultSeconds = 0
		ev.hosts = nil
	}
	for host, h := range ev.hosts {
		for _, c := range []*Count{&h.Instance, &h.Others} {
			c.Requests *= decayFactor
			c.Failed *= decayFactor
		}
		if h.Instance.Requests+h.Others.Requests < 0.1 {
			delete(ev.hosts, host)
		}
	}
	return ev.reason
}

// ejectionReason describes the failures if the instance meets the criteria for ejection now,
// and otherwise returns "".
func (ev *Evaluator) ejectionReason() string {
	var instanceCounts, otherCounts []Count
	failingHosts := 0
	for _, h := range ev.hosts {
		if h.Instance.Requests >= 1 {
			instanceCounts = append(instanceCounts, h.Instance)
			if h.Instance.errorRate() >= hostErrorRate {
				failingHosts++
			}
		}
		if h.Others.Requests >= 1 {
			otherCounts = append(otherCounts, h.Others)
		}
	}
	instance := cappedSum(instanceCounts, minHostCap)
	baseline := cappedSum(otherCounts, 0)
	tooFewSamples := instance.Failed < minFailures || len(instanceCounts) < minHosts || baseline.Requests == 0
	seenByMajority := 2*failingHosts > len(instanceCounts)
	threshold := math.Max(minErrorRate, minRateRatio*baseline.errorRate())
	if tooFewSamples || !seenByMajority || instance.errorRate() < threshold {
		return ""
	}
	return fmt.Sprintf("fails its callers: %.0f %% of their requests, seen by %d of %d hosts", 100*instance.errorRate(), failingHosts, len(instanceCounts))
}

// cappedSum adds up the counts of hosts. Each count is first scaled down to at most the median
// number of requests, or minCap if that is more.
func cappedSum(hosts []Count, minCap float64) (sum Count) {
	if len(hosts) == 0 {
		return sum
	}
	slices.SortFunc(hosts, func(a, b Count) int { return cmp.Compare(a.Requests, b.Requests) })
	limit := max(hosts[(len(hosts)-1)/2].Requests, minCap)
	for _, c := range hosts {
		scale := min(1, limit/c.Requests)
		sum.add(Count{c.Requests * scale, c.Failed * scale})
	}
	return sum
}
