package agent

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/election"
	"github.com/peerhq/peer/agent/internal/expected"
	"github.com/peerhq/peer/agent/internal/registry"
	"github.com/peerhq/peer/agent/internal/text"
	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/lockclient"
)

// listScanWait is how long a request for the list of elections waits for a scan of Redis. It is a
// third of the status page's request timeout.
const listScanWait = 500 * time.Millisecond

// statusScanWait is how long a status request waits for a scan that has just begun. A
// healthy Redis needs a few milliseconds; the result of a slower scan appears in the
// next status.
const statusScanWait = 100 * time.Millisecond

// maxScanners is how many members scan Redis for Redis-only elections when Prometheus scrapes
// their metrics. A Redis-only election exists only as locks in Redis; no agent announces it. One
// scanner would be enough to raise an alert, but Prometheus may not reach that member.
const maxScanners = 3

// candidateMemory is how long the readiness probe relies on the last read of a Redis-only election.
// It covers a restart or a failover of Redis. It is limited because the agent cannot see the
// candidate stop, nor tell an outage from a fault of its own host.
const candidateMemory = 90 * time.Second

var (
	errRedisDown   = errors.New("this agent cannot use Redis")
	errRedisPaused = errors.New("locks are paused, because Redis has a new primary")
)

// A redisView is what Redis shows of elections and jobs. Its zero value shows nothing.
type redisView struct {
	expected expected.Snapshot
	scanned  election.ScanResult
}

// readRedisView reads the names that have a history directly, and scans for other elections. It
// waits for a scan until that has run for scanWait. scanners is the number of agents that may be
// scanning Redis: the more there are, the less often this one scans. With 0 it does not scan.
func (lk *locking) readRedisView(scanWait time.Duration, scanners int) (v redisView) {
	if lk.client == nil {
		return v
	}
	st := lk.stats()
	switch {
	case lockinfo.IsPause(st.LastError): // Redis does not list the candidates that it refuses, so keep the last read
		v = redisView{lk.expected.WithoutRedis(), election.ScanResult{Err: errRedisPaused}}
		v.expected.Majority = lk.majorityState(st)
		return v
	case st.LastError != nil:
		return redisView{lk.expected.WithoutRedis(), election.ScanResult{Err: errRedisDown}}
	}
	var reading sync.WaitGroup
	if scanners > 0 {
		reading.Go(func() { v.scanned = lk.finder.Find(scanWait, scanners) })
	}
	v.expected = lk.expected.Snapshot()
	v.expected.Majority = lk.majorityState(st)
	reading.Wait()
	return v
}

// redisOnlyElections returns the leader elections that Redis shows. For a name with a history, the
// result of the scan is ignored, because it may be minutes old.
func (v redisView) redisOnlyElections() []election.RedisOnly {
	var locks []api.Lock
	isKnown := map[string]bool{}
	for _, n := range v.expected.Names {
		if n.Kind == lockclient.KindLeader {
			isKnown[n.Name] = true
			locks = append(locks, n.Lock, n.Roster)
		}
	}
	found := election.FindRedisOnly(locks, v.expected.At)
	for _, e := range v.scanned.Elections {
		if !isKnown[e.Name] {
			found = append(found, e)
		}
	}
	return found
}

// knownElections is redisOnlyElections plus the names of those that cannot be read now.
func (v redisView) knownElections() []election.RedisOnly {
	known := v.redisOnlyElections()
	if v.expected.Unknown == nil {
		return known
	}
	for _, n := range v.expected.Names {
		isListed := slices.ContainsFunc(known, func(e election.RedisOnly) bool { return e.Name == n.Name })
		if n.Kind == lockclient.KindLeader && !isListed {
			known = append(known, election.RedisOnly{Name: n.Name})
		}
	}
	return known
}

// addElections adds the Redis-only elections to doc, which has those of gossip.
func (v redisView) addElections(doc api.Shards) api.Shards {
	isListed := func(name string) bool {
		return slices.ContainsFunc(doc.Elections, func(s api.ShardSet) bool { return s.Name == name })
	}
	doc.Incomplete = text.OneLine(v.scanned.Err)
	if unknown := v.expected.Unknown; unknown != nil {
		doc.Unknown = &api.Unknown{AgeMS: unknown.AgeMS}
		doc.Incomplete = cmp.Or(doc.Incomplete, "the history has not been read from Redis")
		for _, n := range v.expected.Names {
			if n.Kind == lockclient.KindLeader && !isListed(n.Name) {
				doc.Unknown.Names = append(doc.Unknown.Names, n.Name)
			}
		}
	}
	for _, e := range v.redisOnlyElections() {
		if isUnknown := doc.Unknown != nil && slices.Contains(doc.Unknown.Names, e.Name); !isUnknown && !isListed(e.Name) {
			doc.Elections = append(doc.Elections, e.ShardSet())
		}
	}
	slices.SortFunc(doc.Elections, func(a, b api.ShardSet) int { return cmp.Compare(a.Name, b.Name) })
	return doc
}

// hadHealthyCandidate reports whether the Redis-only election name had a candidate on this host that
// was not failing, when Redis was last read.
func (lk *locking) hadHealthyCandidate(name string) bool {
	last := redisView{lk.expected.LastRead(candidateMemory), lk.finder.LastRead(candidateMemory)}
	for _, e := range last.redisOnlyElections() {
		if e.Name == name {
			host, found := lockinfo.CandidateOfHost(e.ShardSet(), lk.cfg.Name)
			return found && host.Ineligible == ""
		}
	}
	return false
}

// hostLocks counts the locks of the host of member, or returns nil if they are unknown.
func (v redisView) hostLocks(member string) *api.HostLocks {
	if v.scanned.Err != nil || v.scanned.At.IsZero() {
		return nil
	}
	sum := api.HostLocks{AgeMS: time.Since(v.scanned.At).Milliseconds()}
	for _, name := range lockinfo.NamesOfHost(member) {
		sum.Held += v.scanned.ByNode[name].Held
		sum.Waiting += v.scanned.ByNode[name].Waiting
	}
	return &sum
}

// redisViewForMetrics reads Redis for the metrics. Every agent is scraped, so to spare Redis only
// the first maxScanners live members by name scan for Redis-only elections without a history.
func (mon *monitor) redisViewForMetrics() redisView {
	rank := 0
	for _, m := range mon.membership.cluster.View().Members {
		if m.Live() && m.Name < mon.cfg.Name {
			rank++
		}
	}
	if rank >= maxScanners {
		return mon.locks.readRedisView(statusScanWait, 0)
	}
	return mon.locks.readRedisView(statusScanWait, maxScanners)
}

// allElections merges the elections that gossip announces with the Redis-only ones.
type allElections struct {
	registry.Elections
	locks *locking
}

// Shards returns the shard owners of all elections, including the Redis-only ones. An election of a
// single leader counts as one shard.
func (e allElections) Shards() (api.Shards, error) { return e.shards(1) }

// ShardsWith looks for the election name in gossip, then in the history, and only then with a scan,
// because a readiness probe asks every few seconds.
func (e allElections) ShardsWith(name string) (doc api.Shards, err error) {
	withoutScan := func() (api.Shards, error) { return e.shards(0) }
	for _, list := range []func() (api.Shards, error){e.Elections.Shards, withoutScan, e.Shards} {
		doc, err = list()
		if err != nil || slices.ContainsFunc(doc.Elections, func(s api.ShardSet) bool { return s.Name == name }) {
			return doc, err
		}
	}
	if doc.Incomplete == "" {
		return doc, nil
	}
	unknown := api.KindNoElection.Problem(fmt.Sprintf("the state of %.80q is unknown: %s", name, doc.Incomplete), "see `peer status`")
	if e.locks.hadHealthyCandidate(name) {
		unknown.Holder = &api.LockHolder{Node: e.locks.cfg.Name}
	}
	return doc, unknown
}

// shards returns the elections of gossip and of Redis. See readRedisView for scanners.
func (e allElections) shards(scanners int) (api.Shards, error) {
	doc, err := e.Elections.Shards()
	if err != nil {
		return doc, err
	}
	return e.locks.readRedisView(listScanWait, scanners).addElections(doc), nil
}
