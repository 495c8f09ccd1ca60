package suspension

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/leases"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/app/elector"
	"github.com/peerhq/peer/internal/app/jobs"
	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/internal/base/private"
	"github.com/peerhq/peer/internal/ledger"
	"github.com/peerhq/peer/lockclient"
)

// recentRuns reaches past a few maintenance runs to the last run of a job.
const recentRuns = 10

// A survey is what Redis and gossip show of one name.
type survey struct {
	name       string
	isRecorded bool            // it has a summary, a job's record or a suspension
	suspension *api.Suspension // the newest one, even if it has ended
	locks      []api.Lock      // that of the name, and those of its shards
	roster     api.Lock
	plainRunOn string // the host of a job's last run, if that has not used the job's record
	members    []cluster.Member
}

// Work returns what runs under name, and what would ignore its suspension.
func (k *Keeper) Work(ctx context.Context, name string) (api.Work, error) {
	if k == nil {
		return api.Work{}, leases.NoRedisProblem()
	}
	s, err := k.survey(ctx, name)
	if err != nil {
		return api.Work{}, leases.Problem(name, err)
	}
	work := s.work()
	if work.Known {
		return work, nil
	}
	declared, err := k.cfg.Declared(ctx)
	work.Known = declared.Has(name)
	return work, leases.Problem(name, err)
}

func (k *Keeper) survey(ctx context.Context, name string) (survey, error) {
	c := k.cfg.Locks
	s := survey{name: name, members: k.cfg.View().Members}
	runs, _, err := jobs.Ledger(c).LatestRuns(ctx, []string{name}, recentRuns) // before the record, which a job writes first
	if err != nil {
		return s, err
	}
	job, err := jobs.ReadJob(ctx, c, name)
	if err != nil {
		return s, err
	}
	kind, err := jobs.Ledger(c).WatchedKind(ctx, name)
	if err != nil {
		return s, err
	}
	s.suspension = job.Suspension
	s.isRecorded = job.Record != nil || job.Suspension != nil || kind != ""
	last := slices.IndexFunc(runs[name], func(r ledger.Run) bool { return !r.Maintenance })
	if kind == ledger.KindPeriodic && last >= 0 && !jobs.IsInRecord(runs[name][last], job) {
		s.plainRunOn = runs[name][last].Node
	}
	roster, err := c.Inspect(ctx, api.RosterLock(name))
	if err != nil && !errors.Is(err, lockclient.ErrBadName) { // a long name has no roster
		return s, err
	}
	s.roster = lockinfo.APILock(roster)
	names := []string{name}
	for i := range s.shards() {
		names = append(names, elector.LockName(name, api.MaxShards, i))
	}
	infos, err := lockclient.Private(private.LockOptions{}).InspectAll(ctx, c, names)
	for _, info := range infos {
		s.locks = append(s.locks, lockinfo.APILock(info))
	}
	return s, err
}

func (s survey) shards() int {
	shards := elector.ShardsOnRoster(s.roster)
	for _, m := range s.members {
		for _, c := range m.Candidates {
			if c.Election == s.name {
				shards = max(shards, c.Shards)
			}
		}
	}
	return shards
}

// obeys reports whether a process that asks for a lock in this role reads the suspension.
func obeys(role api.Role) bool {
	return slices.Contains([]api.Role{api.RoleJob, api.RoleLeader, api.RoleShard, api.RoleFixedLeader}, role)
}

func isShard(lock api.Lock) bool {
	return slices.ContainsFunc(lock.Holds(), func(h api.LockHold) bool { return h.Role == api.RoleShard }) ||
		slices.ContainsFunc(lock.Waiters, func(w api.LockWaiter) bool { return w.Role == api.RoleShard })
}

func (s survey) work() api.Work {
	w := api.Work{Known: s.isRecorded || len(s.roster.Holds()) > 0, Running: []api.LockHolder{}, Obstacles: []string{}}
	for _, lock := range s.locks {
		if lock.Name == s.name && isShard(lock) {
			return api.Work{Running: []api.LockHolder{}, Obstacles: []string{"it is a single shard, and only a whole election can be suspended"}, Known: true}
		}
		for _, waiter := range lock.Waiters {
			w.Known = w.Known || obeys(waiter.Role)
		}
		for _, hold := range lock.Holds() {
			if hold.Released {
				continue
			}
			w.Known = w.Known || obeys(hold.Role)
			isListed := slices.ContainsFunc(w.Running, func(h api.LockHolder) bool { return h.Node == hold.Node && h.PID == hold.PID })
			if obeys(hold.Role) && !isListed {
				w.Running = append(w.Running, hold.LockHolder)
			}
		}
	}
	if s.plainRunOn != "" {
		w.Obstacles = append(w.Obstacles, fmt.Sprintf(
			"its last run, on %s, came from `peer lock` or a program, which ignore suspensions: make sure that all hosts now start it with `peer job`",
			s.plainRunOn))
	}
	for _, m := range s.members {
		s.examineMember(m, &w)
	}
	slices.Sort(w.Obstacles)
	w.Obstacles = slices.Compact(w.Obstacles)
	return w
}

func (s survey) examineMember(m cluster.Member, w *api.Work) {
	if !m.Live() {
		return
	}
	for _, c := range m.Candidates {
		if c.Election != s.name {
			continue
		}
		w.Known = true
		lacksRedis := c.State != nil && c.State.Ineligible == string(api.IneligibleNoRedis)
		if !lacksRedis && !slices.ContainsFunc(s.roster.Holds(), func(h api.LockHold) bool { return h.Node == m.Name }) {
			w.Obstacles = append(w.Obstacles,
				fmt.Sprintf("the candidate on %s is not listed in this Redis: unless it has only just started, it keeps its locks elsewhere", m.Name))
		}
	}
}
