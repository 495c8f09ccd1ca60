package sameredis

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/memberreport"
	"github.com/peerhq/peer/cluster"
)

// Every agent compares its Redis with that of the same few members, the jury, and grants locks only if most
// of them share it. So at most one group of hosts grants, and the work per agent does not grow with the cluster.

const (
	// jurySize makes every member of a small cluster a juror, and keeps seven wrong hosts from stopping the
	// others in a large one.
	jurySize = 15
	// A juror is first probed after splitCheckInterval, and then with exponential backoff up to
	// maxSplitCheckInterval, until it is found to share this agent's locks. While locks are refused, the limit
	// is maxRefusedCheckInterval.
	splitCheckInterval      = 2 * time.Second
	maxSplitCheckInterval   = time.Minute
	maxRefusedCheckInterval = 8 * time.Second
	// While new locks wait for the first comparison, the agent looks for jurors every firstCheckInterval, and
	// does not back off.
	firstCheckInterval = 100 * time.Millisecond
	// votePatience is how long the first comparison waits for a juror that does not respond, or whose Redis is down.
	// After a power cut, a host with the wrong database may reconnect to Redis a few seconds before the others.
	votePatience = 10 * time.Second
	// probeSpacing limits a new juror of a large cluster to about a hundred probes a second.
	probeSpacing = 10 * time.Millisecond
	// maxSplitWarnings keeps the status short when every host has a Redis of its own.
	maxSplitWarnings = 4
)

// juryOf returns the live members whose names have the lowest hashes. Hosts that were set up alike often have
// similar names, so the order of the names would make a poor sample.
func juryOf(v *cluster.View) []cluster.Member {
	live := slices.DeleteFunc(slices.Clone(v.Members), func(m cluster.Member) bool { return !m.Live() })
	slices.SortFunc(live, func(a, b cluster.Member) int {
		return cmp.Compare(xxhash.Sum64String(a.Name), xxhash.Sum64String(b.Name))
	})
	jury := live[:min(len(live), jurySize)]
	slices.SortFunc(jury, func(a, b cluster.Member) int { return cmp.Compare(a.Name, b.Name) })
	return jury
}

// A lockComparison tracks whether one other member shares this agent's locks.
type lockComparison struct {
	instance   cluster.Instance // the run of the member that is compared
	shares     bool             // it shares the locks
	abstains   bool             // it has no Redis, or none that works
	resolved   bool             // no more probes are needed
	mismatches int              // a single mismatch may come from a failover, so two are needed
	warning    api.Warning
	settings   []api.Warning // the warning about its settings, if any; a change needs a restart
	backoff    time.Duration
	nextCheck  time.Time
	firstAsked time.Time // the first probe for which this agent's own Redis worked
}

// mayYetDiffer reports whether the first comparison still waits for this vote.
func (c *lockComparison) mayYetDiffer() bool {
	hasHadItsTime := !c.firstAsked.IsZero() && time.Since(c.firstAsked) >= votePatience
	return !c.resolved && !hasHadItsTime
}

func (c *lockComparison) differs() bool { return c.mismatches > 1 && !c.abstains }

// update records the result of one probe and schedules the next, after at most maxBackoff.
func (c *lockComparison) update(r cluster.Reach, marks MarkRange, self string, ours lockPlace, maxBackoff time.Duration) {
	remote, answered := memberreport.Parse(r)
	if marks.First != 0 && c.firstAsked.IsZero() {
		c.firstAsked = time.Now()
	}
	// Only an exact match proves that the locks are shared: a different Redis server may have
	// produced a mark inside the range at the same time.
	exactMatch := remote.RedisMark == marks.First || remote.RedisMark == marks.Last
	c.shares = remote.RedisMark != 0 && exactMatch
	c.resolved = c.shares || remote.Locks.Backend.Kind == api.BackendNone
	if answered {
		c.abstains = remote.RedisMark == 0
	}
	if c.resolved {
		c.mismatches = 0
	}
	if marks.excludes(remote) {
		c.mismatches++
		c.warning = splitWarning(r.Member.Name, remote, self, ours)
	}
	c.nextCheck = time.Now().Add(c.backoff)
	c.backoff = min(2*c.backoff, maxBackoff)
}

// lockComparisons holds a comparison for each other juror, by name. It also keeps those of members that shared
// the locks and are now down, so that a reboot does not leave a tie with one wrong host.
type lockComparisons map[string]*lockComparison

// renewed returns the comparisons for the view v and its jury. A juror that has restarted is probed again, but
// keeps its vote until then.
func (old lockComparisons) renewed(v *cluster.View, jury []cluster.Member) lockComparisons {
	next := lockComparisons{}
	for _, m := range v.Members {
		if c := old[m.Name]; c != nil && c.shares && !m.Live() {
			next[m.Name] = c
		}
	}
	for _, m := range jury {
		if m.Self {
			continue
		}
		c := cmp.Or(old[m.Name], new(lockComparison))
		if c.instance != m.Instance {
			c.instance = m.Instance
			c.resolved = false
			c.settings = nil
			c.backoff = splitCheckInterval / 2
			c.nextCheck = time.Now().Add(rand.N(time.Duration(len(v.Members))*probeSpacing) - splitCheckInterval)
		}
		next[m.Name] = c
	}
	return next
}

// A splitVerdict is what the comparisons show.
type splitVerdict struct {
	warnings []api.Warning
	refusal  error // why this agent grants no locks, or nil
	isAgreed bool  // there is no refusal, and the votes that are still awaited could not cause one
}

// verdict counts the votes. A juror counts for this agent until it is known to differ or to abstain.
func (all lockComparisons) verdict(jury []cluster.Member) splitVerdict {
	var splits, settings []api.Warning
	var agreeing, confirmed, awaited int
	for _, c := range all {
		if !c.differs() && !c.abstains {
			agreeing++
		}
		if c.shares {
			confirmed++
		}
		if !c.differs() && c.mayYetDiffer() {
			awaited++
		}
	}
	for _, m := range jury {
		if m.Self {
			agreeing++
			confirmed++
			continue
		}
		c := all[m.Name]
		settings = append(settings, c.settings...)
		if c.differs() {
			splits = append(splits, c.warning)
		}
	}
	v := splitVerdict{warnings: slices.Concat(splits[:min(len(splits), maxSplitWarnings)], settings[:min(len(settings), maxSplitWarnings)])}
	if len(splits) > 0 && len(splits) >= agreeing {
		v.refusal = fmt.Errorf("this host grants no locks, because %d of the %d members that were compared keep theirs elsewhere",
			len(splits), len(splits)+agreeing)
	}
	isDecided := awaited == 0 || confirmed > len(splits)+awaited
	v.isAgreed = v.refusal == nil && isDecided
	return v
}
