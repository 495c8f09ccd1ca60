package doctor

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/lockclient"
)

// RedisDiffers is the code of the warning and the finding that a member has other locks.
const RedisDiffers = "redis_differs"

const (
	// splitPeers is with how many members an agent compares its locks: the next ones by name. So
	// its work does not grow with the cluster, and every split has a member that reports it.
	splitPeers = 4
	// A member is asked after splitEvery, and then at doubling intervals up to splitRarely until
	// it is found to have the same locks.
	splitEvery  = 2 * time.Second
	splitRarely = time.Minute
)

// marks are this agent's marks in Redis from before and after it asked members. A member with the
// same locks reports one between them, however its URL is spelt.
type marks struct{ first, last uint64 }

// reach tests the connections to members, and fetches their reports.
func (dr *Doctor) reach(ctx context.Context, members []cluster.Member) ([]cluster.Reach, marks) {
	first := dr.redisMark(ctx, (*lockclient.Client).Mark)
	ways := dr.cfg.Cluster.Reach(ctx, members)
	return ways, marks{first, dr.redisMark(ctx, (*lockclient.Client).Marked)}
}

// differ reports whether theirs is from a member with other locks. It is false if a mark is
// missing, or Redis has lost data meanwhile.
func (m marks) differ(theirs report) bool {
	known := m.first != 0 && m.last >= m.first && theirs.RedisMark != 0
	return known && (theirs.RedisMark < m.first || theirs.RedisMark > m.last)
}

// splitWarning describes a member that has other locks than self, whose are at keyspace.
func splitWarning(subject string, theirs report, self, keyspace string) api.Warning {
	b := theirs.Locks.Backend
	return api.Warning{
		Code: RedisDiffers,
		Text: fmt.Sprintf("%s does not see the locks of %s, so both can hold the same one: its locks are at %s, and those of %[2]s at %[4]s", subject, self, cmp.Or(b.Keyspace, b.Addr), keyspace),
		Fix:  "set redis.url on all hosts to the same Redis and database, not to 127.0.0.1, and redis.prefix to the same text",
	}
}

// A comparison is what is known of the locks of one member.
type comparison struct {
	settled bool // it has the same locks, or none
	strikes int  // differences found; one alone may come from a failover
	warning api.Warning
	pause   time.Duration
	next    time.Time
}

// watchSplits finds members that have other locks than this agent, until ctx is done.
func (dr *Doctor) watchSplits(ctx context.Context) {
	known := map[cluster.Instance]*comparison{}
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(splitEvery - rand.N(splitEvery/4)): // marks are times: no two agents in step
		}
		peers := successors(dr.cfg.Cluster.View())
		before := known
		known = map[cluster.Instance]*comparison{}
		var due []cluster.Member
		for _, m := range peers {
			c := cmp.Or(before[m.Instance], &comparison{pause: splitEvery / 2})
			if known[m.Instance] = c; !c.settled && !time.Now().Before(c.next) {
				due = append(due, m)
			}
		}
		if len(due) > 0 {
			ways, marks := dr.reach(ctx, due)
			for _, r := range ways {
				known[r.Member.Instance].update(r, marks, dr.cfg.Name, dr.keyspace)
			}
		}
		var warnings []api.Warning
		for _, m := range peers {
			if c := known[m.Instance]; !c.settled && c.strikes > 1 {
				warnings = append(warnings, c.warning)
			}
		}
		dr.splits.Store(&warnings)
	}
}

func (c *comparison) update(r cluster.Reach, m marks, self, keyspace string) {
	theirs, _ := reportOf(r)
	// A mark between the two proves nothing: another Redis may have made it at that time.
	same := theirs.RedisMark != 0 && (theirs.RedisMark == m.first || theirs.RedisMark == m.last)
	c.settled = same || theirs.Locks.Backend.Kind == api.BackendNone
	if m.differ(theirs) {
		c.strikes++
		c.warning = splitWarning(r.Member.Name, theirs, self, keyspace)
	}
	c.next = time.Now().Add(c.pause)
	c.pause = min(2*c.pause, splitRarely)
}

// Warnings returns the members that were found to have other locks than this agent.
func (dr *Doctor) Warnings() []api.Warning {
	return *cmp.Or(dr.splits.Load(), new([]api.Warning))
}

// successors returns the splitPeers live members that follow this one by name, wrapping around.
func successors(v *cluster.View) (out []cluster.Member) {
	self := slices.IndexFunc(v.Members, func(m cluster.Member) bool { return m.Self })
	for i := 1; i < len(v.Members) && len(out) < splitPeers; i++ {
		if m := v.Members[(self+i)%len(v.Members)]; m.Live() {
			out = append(out, m)
		}
	}
	return out
}
