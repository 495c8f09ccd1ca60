package agent

import (
	"sync/atomic"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/internal/jobs/expected"
	"github.com/peerhq/peer/agent/internal/jobs/records"
	"github.com/peerhq/peer/agent/internal/jobs/suspension"
	"github.com/peerhq/peer/agent/internal/sidefile"
)

// jobLayer owns what an agent keeps for jobs, on top of its locks. If Redis is not configured, only locks and
// membership are set.
type jobLayer struct {
	locks      *locking
	membership *membership

	records     *records.Store
	suspensions *suspension.Keeper
	expected    *expected.Reader // reads the elections and jobs that have a history
	isStarted   atomic.Bool      // the three fields above are set
}

// start must follow the start of the locks.
func (jl *jobLayer) start(logger hclog.Logger, dataDir string) {
	lk := jl.locks
	if lk.client == nil {
		return
	}
	lc := lk.cfg.locks()
	jl.records = records.New(records.Config{
		Locks: lk.client, Node: lc.Node, Authorize: lk.leases.Authorize, OnChange: func() { jl.expected.Invalidate() },
	})
	jl.suspensions = suspension.Start(suspension.Config{
		Locks: lk.client, Keyspace: lc.Keyspace(), IsAgreed: func() bool { return lk.vote.Refusal() == nil },
		Declared: jl.records.Declared, Node: lc.Node, View: jl.membership.cluster.View,
		File: sidefile.Config{Dir: dataDir, FS: lk.cfg.Seams.FS, Logger: logger},
	})
	jl.expected = expected.NewReader(jl.readSnapshot)
	jl.expected.Remember(lk.client)
	jl.isStarted.Store(true)
}

func (jl *jobLayer) stop() {
	if jl.isStarted.Load() {
		jl.suspensions.Stop()
		jl.expected.Close()
	}
}

// delaysLocks reports whether this host's suspensions may have yet to move to a new Redis. Until they have, a new
// lock could start a job that is suspended. The move takes a moment after the vote has agreed.
func (jl *jobLayer) delaysLocks() bool { return !jl.isStarted.Load() || jl.suspensions.IsMoving() }
