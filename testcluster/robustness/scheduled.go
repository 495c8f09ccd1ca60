package robustness

import (
	"fmt"
	"slices"
	"time"
)

// A ScheduledJob is due every minute. Its name is that of a unit and of its lock.
type ScheduledJob struct {
	Name     string
	Attempts int           // with more than one, half of its first attempts fail
	Delay    time.Duration // from the scheduled time until the first host starts it
}

// ScheduledJobs are spread over the minute, so that they meet more faults. The last one still has time for a retry.
var ScheduledJobs = []ScheduledJob{
	{"once-0", 1, 0},
	{"once-10", 1, 10 * time.Second},
	{"once-20", 1, 20 * time.Second},
	{"retried-0", 3, 0},
	{"retried-8", 3, 8 * time.Second},
	{"retried-16", 3, 16 * time.Second},
}

const (
	// ScheduledTime is how long the witness of a ScheduledJob runs if it succeeds.
	ScheduledTime = 3 * time.Second
	// recordingTime is how long after its witness a run may take to record its end, with the test's --connect-wait.
	recordingTime = 6 * time.Second
)

// A Warning is a status that named a job as a problem, or could not tell whether the job had one.
type Warning struct {
	At  time.Duration
	Job string
}

func scheduledJob(name string) (ScheduledJob, bool) {
	i := slices.IndexFunc(ScheduledJobs, func(job ScheduledJob) bool { return job.Name == name })
	if i < 0 {
		return ScheduledJob{}, false
	}
	return ScheduledJobs[i], true
}

// hasSucceeded reports whether the witness of a ScheduledJob has finished its work.
func (h Hold) hasSucceeded() bool { return h.Last-h.First >= ScheduledTime }

// checkRepeatedTimes finds a scheduled time that was run again after a success, or more often than its attempts
// allow. Redis may have lost the record, and a retry may follow a success that a fault has kept out of the record.
func checkRepeatedTimes(h History) (found []Violation) {
	for _, job := range ScheduledJobs {
		holds := h.holdsOf(job.Name)
		for i, second := range holds {
			for _, first := range holds[:i] {
				isRetry := first.Attempt < second.Attempt && second.Attempt <= job.Attempts
				seemedToFail := !first.hasSucceeded() || h.mayHaveHiddenSuccess(first)
				excused := isRetry && seemedToFail || h.mayHaveLostKeys(first.First-TTL, second.First)
				if first.Period == second.Period && !excused {
					text := fmt.Sprintf("%v, attempt %d, repeats %v, attempt %d", second, second.Attempt, first, first.Attempt)
					found = append(found, Violation{second.First, "repeated time", text})
				}
			}
		}
	}
	return found
}

// mayHaveHiddenSuccess reports whether a fault may have cost a run its lock, or its way to a majority of the servers.
func (h History) mayHaveHiddenSuccess(run Hold) bool {
	from, to := run.First-TTL, run.Last+recordingTime
	hadPrimary := slices.ContainsFunc(Stretches(h), func(s Stretch) bool { return s.From <= from && s.To >= to })
	return !hadPrimary || slices.ContainsFunc(activeDuring(h.Faults, from, to), func(f Fault) bool { return f.affects(run.Host) })
}

// checkLostTimes finds a scheduled time without a success that nobody was told of, or that no fault explains.
func checkLostTimes(h History) (found []Violation) {
	for _, job := range ScheduledJobs {
		starts := map[int][]Run{}
		for _, run := range h.runsOf(job.Name) {
			starts[run.Period] = append(starts[run.Period], run)
		}
		for _, hold := range h.holdsOf(job.Name) {
			if hold.hasSucceeded() {
				delete(starts, hold.Period)
			}
		}
		for _, runs := range starts {
			from := runs[0].Start
			to := from + time.Minute
			wasStopped := slices.ContainsFunc(runs, func(r Run) bool { return r.Signalled })
			switch {
			case !slices.ContainsFunc(runs, h.reportsFailure) && !h.mayHaveWarned(job.Name, from, to):
				found = append(found, Violation{from, "lost time", job.Name + " did not succeed, and neither an exit status nor a warning said so"})
			case !wasStopped && len(activeDuring(h.Faults, from-time.Minute, to)) == 0:
				found = append(found, Violation{from, "failed time", job.Name + " did not succeed, although there was no fault"})
			}
		}
	}
	return found
}

// reportsFailure reports whether a scheduler has seen run fail. A host without power has no scheduler.
func (h History) reportsFailure(run Run) bool {
	isPowerLoss := func(f Fault) bool { return f.Kind == Power && f.Host == run.Host }
	lostPower := run.Signalled && slices.ContainsFunc(activeDuring(h.Faults, run.Start, run.End), isPowerLoss)
	return run.Status != 0 && !lostPower
}

// mayHaveWarned reports whether an agent has warned of job in an interval, or Redis may have lost the reason to.
func (h History) mayHaveWarned(job string, from, to time.Duration) bool {
	warned := slices.ContainsFunc(h.Warnings, func(w Warning) bool { return w.Job == job && w.At >= from && w.At <= to })
	return warned || h.mayHaveLostKeys(from, to)
}

// countScheduled returns how many runs of the scheduled jobs have succeeded, and how many were retries.
func countScheduled(h History) (successes, retries int) {
	for _, job := range ScheduledJobs {
		for _, hold := range h.holdsOf(job.Name) {
			if hold.hasSucceeded() {
				successes++
			}
			if hold.Attempt > 1 {
				retries++
			}
		}
	}
	return successes, retries
}
