package election

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/elector"
)

// RedisOnly is a leader election whose candidates, the processes that compete for the leadership,
// are not announced through gossip. It is reconstructed from its two locks in Redis: the leader
// lock NAME, and the shared lock NAME/.candidates, which other packages call the roster.
type RedisOnly struct {
	Name           string
	ReadAt         time.Time // when the locks were read
	LeaderLock     api.Lock  // held by the leader; the other candidates wait for it
	CandidatesLock api.Lock  // the shared lock NAME/.candidates, held by the leader and by candidates whose work keeps failing
}

// FindRedisOnly returns the single-leader elections among locks, sorted by name. It
// recognizes one by its roster, whose number of slots (the limit on its holders) distinguishes a
// single-leader election from a sharded one.
func FindRedisOnly(locks []api.Lock, readAt time.Time) []RedisOnly {
	byName := map[string]api.Lock{}
	for _, l := range locks {
		byName[l.Name] = l
	}
	var out []RedisOnly
	for _, l := range locks {
		name, ok := strings.CutSuffix(l.Name, api.RosterLock(""))
		if p := (RedisOnly{Name: name, ReadAt: readAt, LeaderLock: byName[name], CandidatesLock: l}); ok && elector.IsLeaderRoster(l) && p.hasCandidates() {
			out = append(out, p)
		}
	}
	slices.SortFunc(out, func(a, b RedisOnly) int { return cmp.Compare(a.Name, b.Name) })
	return out
}

// hasCandidates reports whether any candidate leads, waits or keeps failing. A failing candidate
// holds the shared lock NAME/.candidates with the Command api.IneligibleFailing. Other holders of
// that lock do not prove that a candidate exists, because a leader that has exited stays a holder
// until its lease expires.
func (p RedisOnly) hasCandidates() bool {
	failing := slices.ContainsFunc(p.CandidatesLock.Holds(), func(hold api.LockHold) bool { return hold.Command == string(api.IneligibleFailing) })
	return failing || len(p.LeaderLock.Holds()) > 0 || len(p.LeaderLock.Waiters) > 0
}

// ShardSet converts p to the API's description of an election, in which the leader is the owner of
// the only shard. The result has Plain set, which is the API's flag for a Redis-only election.
func (p RedisOnly) ShardSet() api.ShardSet {
	out := api.ShardSet{Name: p.Name, Plain: true, Shards: make([]api.Shard, 1), Hosts: []api.ShardHost{}, Unowned: []int{0}, Conflicts: []api.ShardConflict{}}
	hosts := map[string]*api.ShardHost{}
	host := func(node string) *api.ShardHost {
		if hosts[node] == nil {
			hosts[node] = &api.ShardHost{Node: node, State: api.StateAlive}
		}
		return hosts[node]
	}
	for _, h := range slices.Backward(p.LeaderLock.Holds()) { // of several concurrent leaders the oldest is shown
		host(h.Node).Owned++
		out.Shards[0] = ownedShard(h.Node, h.Fence)
		out.Unowned = []int{}
	}
	for _, w := range p.LeaderLock.Waiters {
		host(w.Node)
	}
	for _, hold := range p.CandidatesLock.Holds() {
		if hold.Command == string(api.IneligibleFailing) {
			h := host(hold.Node)
			h.Ineligible = api.IneligibleFailing
			h.Reason = "its workers keep failing"
		}
	}
	for _, node := range slices.Sorted(maps.Keys(hosts)) {
		out.Hosts = append(out.Hosts, *hosts[node])
	}
	return out
}

// ownedShard returns a shard that the member called node owns. A fence (fencing token) is the Unix
// time in microseconds at which the lock was granted, so it also gives Since.
func ownedShard(node string, fence uint64) api.Shard {
	return api.Shard{Node: node, Fence: fence, Since: new(time.UnixMicro(int64(fence)).UTC())}
}
