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
	"github.com/peerhq/peer/internal/warning"
	"github.com/peerhq/peer/lockclient"
)

const (
	// splitCheckMembers is how many members an agent compares its Redis with: its successors in a
	// ring ordered by name. The work per agent therefore does not grow with the cluster. Any split
	// is still found, because somewhere in the ring two neighbours differ.
	splitCheckMembers = 4
	// A member is first probed after splitCheckInterval, and then with exponential backoff up to
	// maxSplitCheckInterval, until it is found to share this agent's locks.
	splitCheckInterval    = 2 * time.Second
	maxSplitCheckInterval = time.Minute
)

// A markRange holds the marks that this agent read from Redis before and after it probed other
// members. A mark is the fencing token of a test lock (see lockclient.Client.Mark). A member
// that shares this agent's locks reports a mark within the range, however its Redis URL is
// spelt.
type markRange struct{ first, last uint64 }

// probeMembers tests the connections to members and fetches their reports. It writes a new mark to
// Redis before the probes, and reads the latest mark after them.
func (dr *Doctor) probeMembers(ctx context.Context, members []cluster.Member) ([]cluster.Reach, markRange) {
	first := dr.redisMark(ctx, (*lockclient.Client).Mark)
	results := dr.cfg.Cluster.Reach(ctx, members)
	return results, markRange{first, dr.redisMark(ctx, (*lockclient.Client).Marked)}
}

// excludes reports whether the mark in remote lies outside m, which proves that the member who sent
// remote stores its locks elsewhere. It returns false if a mark is missing, or Redis has lost data
// meanwhile.
func (m markRange) excludes(remote memberReport) bool {
	known := m.first != 0 && m.last >= m.first && remote.RedisMark != 0
	outside := remote.RedisMark < m.first || remote.RedisMark > m.last
	return known && outside
}

// A lockPlace is where a member stores its locks.
type lockPlace struct {
	keyspace string // from its settings
	primary  string // the server that the Sentinels name, if any
}

func (dr *Doctor) lockPlace() lockPlace {
	place := lockPlace{keyspace: dr.keyspace}
	if dr.cfg.Forecast != nil {
		place.primary = dr.cfg.Forecast().Primary
	}
	return place
}

// splitWarning returns the warning that two members do not share their locks. subject names the
// other member, and remote is its report. self is this member's name, and ours is where it stores its locks.
func splitWarning(subject string, remote memberReport, self string, ours lockPlace) api.Warning {
	const sentinelFix = "make every Sentinel monitor the same primary, by its address on the network (not 127.0.0.1)"
	b := remote.Locks.Backend
	theirs := lockPlace{cmp.Or(b.Keyspace, b.Addr), remote.RedisPrimary}
	w := api.Warning{Code: warning.RedisDiffers, Text: fmt.Sprintf("%s does not see the locks of %s, so both can hold the same lock: ", subject, self)}
	switch {
	case theirs.keyspace != ours.keyspace:
		w.Text += fmt.Sprintf("its locks are at %s, and those of %s at %s", theirs.keyspace, self, ours.keyspace)
		w.Fix = "set redis.url on all hosts to the same Redis server and database (not 127.0.0.1), and use the same redis.prefix"
	case ours.primary == "":
		w.Text += fmt.Sprintf("both use %s, but that leads to a different server on each host", ours.keyspace)
		w.Fix = "give redis.url an address that leads to the same Redis server from all hosts (not 127.0.0.1)"
	case theirs.primary != "" && theirs.primary != ours.primary:
		w.Text += fmt.Sprintf("its Sentinels name the primary %s, and those of %s name %s", theirs.primary, self, ours.primary)
		w.Fix = sentinelFix
	default:
		w.Text += fmt.Sprintf("the Sentinels name the primary %s, but that leads to a different server on each host", ours.primary)
		w.Fix = sentinelFix
	}
	return w
}

// A lockComparison tracks whether one other member shares this agent's locks.
type lockComparison struct {
	resolved   bool // the member shares the locks or has no Redis; no more probes
	mismatches int  // a single mismatch may come from a failover, so two are needed
	warning    api.Warning
	majority   []api.Warning // the warning about its redis.majority_of, if any; a change needs a restart
	backoff    time.Duration
	nextCheck  time.Time
}

// watchSplits periodically probes the members that follow this one in name order, and publishes a
// warning for each that does not share this agent's locks. It runs until ctx is done.
func (dr *Doctor) watchSplits(ctx context.Context) {
	comparisons := map[cluster.Instance]*lockComparison{}
	for {
		// Fencing tokens, and so marks, derive from the Redis server's clock. Two agents that wrote
		// marks to different servers at the same instant could get equal marks. Jitter makes that
		// unlikely.
		jitter := rand.N(splitCheckInterval / 4)
		select {
		case <-ctx.Done():
			return
		case <-time.After(splitCheckInterval - jitter):
		}
		members := successors(dr.cfg.Cluster.View())
		previous := comparisons
		comparisons = map[cluster.Instance]*lockComparison{}
		var due []cluster.Member
		for _, m := range members {
			c := cmp.Or(previous[m.Instance], &lockComparison{backoff: splitCheckInterval / 2})
			comparisons[m.Instance] = c
			if !c.resolved && !time.Now().Before(c.nextCheck) {
				due = append(due, m)
			}
		}
		if len(due) > 0 {
			results, marks := dr.probeMembers(ctx, due)
			for _, r := range results {
				c := comparisons[r.Member.Instance]
				c.update(r, marks, dr.cfg.Name, dr.lockPlace())
				if w, differs := dr.compareMajority(r.Member.Name, r); differs {
					c.majority = []api.Warning{w}
				}
			}
		}
		var warnings []api.Warning
		for _, m := range members {
			c := comparisons[m.Instance]
			if !c.resolved && c.mismatches > 1 {
				warnings = append(warnings, c.warning)
			}
			warnings = append(warnings, c.majority...)
		}
		dr.splitWarnings.Store(&warnings)
	}
}

// update records the result of one probe and schedules the next.
func (c *lockComparison) update(r cluster.Reach, marks markRange, self string, ours lockPlace) {
	remote, _ := parseReport(r)
	// Only an exact match proves that the locks are shared: a different Redis server may have
	// produced a mark inside the range at the same time.
	exactMatch := remote.RedisMark == marks.first || remote.RedisMark == marks.last
	same := remote.RedisMark != 0 && exactMatch
	c.resolved = same || remote.Locks.Backend.Kind == api.BackendNone
	if marks.excludes(remote) {
		c.mismatches++
		c.warning = splitWarning(r.Member.Name, remote, self, ours)
	}
	c.nextCheck = time.Now().Add(c.backoff)
	c.backoff = min(2*c.backoff, maxSplitCheckInterval)
}

// Warnings returns a warning for each member that was found not to share this agent's locks, or its
// redis.majority_of.
func (dr *Doctor) Warnings() []api.Warning {
	return *cmp.Or(dr.splitWarnings.Load(), new([]api.Warning))
}

// successors returns up to splitCheckMembers live members that follow this one in name order,
// wrapping around.
func successors(v *cluster.View) (out []cluster.Member) {
	self := slices.IndexFunc(v.Members, func(m cluster.Member) bool { return m.Self })
	for i := 1; i < len(v.Members) && len(out) < splitCheckMembers; i++ {
		if m := v.Members[(self+i)%len(v.Members)]; m.Live() {
			out = append(out, m)
		}
	}
	return out
}
