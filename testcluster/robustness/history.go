package robustness

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// A History is what happened in one run. All times count from the start of the run. Each list is in
// the order of its start times.
type History struct {
	Faults   []Fault // as they happened, on named hosts
	Holds    []Hold
	Runs     []Run
	Samples  []Sample
	Warnings []Warning
}

// A Hold is the time in which a witness ran under a lock, by its own account.
type Hold struct {
	First, Last time.Duration
	Lock, Host  string
	Token       uint64
	Crowded     bool // the kernel had no free slot for it, so too many witnesses were running
	Period      int  // of a job
	Attempt     int  // of a job, from 1
}

func (h Hold) String() string {
	return fmt.Sprintf("%s on %s from %.1f to %.1f s with the token %d", h.Lock, h.Host, h.First.Seconds(), h.Last.Seconds(), h.Token)
}

// A Run is the life of one process of a unit.
type Run struct {
	Start, End time.Duration
	Unit, Host string
	Status     int  // -1 after a signal
	Signalled  bool // a fault or the end of the test has stopped it
	Period     int  // of a ScheduledJob
}

// A Sample is what the servers reported at one time, each asked on its own host.
type Sample struct {
	At      time.Duration
	Servers map[string]Server // by host; missing if it did not respond
	Named   map[string]string // by host, the host of the primary that its Sentinel names; missing likewise
}

// A Server is the replication state of one Redis.
type Server struct {
	IsPrimary bool
	ID        string   // the replication ID
	Replicas  []string // the hosts of the replicas that are online and keep up; a lone server lists itself
}

// A Violation is a promise that a history breaks.
type Violation struct {
	At   time.Duration
	Rule string
	Text string
}

func (v Violation) String() string {
	return fmt.Sprintf("%s at %.1f s: %s", v.Rule, v.At.Seconds(), v.Text)
}

// Check returns all violations in h, the earliest first.
func Check(h History) []Violation {
	found := slices.Concat(
		checkHolders(h), checkRepeatedJobs(h), checkGaps(h), checkSkippedJobs(h), checkLeftovers(h), checkExits(h),
		checkRepeatedTimes(h), checkLostTimes(h),
	)
	slices.SortStableFunc(found, func(a, b Violation) int { return cmp.Compare(a.At, b.At) })
	return found
}

func (h History) holdsOf(lock string) []Hold {
	return slices.DeleteFunc(slices.Clone(h.Holds), func(hold Hold) bool { return hold.Lock != lock })
}

func (h History) runsOf(unit string) []Run {
	return slices.DeleteFunc(slices.Clone(h.Runs), func(r Run) bool { return r.Unit != unit })
}

// primaries lists the servers that claim to be the primary.
func (s Sample) primaries() string {
	var claims []string
	for _, host := range Hosts {
		if server := s.Servers[host]; server.IsPrimary {
			claims = append(claims, fmt.Sprintf("%s (%.6s)", host, server.ID))
		}
	}
	return cmp.Or(strings.Join(claims, " and "), "none")
}

// primaryChanges returns the samples in which the primaries differ from the sample before.
func (h History) primaryChanges() (changes []Sample) {
	for i, s := range h.Samples {
		if i > 0 && s.primaries() != h.Samples[i-1].primaries() {
			changes = append(changes, s)
		}
	}
	return changes
}

func (h History) primaryChangedDuring(from, to time.Duration) bool {
	return slices.ContainsFunc(h.primaryChanges(), func(s Sample) bool { return s.At >= from && s.At <= to })
}

// mayHaveLostKeys reports whether Redis had a failover, a restart, a flush or an eviction in an interval.
func (h History) mayHaveLostKeys(from, to time.Duration) bool {
	const samplingDelay = 3 * time.Second // a frozen server delays a sample by two
	losesKeys := func(f Fault) bool { return f.Kind == Flush || f.Kind == Evict }
	return h.primaryChangedDuring(from, to+samplingDelay) || slices.ContainsFunc(activeDuring(h.Faults, from, to), losesKeys)
}

// timelineSpan reaches back over the longest gap that checkGaps allows, and the fault before it.
const timelineSpan = 45 * time.Second

// Timeline lists the faults, the primaries, the leaders and the jobs that precede v, and the holders
// of any lock that v mentions.
func Timeline(h History, v Violation) string {
	type event struct {
		at   time.Duration
		text string
	}
	var events []event
	from := v.At - timelineSpan
	for _, f := range activeDuring(h.Faults, from, v.At) {
		events = append(events, event{f.At, "begin " + f.String()}, event{f.end(), "end " + f.String()})
	}
	for _, s := range h.primaryChanges() {
		if s.At >= from && s.At <= v.At {
			events = append(events, event{s.At, "primary: " + s.primaries()})
		}
	}
	for _, hold := range h.Holds {
		isRelevant := hold.Lock == Leader || hold.Lock == Job || strings.Contains(v.Text, hold.Lock)
		if isRelevant && hold.Last >= from && hold.First <= v.At {
			events = append(events, event{hold.First, hold.String()})
		}
	}
	events = append(events, event{v.At, "VIOLATION: " + v.Rule})
	slices.SortStableFunc(events, func(a, b event) int { return cmp.Compare(a.at, b.at) })
	var b strings.Builder
	for _, e := range events {
		fmt.Fprintf(&b, "%7.1f  %s\n", e.at.Seconds(), e.text)
	}
	return b.String()
}
