package agent

import (
	"context"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/jobs/expected"
	"github.com/peerhq/peer/agent/internal/jobs/records"
	"github.com/peerhq/peer/agent/internal/leases"
	"github.com/peerhq/peer/agent/internal/status"
	"github.com/peerhq/peer/internal/app/lockinfo"
)

// readExpected returns what Redis shows of the elections and jobs that have a history. It may be a second old.
func (lk *locking) readExpected() (s expected.Snapshot) {
	switch {
	case lk.client == nil:
		return s
	case lk.stats().LastError != nil:
		return lk.completeSnapshot(lk.expected.WithoutRedis())
	}
	return lk.completeSnapshot(lk.expected.Snapshot())
}

// readSnapshot reads those elections and jobs now.
func (lk *locking) readSnapshot(ctx context.Context) (expected.Snapshot, error) {
	suspensions, _ := lk.suspensions.Sync(ctx) // if Redis is down, the next read fails too
	crontabs, err := lk.records.Declared(ctx)
	if err != nil {
		return expected.Snapshot{}, err
	}
	return expected.Read(ctx, lk.client, suspensions, crontabs, expected.AnnouncedLocks(lk.membership.cluster.View()))
}

// completeSnapshot adds what the agent knows without a call to Redis.
func (lk *locking) completeSnapshot(s expected.Snapshot) expected.Snapshot {
	if st := lk.stats(); st.LastError == nil || lockinfo.IsPause(st.LastError) {
		s.Majority = lk.majorityState(st)
	}
	s.Suspensions = lk.suspensions.Known()
	ms := lk.membership
	s.HostLosses = ms.losses.Losses(ms.cluster.Stats().Unseen, ms.started)
	return s
}

// Jobs reads the watched jobs.
func (lk *locking) Jobs(ctx context.Context) (api.Jobs, error) {
	if lk.client == nil {
		return api.Jobs{}, leases.NoRedisProblem()
	}
	s, err := lk.expected.ReadNow(ctx)
	return lk.completeSnapshot(s).Jobs(), leases.Problem("", err)
}

// RecentJobs returns the watched jobs that the status would find.
func (lk *locking) RecentJobs() (api.Jobs, bool) {
	s := lk.readExpected()
	return s.Jobs(), s.Unknown == nil
}

// recordedElections returns the elections that the status would find in the history.
func (lk *locking) recordedElections(problems []api.StatusProblem) []api.ShardSet {
	return lk.readExpected().RecordedElections(problems)
}

// alertsBackend serves the routes of `peer alerts`.
type alertsBackend struct {
	*records.Store
	monitor *monitor
}

// Alerts reuses no snapshot, or a host would tell the end of a problem that another host has just found.
func (b alertsBackend) Alerts(ctx context.Context) api.Alerts {
	lk := b.monitor.locks
	var s expected.Snapshot
	if lk.client != nil {
		err := lk.stats().LastError
		if err == nil {
			s, err = lk.expected.ReadNow(ctx)
		}
		if err != nil {
			s = lk.expected.WithoutRedis()
		}
		s = lk.completeSnapshot(s)
	}
	in := b.monitor.inputs(s)
	return status.Alerts(status.Build(in), in)
}
