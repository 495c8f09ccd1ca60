package catalog

import (
	"maps"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/election"
	"github.com/peerhq/peer/agent/internal/rotation"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/base/restart"
)

// handoverWindow is how long after a shard has left the rotation a lookup waits for its next owner.
// Python workers took 1.5 to 4.6 s to hand over on a busy host. The window counts from the loss and
// not from the lookup, so that calls fail at once in a longer outage.
const handoverWindow = restart.AgentWindow

// vacancies remembers, for each service, the shards that have just left the rotation. It is not safe
// for concurrent use.
type vacancies map[string]*vacantShards

// vacantShards has what a lookup needs even if the service has lost its last candidate.
type vacantShards struct {
	total   int               // the number of shards of the election
	ends    map[int]time.Time // the end of each shard's handoverWindow
	lastEnd time.Time
}

// observe starts a window for each shard that d takes out of rotation.
func (v vacancies) observe(d difference, now time.Time) {
	if d.before == nil || len(d.before.Candidates) == 0 {
		return
	}
	// A failed host keeps its locks until they expire, so no owner comes in time.
	hostFailed := d.after != nil && d.after.State != cluster.Left && !election.Serving(d.after)
	stillServed := servedShards(d.after)
	for _, shard := range servedShards(d.before) {
		vacant := v[shard.service]
		switch {
		case slices.Contains(stillServed, shard):
			continue
		case hostFailed && vacant != nil:
			delete(vacant.ends, shard.index)
			continue
		case hostFailed:
			continue
		case vacant == nil || vacant.total != shard.total:
			vacant = &vacantShards{total: shard.total, ends: map[int]time.Time{}}
			v[shard.service] = vacant
		}
		vacant.lastEnd = now.Add(handoverWindow)
		vacant.ends[shard.index] = vacant.lastEnd
	}
}

// A servedShard is a shard whose instance is in rotation.
type servedShard struct {
	service      string
	index, total int
}

// servedShards returns the shards that m serves. m may be nil.
func servedShards(m *cluster.Member) (out []servedShard) {
	if m == nil {
		return nil
	}
	for _, s := range m.Services {
		candidate, elected := election.CandidateOf(m, &s)
		e := Endpoint{Member: *m, Service: s}
		if elected && candidate.Shards > 0 && e.Status() == rotation.In {
			out = append(out, servedShard{s.Name, int(s.Port) - int(candidate.Port), candidate.Shards})
		}
	}
	return out
}

// prune forgets the services whose windows have all ended.
func (v vacancies) prune(now time.Time) {
	maps.DeleteFunc(v, func(_ string, vacant *vacantShards) bool { return vacant.lastEnd.Before(now) })
}

// end returns when the handoverWindow of key's shard ends, or the zero time.
func (v vacancies) end(service, key string) time.Time {
	vacant := v[service]
	if vacant == nil {
		return time.Time{}
	}
	return vacant.ends[api.ShardOf(key, vacant.total)]
}
