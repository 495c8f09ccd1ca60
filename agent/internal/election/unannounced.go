package election

import (
	"context"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cluster"
)

// A leader without a service needs no agent, so gossip may show only its standbys. The Monitor then reads
// the leader from its lock, rather than report a stall.

const (
	// lookupInterval is the time between two reads of such a lock. Every agent reads it, and several reads
	// fit into stall.Threshold.
	lookupInterval = 5 * time.Second
	// lookupTimeout bounds all reads of one observation.
	lookupTimeout = observeInterval / 2
)

// An InspectFunc reads the holders of a lock from Redis.
type InspectFunc func(ctx context.Context, name string) (api.Lock, error)

// A leaderLookup is the last read of the lock of an election in which gossip shows no leader.
type leaderLookup struct {
	at     time.Time
	leader api.Shard // zero unless a host without an announced candidate holds the lock
}

// findUnannounced updates the lookups, and publishes their results for ShardSets.
func (m *Monitor) findUnannounced(ctx context.Context, inspect InspectFunc) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	leaders := map[string]api.Shard{}
	for name, w := range m.elections {
		switch {
		case inspect == nil, w.shardCount > 0, w.set.Service != "", len(w.set.Unowned) == 0:
			w.lookup = leaderLookup{}
		case time.Since(w.lookup.at) >= lookupInterval:
			lock, _ := inspect(ctx, name) // without Redis, nobody leads for long
			w.lookup = leaderLookup{time.Now(), w.unannouncedHolder(lock)}
		}
		if w.lookup.leader.Node != "" {
			leaders[name] = w.lookup.leader
		}
	}
	m.unannounced.Store(&leaders)
}

func (w *watchedElection) unannouncedHolder(lock api.Lock) api.Shard {
	for _, h := range lock.Holds() {
		if !slices.ContainsFunc(w.candidates, func(c api.Candidate) bool { return c.Node == h.Node }) {
			return ownedShard(h.Node, h.Fence)
		}
	}
	return api.Shard{}
}

// withUnannounced returns the candidates of w, including a leader that only Redis shows.
func (w *watchedElection) withUnannounced() []api.Candidate {
	leader := w.lookup.leader
	if leader.Node == "" {
		return w.candidates
	}
	return append(slices.Clip(w.candidates), api.Candidate{ID: leader.Node, Owned: []api.Owned{{Fence: leader.Fence}}})
}

// ShardSets is like the function ShardSets, and also names the leaders that only Redis shows, which the
// Hosts do not count. It marks each owner whose member is not alive.
func (m *Monitor) ShardSets(v *cluster.View) []api.ShardSet {
	sets := ShardSets(v)
	leaders := *m.unannounced.Load()
	for i, set := range sets {
		if leader, found := leaders[set.Name]; found && slices.Equal(set.Unowned, []int{0}) {
			sets[i].Shards[0] = leader
			sets[i].Unowned = []int{}
		}
	}
	markAbsentOwners(sets, v)
	return sets
}

// markAbsentOwners sets the State of each shard whose owner is a member that is not alive.
func markAbsentOwners(sets []api.ShardSet, v *cluster.View) {
	states := map[string]api.State{}
	for i := range v.Members {
		if m := &v.Members[i]; states[m.Name] != api.StateAlive { // if two members have one name, prefer the live one
			states[m.Name] = api.State(m.State)
		}
	}
	for _, set := range sets {
		for i, shard := range set.Shards {
			if state := states[shard.Node]; state != api.StateAlive {
				set.Shards[i].State = state
			}
		}
	}
}
