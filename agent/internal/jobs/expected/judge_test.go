package expected

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/jobs/recorder"
	"github.com/peerhq/peer/internal/ledger"
)

const (
	second = time.Second
	hour   = time.Hour
	day    = 24 * hour
)

var now = time.Date(2026, 3, 2, 12, 0, 0, 0, time.UTC)

// exited returns a finished run on node. from and to say how long ago it started and ended.
func exited(node string, from, to time.Duration, code int) ledger.Run {
	return ledger.Run{Name: "x", Node: node, Started: now.Add(-from), Ended: now.Add(-to), Outcome: ledger.RunExited, ExitCode: code}
}

func open(outcome ledger.RunOutcome, node string, from time.Duration) ledger.Run {
	return ledger.Run{Name: "x", Node: node, Started: now.Add(-from), Outcome: outcome}
}

func running(node string, from time.Duration) ledger.Run {
	return open(ledger.RunRunning, node, from)
}

func yielded(node string, from, to time.Duration, reason string) ledger.Run {
	return because(reason, ledger.Run{Name: "x", Node: node, Started: now.Add(-from), Ended: now.Add(-to), Outcome: ledger.RunYielded})
}

func because(reason string, r ledger.Run) ledger.Run {
	r.Reason = reason
	r.StopCause = map[string]ledger.StopCause{
		recorder.ReasonHung: ledger.StopHung, recorder.SignalReason("SIGTERM", true): ledger.StopSignal,
		recorder.ReasonInterrupted: ledger.StopInterrupt, recorder.SignalReason("SIGINT", true): ledger.StopInterrupt,
	}[reason]
	return r
}

// startedAgo returns successful one-minute runs that started at the given ages.
func startedAgo(ages ...time.Duration) (runs []ledger.Run) {
	for _, age := range ages {
		runs = append(runs, exited("a", age, age-time.Minute, 0))
	}
	return runs
}

type runs = []ledger.Run

func stated(expect time.Duration, all runs) runs {
	all[0].Expect = expect
	return kept(expect, all)
}

func kept(expect time.Duration, all runs) runs {
	all[0].KeptExpect = expect
	return all
}

func TestPeriodicJobProblemsAreClassified(t *testing.T) {
	for name, tt := range map[string]struct {
		runs runs
		want api.RunProblem
	}{
		"daily":                       {startedAgo(23*hour, 47*hour, 71*hour), ""},
		"daily, and summer time ends": {startedAgo(25*hour+5*time.Minute, 49*hour, 73*hour), ""},
		"daily, and left out":         {startedAgo(28*hour, 52*hour, 76*hour), api.RunOverdue},
		"weekly":                      {startedAgo(6*day, 13*day, 20*day), ""},
		"weekly, and left out":        {startedAgo(8*day, 15*day), api.RunOverdue},
		"weekly, after its first run": {startedAgo(6 * day), ""},
		"monthly, after February":     {startedAgo(31*day, 59*day), ""},
		"on weekdays, on Sunday":      {startedAgo(60*hour, 84*hour, 108*hour, 132*hour, 156*hour, 228*hour), ""},
		"tried twice by hand":         {startedAgo(20*hour, 21*hour), ""},
		"each minute, and late":       {startedAgo(4*time.Minute, 5*time.Minute, 6*time.Minute), ""},
		"each minute, and stopped":    {startedAgo(7*time.Minute, 8*time.Minute, 9*time.Minute), api.RunOverdue},
		"stated, and in time":         {stated(26*hour, startedAgo(26*hour)), ""},
		"stated, after its first run": {stated(26*hour, startedAgo(26*hour+second)), api.RunOverdue},
		"stated, after an outage":     {stated(26*hour, startedAgo(27*hour, 6*day, 7*day)), api.RunOverdue},
		"stated, on Sunday":           {stated(63*hour, startedAgo(40*hour, 41*hour, 42*hour)), ""},
		"kept by a manual run":        {kept(26*hour, startedAgo(27*hour, 33*hour)), api.RunOverdue},
		"kept, with longer pauses":    {kept(hour, startedAgo(10*hour, 11*hour, 26*hour)), ""},
		"kept on demand":              {kept(ledger.ExpectNever, runs{exited("a", hour, hour, 2)}), ""},
		"on demand":                   {stated(ledger.ExpectNever, startedAgo(40*hour, 41*hour, 42*hour)), ""},
		"on demand, and failed":       {stated(ledger.ExpectNever, runs{exited("a", hour, hour, 2)}), ""},
		"failed":                      {runs{exited("a", hour, hour, 2)}, api.RunFailed},
		"vanished":                    {runs{open(ledger.RunVanished, "a", hour)}, api.RunFailed},
		"tries again":                 {runs{running("a", hour), exited("a", day, day, 2)}, api.RunFailed},
		"vanished, and tries again":   {runs{running("a", hour), open(ledger.RunVanished, "b", day)}, api.RunFailed},
		"lost, and tries again":       {runs{running("a", hour), open(ledger.RunLost, "b", day)}, api.RunFailed},
		"stopped, and tries again":    {runs{running("a", hour), yielded("b", day, day, "")}, api.RunFailed},
		"tries again, and hangs":      {stated(hour, runs{running("a", 2*hour), exited("a", day, day, 2)}), api.RunOverdue},
		"runs for the first time":     {runs{running("a", hour)}, ""},
		"runs after a recovery":       {runs{running("a", hour), exited("a", day, day, 0), exited("a", 2*day, 2*day, 2)}, ""},
		"has recovered":               {runs{exited("a", hour, hour, 0), exited("a", day, day, 2)}, ""},
		"hangs":                       {append(runs{running("a", 2*day)}, startedAgo(3*day, 4*day)...), api.RunOverdue},
	} {
		n := Name{Name: "x", Kind: ledger.KindPeriodic, Runs: []runs{tt.runs}}
		if got, text := n.judge(now); got != tt.want {
			t.Errorf("%s: judge() classified the job as %q (%s), want %q", name, got, text, tt.want)
		}
	}
}

func TestElectionWithoutCandidatesIsReportedUnlessFinishedOrInterrupted(t *testing.T) {
	holder := api.Lock{Holder: &api.LockHolder{Node: "a"}}
	crashed := []runs{{exited("a", hour, 30*second, 1)}}
	for name, tt := range map[string]struct {
		Name
		want api.RunProblem
	}{
		"crashed":                  {Name{Kind: ledger.KindLeader, Runs: crashed}, api.RunNoCandidates},
		"just crashed":             {Name{Kind: ledger.KindLeader, Runs: []runs{{exited("a", hour, 20*second, 1)}}}, ""},
		"finished":                 {Name{Kind: ledger.KindLeader, Runs: []runs{{exited("a", hour, 30*second, 0)}}}, ""},
		"stopped in order":         {Name{Kind: ledger.KindLeader, Runs: []runs{{because(recorder.SignalReason("SIGTERM", true), exited("a", hour, 30*second, 0))}}}, api.RunNoCandidates},
		"a trial":                  {Name{Kind: ledger.KindLeader, Runs: []runs{{because(recorder.SignalReason("SIGINT", true), exited("a", hour, 30*second, 0))}}}, ""},
		"a trial at a terminal":    {Name{Kind: ledger.KindLeader, Runs: []runs{{exited("a", hour, 30*second, 130)}}}, ""},
		"a trial of shards":        {Name{Kind: ledger.KindShard, Runs: []runs{{yielded("a", hour, 30*second, recorder.ReasonInterrupted)}}}, ""},
		"lost its host":            {Name{Kind: ledger.KindLeader, Runs: []runs{{open(ledger.RunVanished, "a", hour)}}}, api.RunNoCandidates},
		"a leader records nothing": {Name{Kind: ledger.KindLeader, Runs: crashed, Lock: holder}, ""},
		"a candidate pauses":       {Name{Kind: ledger.KindLeader, Runs: crashed, Roster: holder}, ""},
		"shards never finish":      {Name{Kind: ledger.KindShard, Runs: []runs{{exited("a", hour, 30*second, 0)}}}, api.RunNoCandidates},
		"a later shard ran later":  {Name{Kind: ledger.KindShard, Runs: append(slices.Clone(crashed), runs{exited("a", hour, second, 1)})}, ""},
	} {
		if got, text := tt.judge(now); got != tt.want {
			t.Errorf("%s: judge() classified the election as %q (%s), want %q", name, got, text, tt.want)
		}
	}
}

func TestFailingElectionsAreDetected(t *testing.T) {
	failedTwice := func(node string) runs {
		return runs{exited(node, 35*second, 5*second, 1), exited(node, 65*second, 35*second, 1)}
	}
	after := func(last ledger.Run, earlier runs) runs { return append(runs{last}, earlier...) }
	onTwoHosts := func(ago time.Duration) runs {
		return runs{running("c", ago), exited("b", ago+30*second, ago, 1), exited("a", ago+60*second, ago+30*second, 1)}
	}
	for name, tt := range map[string]struct {
		locks   []runs
		failing bool
	}{
		"once":                           {[]runs{{running("a", second), exited("a", 40*second, 30*second, 1)}}, false},
		"twice in a second":              {[]runs{{running("c", second), exited("b", second, second, 1), exited("a", 2*second, 2*second, 1)}}, false},
		"ten times in a second":          {[]runs{slices.Repeat(runs{exited("a", second, second, 1)}, 10)}, true},
		"on two hosts":                   {[]runs{onTwoHosts(59 * second)}, true},
		"a third host has proved itself": {[]runs{onTwoHosts(60 * second)}, false},
		"on the only host":               {[]runs{after(running("a", second), failedTwice("a"))}, true},
		"on one host, and has moved":     {[]runs{after(running("b", second), failedTwice("a"))}, false},
		"two hosts swap their shards":    {[]runs{after(running("b", second), failedTwice("a")), after(running("a", second), failedTwice("b"))}, true},
		"hangs": {[]runs{{
			running("c", second), yielded("b", 31*second, second, recorder.ReasonHung), yielded("a", 61*second, 31*second, recorder.ReasonHung),
		}}, true},
		"trials of a bad host": {[]runs{{
			running("b", second), exited("a", second, second, 1), yielded("b", 40*second, second, "a waits"), exited("a", 40*second, 40*second, 1),
		}}, false},
		"two restarts by systemd": {[]runs{{
			running("c", second),
			because(recorder.SignalReason("SIGTERM", true), exited("b", 31*second, second, 143)),
			because(recorder.SignalReason("SIGTERM", true), exited("a", 61*second, 31*second, 143)),
		}}, false},
		"once a day":                    {[]runs{{running("c", second), exited("b", day, second, 1), exited("a", 2*day, day, 1)}}, false},
		"a shard that no longer exists": {[]runs{{running("a", hour)}, {exited("a", hour, hour, 1), exited("b", 2*hour, 2*hour, 1)}}, false},
	} {
		n := Name{Name: "x", Kind: ledger.KindShard, Runs: tt.locks, Roster: api.Lock{Holder: &api.LockHolder{Node: "a"}}}
		if got, text := n.judge(now); (got == api.RunFailing) != tt.failing {
			t.Errorf("%s: judge() classified the election as %q (%s); want (result == RunFailing) = %v", name, got, text, tt.failing)
		}
	}
}

func TestAdviceForAFailedJobNamesTheHostWithItsOutput(t *testing.T) {
	s := Snapshot{At: now, Names: []Name{{Name: "x", Kind: ledger.KindPeriodic, Runs: []runs{{running("b", time.Minute), exited("a", hour, hour, 1)}}}}}
	w := s.Problems()
	if len(w) != 1 || !strings.HasPrefix(w[0].Fix, "its output is in cron's mail or in the log of a; to repeat it, run `peer job --now x -- COMMAND`") {
		t.Errorf("Problems = %+v, want one that leads to the output on a", w)
	}
}

func TestAdviceForAnUnknownOutcomeBeginsWithACheck(t *testing.T) {
	s := Snapshot{At: now, Names: []Name{{Name: "x", Kind: ledger.KindPeriodic, Runs: []runs{{open(ledger.RunVanished, "a", hour)}}}}}
	if w := s.Problems(); len(w) != 1 || !strings.HasPrefix(w[0].Fix, "first check whether its work was done") {
		t.Errorf("Problems = %+v, want one that warns against a blind rerun", w)
	}
}

func TestRunIsClassifiedByStopCauseBeforeReasonText(t *testing.T) {
	for _, tt := range []struct {
		run                  ledger.Run
		cause                ledger.StopCause
		crashed, interrupted bool
	}{
		{yielded("a", hour, second, "reworded"), ledger.StopHung, true, false},
		{yielded("a", hour, second, recorder.ReasonHung), ledger.StopInterrupt, false, true},
		{exited("a", hour, second, 143), ledger.StopSignal, false, false},
		{exited("a", hour, second, 1), ledger.StopInterrupt, false, true},
	} {
		tt.run.StopCause = tt.cause
		if crashedOrHung(tt.run) != tt.crashed || recorder.Interrupted(tt.run) != tt.interrupted {
			t.Errorf("run %+v is misclassified: want crashedOrHung = %v and Interrupted = %v", tt.run, tt.crashed, tt.interrupted)
		}
	}
}

// The command has exited with 0 after SIGTERM, and 143 only marks the run as failed.
func TestCutOffJobIsNotDescribedByItsStatus(t *testing.T) {
	cutOff := because(recorder.SignalReason("SIGTERM", true), exited("a", hour, hour, 143))
	problem, text := Name{Runs: []runs{{cutOff}}}.judgeJob(now)
	if problem != api.RunFailed || !strings.Contains(text, "its last run was cut off on a") {
		t.Errorf("judgeJob = %q, %q; want a failure that says the run was cut off on a", problem, text)
	}
}
