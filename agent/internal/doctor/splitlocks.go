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
	// splitCheckMembers is with how many members an agent compares its locks: the next ones by name. So
	// its work does not grow with the cluster, and every split has a member that reports it.
	splitCheckMembers = 4
	// A member is asked after splitEvery, and then at doubling intervals up to splitRarely until
	// it is found to have the same locks.
	splitCheckInterval    = 2 * time.Second
	maxSplitCheckInterval = time.Minute
)

// markRange are this agent's marks in Redis from before and after it asked members. A member with the
// same locks reports one between them, however its URL is spelt.
type markRange struct{ first, last uint64 }

// probeMembers tests the connections to members, and fetches their reports.
func (dr *Doctor) probeMembers(ctx context.Context, members []cluster.Member) ([]cluster.Reach, markRange) {
	first := dr.redisMark(ctx, (*lockclient.Client).Mark)
	results := dr.cfg.Cluster.Reach(ctx, members)
	return results, markRange{first, dr.redisMark(ctx, (*lockclient.Client).Marked)}
}

// excludes reports whether theirs is from a member with other locks. It is false if a mark is
// missing, or Redis has lost data meanwhile.
func (m markRange) excludes(remote memberReport) bool {
	known := m.first != 0 && m.last >= m.first && remote.RedisMark != 0
	return known && (remote.RedisMark < m.first || remote.RedisMark > m.last)
}

// splitWarning describes a member that has other locks than self, whose are at keyspace.
func splitWarning(subject string, remote memberReport, self, keyspace string) api.Warning {
	b := remote.Locks.Backend
	return api.Warning{
		Code: RedisDiffers,
		Text: fmt.Sprintf("%s does not see the locks of %s, so both can hold the same one: its locks are at %s, and those of %[2]s at %[4]s", subject, self, cmp.Or(b.Keyspace, b.Addr), keyspace),
		Fix:  "set redis.url on all hosts to the same Redis and database, not to 127.0.0.1, and redis.prefix to the same text",
	}
}

// A lockComparison is what is known of the locks of one member.
type lockComparison struct {
	settled    bool // it has the same locks, or none
	mismatches int  // differences found; one alone may come from a failover
	warning    api.Warning
	backoff    time.Duration
	nextCheck  time.Time
}

// watchSplits finds members that have other locks than this agent, until ctx is done.
func (dr *Doctor) watchSplits(ctx context.Context) {
	comparisons := map[cluster.Instance]*lockComparison{}
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(splitCheckInterval - rand.N(splitCheckInterval/4)): // marks are times: no two agents in step
		}
		members := successors(dr.cfg.Cluster.View())
		previous := comparisons
		comparisons = map[cluster.Instance]*lockComparison{}
		var due []cluster.Member
		for _, m := range members {
			c := cmp.Or(previous[m.Instance], &lockComparison{backoff: splitCheckInterval / 2})
			if comparisons[m.Instance] = c; !c.settled && !time.Now().Before(c.nextCheck) {
				due = append(due, m)
			}
		}
		if len(due) > 0 {
			results, marks := dr.probeMembers(ctx, due)
			for _, r := range results {
				comparisons[r.Member.Instance].update(r, marks, dr.cfg.Name, dr.keyspace)
			}
		}
		var warnings []api.Warning
		for _, m := range members {
			if c := comparisons[m.Instance]; !c.settled && c.mismatches > 1 {
				warnings = append(warnings, c.warning)
			}
		}
		dr.splitWarnings.Store(&warnings)
	}
}

func (c *lockComparison) update(r cluster.Reach, m markRange, self, keyspace string) {
	remote, _ := parseReport(r)
	// A mark between the two proves nothing: another Redis may have made it at that time.
	same := remote.RedisMark != 0 && (remote.RedisMark == m.first || remote.RedisMark == m.last)
	c.settled = same || remote.Locks.Backend.Kind == api.BackendNone
	if m.excludes(remote) {
		c.mismatches++
		c.warning = splitWarning(r.Member.Name, remote, self, keyspace)
	}
	c.nextCheck = time.Now().Add(c.backoff)
	c.backoff = min(2*c.backoff, maxSplitCheckInterval)
}

// Warnings returns the members that were found to have other locks than this agent.
func (dr *Doctor) Warnings() []api.Warning {
	return *cmp.Or(dr.splitWarnings.Load(), new([]api.Warning))
}

// successors returns the splitPeers live members that follow this one by name, wrapping around.
func successors(v *cluster.View) (out []cluster.Member) {
	self := slices.IndexFunc(v.Members, func(m cluster.Member) bool { return m.Self })
	for i := 1; i < len(v.Members) && len(out) < splitCheckMembers; i++ {
		if m := v.Members[(self+i)%len(v.Members)]; m.Live() {
			out = append(out, m)
		}
	}
	return out
}
