package robustness

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	// Margin is what work may take to start, beyond one time to live. It allows for a second pause when the
	// former primary syncs, for the lease of a waiter that has died, and for a busy machine.
	Margin = 2*TTL + 3*time.Second
	// withdrawalTime is how long an agent may take to free a lock once its host is healthy. It covers the
	// backoff of TCP and of the agent's retries.
	withdrawalTime = 5 * time.Second
)

// A Stretch is a time in which one primary could grant locks without a break: the Sentinels named it, it
// had a healthy replica, and some host had no fault at all.
type Stretch struct{ From, To time.Duration }

// Stretches returns the stretches of h. They may overlap, because each has its own replica and host.
func Stretches(h History) (all []Stretch) {
	open := map[quorum]int{} // indexes into all
	previous := time.Duration(0)
	for _, s := range h.Samples {
		continued := map[quorum]int{}
		for _, q := range quorums(s, activeDuring(h.Faults, min(previous, s.At), s.At)) {
			i, ok := open[q]
			if !ok {
				i = len(all)
				all = append(all, Stretch{From: s.At})
			}
			all[i].To = s.At
			continued[q] = i
		}
		open = continued
		previous = s.At
	}
	return all
}

// A quorum is one way in which a lock can be granted.
type quorum struct{ primaryID, replica, client string }

func quorums(s Sample, faults []Fault) (found []quorum) {
	isSpared := func(host string, affects func(Fault, string) bool) bool {
		return !slices.ContainsFunc(faults, func(f Fault) bool { return affects(f, host) })
	}
	for _, client := range Hosts {
		primary := s.Named[client]
		server := s.Servers[primary]
		if !isSpared(client, Fault.affects) || !server.IsPrimary || !isSpared(primary, Fault.affectsRedis) || !s.agreesOn(primary, faults) {
			continue
		}
		for _, replica := range server.Replicas {
			if isSpared(replica, Fault.affectsRedis) {
				found = append(found, quorum{server.ID, replica, client})
			}
		}
	}
	return found
}

// agreesOn reports whether every Sentinel that clients can hear names this primary.
func (s Sample) agreesOn(primary string, faults []Fault) bool {
	for host, named := range s.Named {
		isCutOff := slices.ContainsFunc(faults, func(f Fault) bool { return f.Kind == Cut && f.What == "all" && f.Host == host })
		if named != primary && !isCutOff {
			return false
		}
	}
	return true
}

func (f Fault) affects(host string) bool {
	return f.Host == host || f.Kind == Bridge && NextHost(f.Host) == host
}

// affectsRedis reports whether f disturbs the Redis on host, or the way to it.
func (f Fault) affectsRedis(host string) bool {
	switch f.Kind {
	case Kill, Stop, Freeze:
		return f.Host == host && f.What == "redis"
	case Cut, Deaf, Mute, Bridge:
		return f.affects(host) && (f.What == "all" || f.What == "6379")
	}
	return f.Host == host
}

// A Gap is a time within a stretch in which a lock had no holder.
type Gap struct {
	Lock string
	Stretch
}

// Length returns how long the gap has lasted.
func (g Gap) Length() time.Duration { return g.To - g.From }

// LongestGaps returns the longest gap of each lock for which every host keeps asking.
func LongestGaps(h History) (gaps []Gap) {
	stretches := Stretches(h)
	for _, lock := range []string{Leader, Queued, Polled, Semaphore, Python, Node} {
		longest := Gap{Lock: lock}
		holds := h.holdsOf(lock)
		for _, s := range stretches {
			idleSince := s.From
			for _, hold := range append(holds, Hold{First: s.To, Last: s.To}) {
				if gap := (Gap{lock, Stretch{idleSince, min(hold.First, s.To)}}); gap.Length() > longest.Length() {
					longest = gap
				}
				idleSince = max(idleSince, hold.Last)
			}
		}
		gaps = append(gaps, longest)
	}
	return gaps
}

// checkGaps finds work that stalls although a healthy host could do it.
func checkGaps(h History) (found []Violation) {
	for _, g := range LongestGaps(h) {
		if g.Length() > TTL+Margin {
			text := fmt.Sprintf("%s had no holder for %.1f s, although Redis had a healthy majority", g.Lock, g.Length().Seconds())
			found = append(found, Violation{g.To, "stall", text})
		}
	}
	return found
}

// checkSkippedJobs finds a job that exits with 0 although no host has run it, or has reported a failure.
func checkSkippedJobs(h History) (found []Violation) {
	runs := h.runsOf(Job)
	holds := h.holdsOf(Job)
	for _, run := range runs {
		explains := func(other Run) bool {
			if other.Start > run.End || other.End <= run.Start-TTL {
				return false
			}
			ran := func(hold Hold) bool { return hold.Last > run.Start-JobAtLeast-2*JobTime && hold.First < other.End }
			return other.Status != 0 || slices.ContainsFunc(holds, ran)
		}
		if !slices.ContainsFunc(runs, explains) {
			found = append(found, Violation{run.End, "skipped job", "the job on " + run.Host + " exited with 0, although no host ran it or failed to"})
		}
	}
	return found
}

// checkLeftovers finds a private lock that is held by a request which has already ended. That is
// legitimate only if its release was lost with the agent or the primary, or is still on its way.
func checkLeftovers(h History) (found []Violation) {
	const statusHeld = 75
	for _, run := range h.runsOf(Private) {
		since := run.Start - PrivateTTL
		mayLoseRelease := func(f Fault) bool {
			if f.dropsPackets() {
				return f.end() > run.Start-withdrawalTime
			}
			stopsOnlyWork := f.Kind == Stop && !slices.Contains([]string{"redis", "sentinel", "agent"}, f.What)
			return !stopsOnlyWork
		}
		excused := slices.ContainsFunc(activeDuring(h.Faults, since, run.End), mayLoseRelease) || h.primaryChangedDuring(since, run.End)
		if run.Status == statusHeld && !excused {
			found = append(found, Violation{run.End, "leftover", Private + "/" + run.Host + " is held, although its only user has no request"})
		}
	}
	return found
}

func (f Fault) dropsPackets() bool {
	return slices.Contains([]Kind{Cut, Deaf, Mute, Bridge, Lossy, MTU}, f.Kind)
}

// checkExits finds a server, an agent or a candidate that has exited by itself, and a command with a
// status that no fault explains.
func checkExits(h History) (found []Violation) {
	const failed, unavailable, held, lost = 1, 69, 75, 76
	for _, run := range h.Runs {
		var allowed []int
		job, isScheduled := scheduledJob(run.Unit)
		switch {
		case job.Attempts > 1:
			allowed = []int{0, failed, unavailable, held, lost}
		case isScheduled, slices.Contains([]string{Queued, Polled, Semaphore, Private, Job}, run.Unit):
			allowed = []int{0, unavailable, held, lost}
		}
		if !run.Signalled && !slices.Contains(allowed, run.Status) {
			found = append(found, Violation{run.End, "exit", fmt.Sprintf("%s on %s exited with %d", run.Unit, run.Host, run.Status)})
		}
	}
	return found
}

// Summary describes a history in one line: how much it has tested, and how close it came to a stall.
func Summary(h History) string {
	longest := slices.MaxFunc(LongestGaps(h), func(a, b Gap) int { return cmp.Compare(a.Length(), b.Length()) })
	var kinds []string
	for _, f := range h.Faults {
		kinds = append(kinds, string(f.Kind))
	}
	slices.Sort(kinds)
	successes, retries := countScheduled(h)
	return fmt.Sprintf("%d faults (%s), %d grants, %d scheduled successes, %d retries, longest gap %.1f s (%s)",
		len(h.Faults), strings.Join(slices.Compact(kinds), " "), len(h.Holds), successes, retries, longest.Length().Seconds(), longest.Lock)
}
