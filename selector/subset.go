package selector

import (
	"cmp"
	"slices"
)

// subsetHeadroom is the fraction by which a peer's number of clients may exceed the mean. With
// less, more clients move after a change; with more, the load is less even.
const subsetHeadroom = 0.1

// Subset returns the k peers that the client called self should use, so that not every
// client connects to every peer. id returns the ID of a peer, and clients are the names
// of all clients; self is added if it is missing. Each peer gets at most a tenth more
// clients than the mean, rounded up. When a peer or a client is added or removed, few
// others are affected. If k is less than 1 or there are at most k peers, Subset returns
// all of them.
//
// All clients must pass the same peers and clients; the order does not matter. It takes
// about 20 ms for a thousand clients and a thousand peers, and 300 ms for ten times as
// many.
//
// The method is deferred acceptance (Gale and Shapley 1962) over rendezvous hashing: a
// client proposes to the peers in the order of a hash of both names. A peer with too many
// proposals keeps the clients with the lowest hashes.
func Subset[T any](peers []T, id func(T) string, clients []string, self string, k int) []T {
	if k < 1 || k >= len(peers) {
		return slices.Clone(peers)
	}
	clientHashes := sortedHashes(append(slices.Clone(clients), self))
	selfIndex, _ := slices.BinarySearch(clientHashes, hash(0, self))
	ids := make([]string, len(peers))
	for i, p := range peers {
		ids[i] = id(p)
	}
	m := matching{peerHashes: sortedHashes(ids)}
	m.accepted = make([][]proposal, len(m.peerHashes))
	m.setCapacities(len(clientHashes) * k)
	m.preferences = make([]preferences, len(clientHashes))
	for i, clientHash := range clientHashes {
		m.preferences[i].clientHash = clientHash
		for range k {
			m.propose(i)
		}
	}
	chosen := map[uint64]bool{}
	for p, accepted := range m.accepted {
		if slices.ContainsFunc(accepted, func(prop proposal) bool { return prop.clientIndex == selfIndex }) {
			chosen[m.peerHashes[p]] = true
		}
	}
	// With few peers, the matching may give this client fewer than k, because all its other
	// candidates are full. The client then takes full peers too, in its order of preference.
	for prefs := (preferences{clientHash: clientHashes[selfIndex]}); len(chosen) < k; {
		cand, ok := prefs.nextCandidate(m.peerHashes)
		if !ok {
			break
		}
		chosen[m.peerHashes[cand.peerIndex]] = true
	}
	var out []T
	for i, p := range peers {
		if chosen[hash(0, ids[i])] {
			out = append(out, p)
		}
	}
	return out
}

// sortedHashes returns the hashes of names, sorted and without duplicates.
func sortedHashes(names []string) []uint64 {
	out := make([]uint64, len(names))
	for i, n := range names {
		out[i] = hash(0, n)
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// matching is the state of the deferred acceptance algorithm that assigns clients to peers.
type matching struct {
	peerHashes  []uint64      // sorted hashes of the peers' IDs
	capacity    []int         // maximum number of clients, by peer
	accepted    [][]proposal  // proposals that each peer holds, lowest rank first
	preferences []preferences // one for each client
}

// setCapacities sets how many clients each peer may have, given the total number of client-peer
// pairs: the mean plus the headroom. The hash of each peer decides whether a fraction is
// rounded up, so that a small change of the mean changes few capacities.
func (m *matching) setCapacities(pairs int) {
	m.capacity = make([]int, len(m.peerHashes))
	for mean := (1 + subsetHeadroom) * float64(pairs) / float64(len(m.peerHashes)); ; mean *= 1.01 {
		sum := 0
		for i, p := range m.peerHashes {
			// fold rehashes p with the mixing constant mulC.
			rounding := float64(fold(p, mulC)>>11) / (1 << 53) // uniform in [0, 1)
			m.capacity[i] = max(1, int(mean+rounding))
			sum += m.capacity[i]
		}
		if sum >= pairs {
			return
		}
	}
}

// proposal is a client's request to use a peer. rank is a hash of the client and the peer.
// A full peer keeps the proposals with the lowest ranks.
type proposal struct {
	rank        uint64
	clientIndex int // index in matching.preferences
}

// preferences is the order in which a client proposes to the peers. Only a prefix is computed,
// because few clients need more.
type preferences struct {
	clientHash uint64      // hash of the client's name
	ranked     []candidate // the prefix computed so far
	next       int         // index in ranked of the next peer to propose to
}

// candidate is a peer in a client's order of preference; a lower rank is better.
type candidate struct {
	rank      uint64
	peerIndex int // index in matching.peerHashes
}

// propose finds one more peer for client i: the client proposes to one peer after another until
// one accepts. If that peer drops another client to make room, the dropped client proposes next.
func (m *matching) propose(i int) {
	for i >= 0 {
		cand, ok := m.preferences[i].nextCandidate(m.peerHashes)
		if !ok {
			return // the client has proposed to every peer
		}
		prop := proposal{cand.rank, i}
		accepted := m.accepted[cand.peerIndex]
		at, _ := slices.BinarySearchFunc(accepted, prop, func(a, b proposal) int {
			return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(a.clientIndex, b.clientIndex))
		})
		accepted = slices.Insert(accepted, at, prop)
		i = -1
		if capacity := m.capacity[cand.peerIndex]; len(accepted) > capacity {
			i = accepted[capacity].clientIndex
			accepted = accepted[:capacity]
		}
		m.accepted[cand.peerIndex] = accepted
	}
}

// nextCandidate returns the client's next preferred peer, or false if none is left.
func (prefs *preferences) nextCandidate(peers []uint64) (candidate, bool) {
	if prefs.next == len(peers) {
		return candidate{}, false
	}
	for n := max(64, 2*prefs.next); prefs.next == len(prefs.ranked); n *= 2 {
		prefs.computePrefix(peers, n)
	}
	prefs.next++
	return prefs.ranked[prefs.next-1], true
}

// computePrefix computes about the first n preferences. Ranks are uniform hashes, so it keeps
// the peers whose rank is in the lowest n/len(peers) of the range.
func (prefs *preferences) computePrefix(peers []uint64, n int) {
	limit := ^uint64(0)
	if n < len(peers) {
		limit = limit / uint64(len(peers)) * uint64(n)
	}
	prefs.ranked = make([]candidate, 0, min(n+n/2, len(peers)))
	for i, p := range peers {
		if r := fold(prefs.clientHash^mulA, p^mulB); r <= limit {
			prefs.ranked = append(prefs.ranked, candidate{r, i})
		}
	}
	slices.SortFunc(prefs.ranked, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(a.peerIndex, b.peerIndex))
	})
}
