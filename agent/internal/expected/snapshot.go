package expected

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/majority"
	"github.com/peerhq/peer/agent/internal/suspension"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/app/elector"
	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/internal/base/hint"
	"github.com/peerhq/peer/internal/base/private"
	"github.com/peerhq/peer/internal/base/warning"
	"github.com/peerhq/peer/lockclient"
)

const (
	// sampledShards is how many shards of an election are read. A bad release fails on all shards,
	// and a single shard that stands still is reported from gossip.
	sampledShards = 8
	// recentRuns is how many runs of each lock are read: a long streak of failures, and the run after it.
	recentRuns = longStreak + 1
	// allRuns and maxSummaries are the limits of the history in Redis.
	allRuns      = 100
	maxSummaries = 200
	// maxInspections bounds the names whose locks are read at the same time.
	maxInspections = 32
)

// A Snapshot is the state of all expected names at one time.
type Snapshot struct {
	At    time.Time // by the clock of Redis
	Names []Name    // sorted by name
	Full  bool      // the history has no room for the summary of a further election or periodic job
	// Unknown is set if the present state cannot be read. Nothing in Names then shows that work runs.
	Unknown *api.Unknown
	// Majority describes the primary. Read leaves it to the caller.
	Majority    majority.State
	Suspensions suspension.State

	// overdueHolders has the process of each overdue job that is still running, by the job's name.
	overdueHolders map[string]lockclient.Holder
}

// namesOnly returns what is still known of s at that age.
func (s Snapshot) namesOnly(age time.Duration) Snapshot {
	out := Snapshot{Unknown: &api.Unknown{AgeMS: age.Milliseconds()}}
	for _, n := range s.Names {
		out.Names = append(out.Names, Name{Name: n.Name, Kind: n.Kind})
		out.Unknown.Names = append(out.Unknown.Names, n.Name)
	}
	return out
}

// Read reads a Snapshot from Redis.
func Read(ctx context.Context, c *lockclient.Client, suspensions suspension.State) (Snapshot, error) {
	summaries, err := lockclient.Private(private.LockOptions{}).WatchedSummaries(ctx, c)
	if err != nil {
		return Snapshot{}, err
	}
	s := Snapshot{At: suspensions.Now, Suspensions: suspensions}
	for _, summary := range summaries {
		s.Names = append(s.Names, Name{Name: summary.Name, Kind: summary.Kind, LastSuccess: summary.LastSuccess})
	}
	slices.SortFunc(s.Names, func(a, b Name) int { return cmp.Compare(a.Name, b.Name) })
	if err := s.readLocks(ctx, c); err != nil {
		return Snapshot{}, err
	}
	if err := s.readRuns(ctx, c, recentRuns, func(Name) bool { return true }); err != nil {
		return Snapshot{}, err
	}
	s.Full = len(s.Names) >= maxSummaries && !slices.ContainsFunc(s.Names, Name.makesRoom)
	needsOlderRuns := func(n Name) bool {
		problem, _ := n.judge(s.At)
		mayShowLongerPauses := problem == api.RunOverdue && n.Runs[0][0].Expect == 0
		return mayShowLongerPauses || n.hasMaintenance
	}
	if err := s.readRuns(ctx, c, allRuns, needsOlderRuns); err != nil {
		return Snapshot{}, err
	}
	if err := s.readRetries(ctx, c); err != nil {
		return Snapshot{}, err
	}
	if err := s.readIgnored(ctx, c); err != nil {
		return Snapshot{}, err
	}
	if err := s.readOverdueHolders(ctx, c); err != nil {
		return Snapshot{}, err
	}
	return s, nil
}

// readOverdueHolders sets overdueHolders, for as many jobs as can get a warning.
func (s *Snapshot) readOverdueHolders(ctx context.Context, c *lockclient.Client) error {
	s.overdueHolders = map[string]lockclient.Holder{}
	for _, n := range s.Names {
		if len(s.overdueHolders) == maxWarnings {
			break
		}
		if problem, _ := n.judge(s.At); problem != api.RunOverdue || n.Runs[0][0].Outcome != lockclient.RunRunning {
			continue
		}
		info, err := c.Inspect(ctx, n.Name)
		if err != nil {
			return err
		}
		for _, hold := range info.Holds {
			if hold.Fence == n.Runs[0][0].Fence && !hold.Released {
				s.overdueHolders[n.Name] = hold.Holder
			}
		}
	}
	return nil
}

// makesRoom reports whether the history drops n for a further name, because it has run only once.
func (n Name) makesRoom() bool {
	if len(n.Runs) == 0 {
		return true
	}
	last := n.Runs[0][0]
	return len(n.Runs[0]) == 1 && last.Expect <= 0 && (n.Kind == lockclient.KindPeriodic || succeeded(last))
}

// locks returns the names of the locks of n that are read.
func (n Name) locks() []string {
	if n.Kind != lockclient.KindShard {
		return []string{n.Name}
	}
	names := make([]string, sampledShards)
	for i := range names {
		names[i] = elector.LockName(n.Name, sampledShards, i)
	}
	return names
}

// readRuns sets the Runs of the selected names.
func (s *Snapshot) readRuns(ctx context.Context, c *lockclient.Client, perLock int, selects func(Name) bool) error {
	var selected []*Name
	var locks []string
	for i, n := range s.Names {
		if selects(n) {
			selected = append(selected, &s.Names[i])
			locks = append(locks, n.locks()...)
		}
	}
	if len(locks) == 0 {
		return nil
	}
	byLock, now, err := c.LatestRuns(ctx, locks, perLock)
	if err != nil {
		return err
	}
	s.At = now
	for _, n := range selected {
		n.Runs = nil
		for _, lock := range n.locks() {
			runs := slices.DeleteFunc(byLock[lock], func(r lockclient.Run) bool { return r.Maintenance })
			n.hasMaintenance = n.hasMaintenance || len(runs) < len(byLock[lock])
			if len(runs) > 0 {
				n.Runs = append(n.Runs, runs)
			}
		}
	}
	return nil
}

// readLocks sets the Lock and the Roster of each election.
func (s *Snapshot) readLocks(ctx context.Context, c *lockclient.Client) error {
	return inParallel(ctx, s.Names, func(ctx context.Context, n *Name) error {
		if n.Kind == lockclient.KindPeriodic {
			return nil
		}
		for name, into := range map[string]*api.Lock{n.locks()[0]: &n.Lock, api.RosterLock(n.Name): &n.Roster} {
			info, err := c.Inspect(ctx, name)
			if err != nil && !errors.Is(err, lockclient.ErrBadName) { // a long name has no roster
				return err
			}
			*into = lockinfo.APILock(info)
		}
		return nil
	})
}

// inParallel calls read for each name, up to maxInspections at a time, and returns the first error.
func inParallel(ctx context.Context, names []Name, read func(context.Context, *Name) error) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	slots := make(chan struct{}, maxInspections)
	var reads sync.WaitGroup
	for i := range names {
		slots <- struct{}{}
		reads.Go(func() {
			defer func() { <-slots }()
			if err := read(ctx, &names[i]); err != nil {
				fail(err)
			}
		})
	}
	reads.Wait()
	return context.Cause(ctx)
}

// Status returns the problems of the expected names. An election in stalled has that problem, also
// if it has no history. Work that may only be waiting for a new Redis primary has none.
func (s Snapshot) Status(stalled []api.StalledElection) api.StatusExpected {
	out := api.StatusExpected{Known: len(s.Names), Unknown: s.Unknown}
	isStalled := map[string]bool{}
	for _, e := range stalled {
		isStalled[e.Name] = true
		if !e.Paused {
			out.Problems = append(out.Problems, api.ExpectedName{Name: e.Name, Problem: api.RunStalled, Text: e.Text})
		}
	}
	for _, n := range s.Names {
		if problem, text := s.problemOf(n); problem != "" && !isStalled[n.Name] {
			out.Problems = append(out.Problems, api.ExpectedName{Name: n.Name, Problem: problem, Text: text})
		}
		if s.isUnwatched(n) && !s.Suspensions.Excuses(n.Name) {
			out.Unwatched = append(out.Unwatched, n.Name)
		}
	}
	out.Problems = append(out.Problems, s.suspensionProblems()...)
	slices.SortStableFunc(out.Problems, func(a, b api.ExpectedName) int { return cmp.Compare(a.Name, b.Name) })
	return out
}

// maxWarnings bounds the warnings about single names.
const maxWarnings = 10

// Warnings returns the warnings for status, a result of Status. A stalled election gets none,
// because the verdict names it.
func (s Snapshot) Warnings(status api.StatusExpected) []api.Warning {
	var out []api.Warning
	for _, p := range status.Problems {
		if p.Problem == api.RunStalled {
			continue
		}
		seeHistory := "see " + hint.Command("peer history %s", p.Name)
		fix := seeHistory + "; if it is retired, run " + hint.Command("peer history --forget %s", p.Name)
		switch p.Problem {
		case api.RunOverdue:
			if holder, running := s.overdueHolders[p.Name]; running {
				process := strings.ReplaceAll(holder.String(), "`", "'") // backticks would mark a command to run
				fix = fmt.Sprintf("if it hangs, stop its process on %s; use %s only as a last resort, because the job may keep running",
					process, hint.Command("peer unlock --force %s", p.Name))
			}
			fix += "; if you have changed its schedule, " + hint.Command("peer history --forget %s", p.Name) + " clears the old deadline"
		case api.RunFailed:
			fix = "its output is in cron's mail or in the log of " + s.failedHost(p.Name) + "; to repeat it, run " +
				hint.Command("peer job --now %s -- COMMAND", p.Name) + "; " + fix
		case api.RunFailing:
			fix = seeHistory + " and the candidates' logs"
		case api.RunSuspended:
			fix = "end the suspension with " + hint.Command("peer resume %s", p.Name) + ", or give it an end with " +
				hint.Command("peer suspend --for 7d %s", p.Name) + "; upgrade any host that ignores it"
		}
		out = append(out, api.Warning{Code: warning.Expected, Text: p.Text, Fix: fix})
	}
	if more := len(out) - maxWarnings; more > 0 {
		out = append(out[:maxWarnings], api.Warning{
			Code: warning.Expected, Text: fmt.Sprintf("%d more elections or jobs have a problem", more),
			Fix: "`peer status -o json` lists them all under \"expected\"",
		})
	}
	if len(status.Unwatched) > 0 {
		out = append(out, api.Warning{
			Code: warning.Unwatched,
			Text: "Redis has lost the history of " + describe.ShortList(status.Unwatched) + ", so no failed or missed run is reported until the next run",
			Fix:  "check whether the last runs succeeded; the warning ends when each has run again, or after `peer history --forget NAME`",
		})
	}
	if s.Full {
		out = append(out, api.Warning{
			Code: warning.Expected,
			Text: fmt.Sprintf("the history has reached its limit of %d names, so additional elections and jobs have no metrics and no warnings", maxSummaries),
			Fix:  "retire the names that are no longer used, with `peer history --forget NAME`",
		})
	}
	return out
}

// failedHost returns the host of the last run of a failed job that has ended.
func (s Snapshot) failedHost(job string) string {
	for _, n := range s.Names {
		if n.Name != job || len(n.Runs) == 0 {
			continue
		}
		if i := lastEndedRun(n.Runs[0]); i >= 0 {
			return strings.ReplaceAll(n.Runs[0][i].Node, "`", "'") // backticks would mark a command to run
		}
	}
	return "its host"
}
