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

func (c Count) share() float64 {
	if c.Requests <= 0 {
		return 0
	}
	return c.Failed / c.Requests
}

func (c *Count) add(o Count) {
	c.Requests += o.Requests
	c.Failed += o.Failed
}

// sound reports whether c can be a count.
func (c Count) sound() bool {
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
	forget      = 0.6  // of a count is left after a second, so that it is of the last two
	leastFailed = 10.0 // requests; more would never come, as each caller leaves it alone
	leastShare  = 0.10 // of them that fail
	leastWorse  = 3.0  // times the share at the other instances
	hostShare   = 0.05 // of the requests of one host that fail: it sees the failure
	leastHosts  = 3    // that use the instance
	leastLasts  = 2    // seconds in a row
	outFirst    = 10   // seconds; twice as long each time
	outMost     = 40
	maxHosts    = 4096
	maxRequests = 1e12                         // of one host in a second
	fewRequests = leastFailed / leastShare / 2 // count of any host: where others have less, they tell little
)

// Judge decides about one instance. It has no clock: its owner calls Tick. The zero value is ready.
type Judge struct {
	hosts map[string]*Report
	lasts int // seconds in a row in which it was at fault
	out   int // seconds left
	next  int // seconds that it is out the next time
	well  int // seconds since it was out
	why   string
}

// Hear takes in what callers on a host met. What makes no sense is refused.
func (j *Judge) Hear(host string, r Report) error {
	if !r.Here.sound() || !r.Others.sound() {
		return fmt.Errorf("%+v and %+v are no counts of requests", r.Here, r.Others)
	}
	if j.out > 0 {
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
func (j *Judge) Tick(mayGo bool) string {
	if j.out > 0 {
		if j.out--; j.out == 0 || !mayGo {
			j.out = 0
			j.well = 0
			j.why = ""
		}
		return j.why
	}
	if j.well++; j.well > 10*outMost {
		j.next = 0
	}
	why := j.fault()
	if why == "" {
		j.lasts = 0
	} else if j.lasts++; j.lasts >= leastLasts && mayGo {
		j.next = min(max(2*j.next, outFirst), outMost)
		j.why = why
		j.out = j.next
		j.lasts = 0
		j.hosts = nil
	}
	for host, h := range j.hosts {
		for _, c := range []*Count{&h.Here, &h.Others} {
			c.Requests *= forget
			c.Failed *= forget
		}
		if h.Here.Requests+h.Others.Requests < 0.1 {
			delete(j.hosts, host)
		}
	}
	return j.why
}

// fault says what speaks against the instance now, or "".
func (j *Judge) fault() string {
	var here, others []Count
	see := 0
	for _, h := range j.hosts {
		if h.Here.Requests >= 1 {
			here = append(here, h.Here)
			if h.Here.share() >= hostShare {
				see++
			}
		}
		if h.Others.Requests >= 1 {
			others = append(others, h.Others)
		}
	}
	all := pool(here, fewRequests)
	rest := pool(others, 0)
	if all.Failed < leastFailed || len(here) < leastHosts || 2*see <= len(here) ||
		all.share() < math.Max(leastShare, leastWorse*rest.share()) || rest.Requests == 0 {
		return ""
	}
	return fmt.Sprintf("fails its callers: %.0f %% of their requests, seen by %d of %d hosts", 100*all.share(), see, len(here))
}

// pool adds up what hosts met. None weighs more than the median one, or than least requests.
func pool(hosts []Count, least float64) (all Count) {
	if len(hosts) == 0 {
		return all
	}
	slices.SortFunc(hosts, func(a, b Count) int { return cmp.Compare(a.Requests, b.Requests) })
	most := max(hosts[(len(hosts)-1)/2].Requests, least)
	for _, c := range hosts {
		part := min(1, most/c.Requests)
		all.add(Count{c.Requests * part, c.Failed * part})
	}
	return all
}
