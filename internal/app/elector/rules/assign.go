package rules

import (
	"cmp"
	"hash/fnv"
	"slices"

	"github.com/peerhq/peer/agent/api"
)

// None is the index that stands for no candidate or no shard.
const None = -1

// An Assignment maps shards to candidates. Each slice is indexed by shard, and contains candidate
// indexes or None.
type Assignment struct {
	Holder []int // the candidate that holds the lock now; of several, the highest fencing token wins
	Owner  []int // the candidate that should hold the lock
	Backup []int // the candidate that should take over if Owner leaves
}

// assignByAge spreads shards evenly. A candidate with too many shards keeps the ones that it has
// held longest. So when a failed host recovers, the shards that were taken from it move first.
func assignByAge(shards int, candidates []api.Candidate, eligibilities []Eligibility) Assignment {
	a := newAssigner(shards, candidates, eligibilities)
	return a.withBackups(a.ownersByAge(a.bestHosts(None)))
}

// An assigner holds the input of an assignment. In its methods a host is the index of a candidate.
type assigner struct {
	eligibilities []Eligibility // by host
	seeds         []uint64      // by host: the seed for rendezvous hashing
	holders       []int         // by shard: the host that holds it, or None
	fences        []uint64      // by shard: the fencing token of that holder's lock
}

func newAssigner(shards int, candidates []api.Candidate, eligibilities []Eligibility) assigner {
	a := assigner{eligibilities: eligibilities, holders: unassigned(shards), fences: make([]uint64, shards)}
	for i, c := range candidates {
		a.seeds = append(a.seeds, seedOf(c))
		for _, o := range c.Owned {
			if o.Shard >= 0 && o.Shard < shards && o.Fence > a.fences[o.Shard] {
				a.holders[o.Shard] = i
				a.fences[o.Shard] = o.Fence
			}
		}
	}
	return a
}

// unassigned returns a slice with None for each shard.
func unassigned(shards int) []int { return slices.Repeat([]int{None}, shards) }

// bestHosts returns the hosts with the best eligibility (fitness to run workers), leaving out the
// host except, which may be None.
func (a assigner) bestHosts(except int) []int {
	var hosts []int
	for h, eligibility := range a.eligibilities {
		switch {
		case h == except:
		case len(hosts) == 0 || eligibility < a.eligibilities[hosts[0]]:
			hosts = append(hosts[:0], h)
		case eligibility == a.eligibilities[hosts[0]]:
			hosts = append(hosts, h)
		}
	}
	return hosts
}

// withBackups completes an Assignment. A shard's backup is the host that would get the shard if its
// owner left.
func (a assigner) withBackups(owners []int) Assignment {
	result := Assignment{Holder: a.holders, Owner: owners, Backup: unassigned(len(owners))}
	for leaver := range a.seeds {
		if !slices.Contains(owners, leaver) {
			continue
		}
		for shard, next := range a.ownersByIndex(owners, a.bestHosts(leaver)) {
			if owners[shard] == leaver {
				result.Backup[shard] = next
			}
		}
	}
	return result
}

// ownersByIndex returns the owner of each shard. Each of hosts gets an equal quota, and a current
// holder keeps its lowest-numbered shards up to the quota.
func (a assigner) ownersByIndex(holders, hosts []int) []int {
	owners := unassigned(len(holders))
	if len(hosts) == 0 {
		return owners
	}
	held := make([]int, len(a.seeds))
	for _, h := range holders {
		if h != None {
			held[h]++
		}
	}
	quota := len(holders) / len(hosts)
	remainder := len(holders) % len(hosts)
	capacity := make([]int, len(a.seeds))
	// The remainder goes first to the hosts that already hold more than the quota.
	for _, aboveQuota := range []bool{true, false} {
		for _, h := range hosts {
			holdsMore := held[h] > quota
			if holdsMore == aboveQuota {
				capacity[h] = quota + min(remainder, 1)
				remainder = max(remainder-1, 0)
			}
		}
	}
	for shard, h := range holders {
		if h != None && capacity[h] > 0 {
			owners[shard] = h
			capacity[h]--
		}
	}
	return a.assignRest(owners, hosts, capacity)
}

// ownersByAge returns the owner of each shard. Each of hosts gets an equal quota, and keeps its
// longest-held shards up to the quota. If the shards do not divide evenly, the holders of the
// oldest surplus shards get one more each.
func (a assigner) ownersByAge(hosts []int) []int {
	owners := unassigned(len(a.holders))
	if len(hosts) == 0 {
		return owners
	}
	remainder := len(owners) % len(hosts)
	capacity := make([]int, len(a.seeds))
	mayExceed := make([]bool, len(a.seeds))
	for _, h := range hosts {
		capacity[h] = len(owners) / len(hosts)
		mayExceed[h] = true
	}
	for _, shard := range a.heldShardsByAge() {
		h := a.holders[shard]
		if capacity[h] == 0 && mayExceed[h] && remainder > 0 {
			mayExceed[h] = false
			remainder--
			capacity[h]++
		}
		if capacity[h] > 0 {
			owners[shard] = h
			capacity[h]--
		}
	}
	for _, h := range hosts {
		if mayExceed[h] && remainder > 0 {
			remainder--
			capacity[h]++
		}
	}
	return a.assignRest(owners, hosts, capacity)
}

// heldShardsByAge returns the shards that have a holder, longest-held first. It sorts by fencing
// token, which is the time at which the lock was granted.
func (a assigner) heldShardsByAge() []int {
	var shards []int
	for shard, h := range a.holders {
		if h != None {
			shards = append(shards, shard)
		}
	}
	slices.SortStableFunc(shards, func(i, j int) int { return cmp.Compare(a.fences[i], a.fences[j]) })
	return shards
}

// assignRest gives each shard without an owner to the highest-scoring host with spare capacity.
// This is rendezvous hashing, so candidates with slightly different views agree on most shards.
func (a assigner) assignRest(owners, hosts, capacity []int) []int {
	for shard := range owners {
		if owners[shard] != None {
			continue
		}
		var highest uint64
		for _, h := range hosts {
			if capacity[h] > 0 && score(a.seeds[h], shard) >= highest {
				owners[shard] = h
				highest = score(a.seeds[h], shard)
			}
		}
		capacity[owners[shard]]--
	}
	return owners
}

// seedOf hashes a candidate's ID, for score.
func seedOf(c api.Candidate) uint64 {
	h := fnv.New64a()
	h.Write([]byte(c.ID))
	return h.Sum64()
}

// score mixes a candidate's seed with a shard, by the finalizer of SplitMix64.
func score(seed uint64, shard int) uint64 {
	x := seed + uint64(shard)*0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
