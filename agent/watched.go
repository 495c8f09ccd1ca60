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
func (jl *jobLayer) readExpected() (s expected.Snapshot) {
	switch {
	case jl.locks.client == nil:
		return s
	case jl.locks.stats().LastError != nil:
		return jl.completeSnapshot(jl.expected.WithoutRedis())
	}
	return jl.completeSnapshot(jl.expected.Snapshot())
}

// readSnapshot reads those elections and jobs now.
func (jl *jobLayer) readSnapshot(ctx context.Context) (expected.Snapshot, error) {
	suspensions, _ := jl.suspensions.Sync(ctx) // if Redis is down, the next read fails too
	crontabs, err := jl.records.Declared(ctx)
	if err != nil {
		return expected.Snapshot{}, err
	}
	return expected.Read(ctx, jl.locks.client, suspensions, crontabs, expected.AnnouncedLocks(jl.membership.cluster.View()))
}

// completeSnapshot adds what the agent knows without a call to Redis.
func (jl *jobLayer) completeSnapshot(s expected.Snapshot) expected.Snapshot {
	if st := jl.locks.stats(); st.LastError == nil || lockinfo.IsPause(st.LastError) {
		s.Majority = jl.locks.majorityState(st)
	}
	s.Suspensions = jl.suspensions.Known()
	ms := jl.membership
	s.HostLosses = ms.losses.Losses(ms.cluster.Stats().Unseen, ms.started)
	return s
}

// Jobs reads the watched jobs.
func (jl *jobLayer) Jobs(ctx context.Context) (api.Jobs, error) {
	if jl.locks.client == nil {
		return api.Jobs{}, leases.NoRedisProblem()
	}
	s, err := jl.expected.ReadNow(ctx)
	return jl.completeSnapshot(s).Jobs(), leases.Problem("", err)
}

// RecentJobs returns the watched jobs that the status would find.
func (jl *jobLayer) RecentJobs() (api.Jobs, bool) {
	s := jl.readExpected()
	return s.Jobs(), s.Unknown == nil
}

// recordedElections returns the elections that the status would find in the history.
func (jl *jobLayer) recordedElections(problems []api.StatusProblem) []api.ShardSet {
	return jl.readExpected().RecordedElections(problems)
}

// alertsBackend serves the routes of `peer alerts`.
type alertsBackend struct {
	*records.Store
	monitor *monitor
}

// Alerts reuses no snapshot, or a host would tell the end of a problem that another host has just found.
func (b alertsBackend) Alerts(ctx context.Context) api.Alerts {
	jl := b.monitor.jobs
	var s expected.Snapshot
	if jl.locks.client != nil {
		err := jl.locks.stats().LastError
		if err == nil {
			s, err = jl.expected.ReadNow(ctx)
		}
		if err != nil {
			s = jl.expected.WithoutRedis()
		}
		s = jl.completeSnapshot(s)
	}
	in := b.monitor.inputs(s)
	return status.Alerts(status.Build(in), in)
}
