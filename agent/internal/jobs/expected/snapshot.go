package expected

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/jobs/suspension"
	"github.com/peerhq/peer/agent/internal/majority"
	"github.com/peerhq/peer/internal/app/elector"
	"github.com/peerhq/peer/internal/app/jobs"
	"github.com/peerhq/peer/internal/app/jobs/declared"
	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/internal/base/private"
	"github.com/peerhq/peer/internal/ledger"
	"github.com/peerhq/peer/lockclient"
)

const (
	// recentRuns is how many runs of each lock are read: a long streak of failures, and the run after it.
	recentRuns = longStreak + 1
	// allRuns and maxSummaries are the limits of the history in Redis.
	allRuns      = 100
	maxSummaries = 1000
	// maxInspections bounds the names whose records are read at the same time.
	maxInspections = 32
)

// A Snapshot is the state of all expected names at one time.
type Snapshot struct {
	At    time.Time // by the clock of Redis
	Names []Name    // sorted by name
	Full  bool      // the history has no room for the summary of a further election or periodic job
	// Unknown is set if the present state cannot be read. Nothing in Names then shows that work runs.
	Unknown *api.Unknown
	// Majority describes the primary, and HostLosses comes from a HostLog. Read leaves both to the caller.
	Majority    majority.State
	HostLosses  map[string]time.Time
	Suspensions suspension.State

	// holds has the holds of the locks under which work seems to run, by the lock's name.
	holds      map[string][]lockclient.Hold
	holdsRead  time.Time         // by this host's clock
	lastFences map[string]uint64 // the last token of each of those locks; 0 if Redis no longer has it

	crontabs      declared.State
	crontabFaults crontabFaults
}

// namesOnly returns what is still known of s at that age.
func (s Snapshot) namesOnly(age time.Duration) Snapshot {
	out := Snapshot{Unknown: &api.Unknown{AgeMS: age.Milliseconds()}}
	for _, n := range s.Names {
		out.Names = append(out.Names, Name{Name: n.Name, Kind: n.Kind})
		out.Unknown.Names = append(out.Unknown.Names, n.Name)
	}
	for _, p := range s.Problems() {
		out.Unknown.Problems = append(out.Unknown.Problems, api.ExpectedName{Name: p.Subject, Problem: api.RunProblem(p.Condition), Text: p.Text})
	}
	return out
}

// Read reads a Snapshot from Redis. announced comes from AnnouncedLocks.
func Read(ctx context.Context, c *lockclient.Client, suspensions suspension.State, crontabs declared.State, announced []string) (Snapshot, error) {
	summaries, err := jobs.Ledger(c).WatchedSummaries(ctx)
	if err != nil {
		return Snapshot{}, err
	}
	s := Snapshot{At: suspensions.Now, Suspensions: suspensions}
	for _, summary := range summaries {
		s.Names = append(s.Names, Name{Name: summary.Name, Kind: summary.Kind, LastSuccess: summary.LastSuccess})
	}
	s.addDeclared(crontabs)
	slices.SortFunc(s.Names, func(a, b Name) int { return cmp.Compare(a.Name, b.Name) })
	if err := s.readLocks(ctx, c); err != nil {
		return Snapshot{}, err
	}
	if err := s.readRuns(ctx, c, recentRuns, func(Name) bool { return true }); err != nil {
		return Snapshot{}, err
	}
	s.Full = len(summaries) >= maxSummaries && !slices.ContainsFunc(s.Names, Name.makesRoom)
	needsOlderRuns := func(n Name) bool {
		problem, _ := n.judge(s.At)
		mayShowLongerPauses := problem == api.RunOverdue && n.newestRun().Expect == 0 && len(n.Periods) == 0
		mayHavePlainLocks := n.isOnlyDeclared && len(n.Runs) > 0
		return mayShowLongerPauses || mayHavePlainLocks || n.hasMaintenance
	}
	if err := s.readRuns(ctx, c, allRuns, needsOlderRuns); err != nil {
		return Snapshot{}, err
	}
	if err := s.dropPlainLocks(ctx, c); err != nil {
		return Snapshot{}, err
	}
	if err := s.readRetries(ctx, c); err != nil {
		return Snapshot{}, err
	}
	if err := s.readIgnored(ctx, c); err != nil {
		return Snapshot{}, err
	}
	if err := s.readHolds(ctx, c, announced); err != nil {
		return Snapshot{}, err
	}
	return s, nil
}

// makesRoom reports whether the history drops n for a further name, because it has run only once.
func (n Name) makesRoom() bool {
	if len(n.Runs) == 0 || n.isOnlyDeclared {
		return false
	}
	last := n.Runs[0][0]
	return len(n.Runs[0]) == 1 && last.Expect <= 0 && (n.Kind == ledger.KindPeriodic || succeeded(last))
}

// locks returns the names of the locks of n. Only the roster has the number of shards. Without candidates,
// all shards stand still alike, so the first one stands for them.
func (n Name) locks() []string {
	switch {
	case n.Kind != ledger.KindShard:
		return []string{n.Name}
	case len(n.Roster.Holds()) == 0 && len(n.Lock.Holds()) > 0: // a long name has no roster
		return locksOf(n.Name, api.MaxShards)
	}
	return locksOf(n.Name, max(elector.ShardsOnRoster(n.Roster), 1))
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
	byLock, now, err := jobs.Ledger(c).LatestRuns(ctx, locks, perLock)
	if err != nil {
		return err
	}
	s.At = now
	for _, n := range selected {
		n.Runs = nil
		for _, lock := range n.locks() {
			runs := slices.DeleteFunc(byLock[lock], func(r ledger.Run) bool { return r.Maintenance })
			n.hasMaintenance = n.hasMaintenance || len(runs) < len(byLock[lock])
			if n.isOnlyDeclared { // earlier runs have been forgotten
				runs = slices.DeleteFunc(runs, func(r ledger.Run) bool { return r.Started.Before(n.Periods[0].Since) })
			}
			if len(runs) > 0 {
				n.Runs = append(n.Runs, runs)
			}
		}
	}
	return nil
}

// readLocks sets the Lock and the Roster of each election.
func (s *Snapshot) readLocks(ctx context.Context, c *lockclient.Client) error {
	var names []string
	var targets []*api.Lock
	for i, n := range s.Names {
		if n.Kind != ledger.KindPeriodic {
			names = append(names, n.locks()[0], api.RosterLock(n.Name))
			targets = append(targets, &s.Names[i].Lock, &s.Names[i].Roster)
		}
	}
	infos, err := lockclient.Private(private.LockOptions{}).InspectAll(ctx, c, names)
	for i, info := range infos {
		*targets[i] = lockinfo.APILock(info)
	}
	return err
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
