package expected

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/majority"
	"github.com/peerhq/peer/agent/internal/suspension"
	"github.com/peerhq/peer/internal/app/elector"
	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/internal/base/private"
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

	// holds has the holds of the locks under which work seems to run, by the lock's name.
	holds map[string][]lockclient.Hold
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
	if err := s.readHolds(ctx, c); err != nil {
		return Snapshot{}, err
	}
	return s, nil
}

// readHolds sets holds.
func (s *Snapshot) readHolds(ctx context.Context, c *lockclient.Client) error {
	var locks []string
	for _, n := range s.Names {
		for _, run := range n.running() {
			locks = append(locks, run.Name)
		}
	}
	infos, err := lockclient.Private(private.LockOptions{}).InspectAll(ctx, c, locks)
	s.holds = map[string][]lockclient.Hold{}
	for _, info := range infos {
		s.holds[info.Name] = info.Holds
	}
	return err
}

// holdOf returns the hold of lock that has this fence, unless its holder has released it.
func (s Snapshot) holdOf(lock string, fence uint64) (hold lockclient.Hold, isHeld bool) {
	for _, hold := range s.holds[lock] {
		if hold.Fence == fence && !hold.Released {
			return hold, true
		}
	}
	return hold, false
}

// running returns the runs of n that have not ended, and still hold their lock.
func (n Name) running() (out []lockclient.Run) {
	for _, runs := range n.Runs {
		if runs[0].Outcome == lockclient.RunRunning {
			out = append(out, runs[0])
		}
	}
	return out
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
