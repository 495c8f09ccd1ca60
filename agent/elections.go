package agent

import (
	"cmp"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/election"
	"github.com/peerhq/peer/agent/internal/registry"
	"github.com/peerhq/peer/agent/internal/text"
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

// redisOnlyElections returns the elections that exist only in Redis and that no agent announces.
// agents is the number of agents that may be scanning Redis. The more there are, the less often
// this one scans.
func (mon *monitor) redisOnlyElections(agents int) election.ScanResult {
	if mon.locks.finder == nil || !mon.locks.stats().Up {
		return election.ScanResult{}
	}
	return mon.locks.finder.Find(statusScanWait, agents)
}

// statusForMetrics returns the status for the metrics. Every agent is scraped, so to spare Redis only
// the first maxScanners live members by name scan for Redis-only elections.
func (mon *monitor) statusForMetrics() api.Status {
	rank := 0
	for _, m := range mon.membership.cluster.View().Members {
		if m.Live() && m.Name < mon.cfg.Name {
			rank++
		}
	}
	if rank >= maxScanners {
		return mon.buildStatus(election.ScanResult{})
	}
	return mon.buildStatus(mon.redisOnlyElections(maxScanners))
}

// allElections merges the elections that gossip announces with the Redis-only ones.
type allElections struct {
	registry.Elections
	finder *election.Finder // nil without Redis
}

// GossipedShards returns the shard owners of the elections that gossip announces. An election of a
// single leader counts as one shard.
func (e allElections) GossipedShards() (api.Shards, error) { return e.Elections.Shards() }

// Shards returns the shard owners of all elections, including the Redis-only ones.
func (e allElections) Shards() (api.Shards, error) {
	doc, err := e.GossipedShards()
	if err != nil || e.finder == nil {
		return doc, err
	}
	found := e.finder.Find(listScanWait, 1)
	doc.Incomplete = text.OneLine(found.Err)
	announced := doc.Elections
	for _, p := range found.Elections {
		if !slices.ContainsFunc(announced, func(s api.ShardSet) bool { return s.Name == p.Name }) {
			doc.Elections = append(doc.Elections, p.ShardSet())
		}
	}
	slices.SortFunc(doc.Elections, func(a, b api.ShardSet) int { return cmp.Compare(a.Name, b.Name) })
	return doc, nil
}
