package selector

import (
	"cmp"
	"slices"
)

// subsetHeadroom is how much more than the mean a peer of a subset may get: a tenth. With
// less, more clients move when one goes; with more, the load is less even.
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
// client asks the peers in the order of a hash, and a peer that is full keeps the clients
// with the best hashes.
func Subset[T any](peers []T, id func(T) string, clients []string, self string, k int) []T {
	if k < 1 || k >= len(peers) {
		return slices.Clone(peers)
	}
	clientHashes := sortedHashes(append(slices.Clone(clients), self))
	me, _ := slices.BinarySearch(clientHashes, hash(0, self))
	ids := make([]string, len(peers))
	for i, p := range peers {
		ids[i] = id(p)
	}
	m := matching{peers: sortedHashes(ids)}
	m.accepted = make([][]proposal, len(m.peers))
	m.setCapacities(len(clientHashes) * k)
	m.preferences = make([]preferences, len(clientHashes))
	for i, key := range clientHashes {
		m.preferences[i].client = key
		for range k {
			m.propose(i)
		}
	}
	mine := map[uint64]bool{}
	for p, accepted := range m.accepted {
		if slices.ContainsFunc(accepted, func(b proposal) bool { return b.client == me }) {
			mine[m.peers[p]] = true
		}
	}
	// In a small set the room that is left may be with peers that a client has already. It
	// takes one that is full then.
	for own := (preferences{client: clientHashes[me]}); len(mine) < k; {
		w, ok := own.nextCandidate(m.peers)
		if !ok {
			break
		}
		mine[m.peers[w.peer]] = true
	}
	var out []T
	for i, p := range peers {
		if mine[hash(0, ids[i])] {
			out = append(out, p)
		}
	}
	return out
}

// sortedHashes returns the hashes of names, sorted, each once.
func sortedHashes(names []string) []uint64 {
	out := make([]uint64, len(names))
	for i, n := range names {
		out[i] = hash(0, n)
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// matching is who uses whom, while it is being found.
type matching struct {
	peers       []uint64
	capacity    []int // clients of each peer
	accepted    [][]proposal
	preferences []preferences
}

// setCapacities sets how many clients each peer may have when there are pairs in all: the
// mean and what is spare. Of a fraction some peers get one more, by their hash, so that
// a mean that changes a little moves the limit of few.
func (m *matching) setCapacities(pairs int) {
	m.capacity = make([]int, len(m.peers))
	for mean := (1 + subsetHeadroom) * float64(pairs) / float64(len(m.peers)); ; mean *= 1.01 {
		sum := 0
		for i, p := range m.peers {
			m.capacity[i] = max(1, int(mean+float64(fold(p, mulC)>>11)/(1<<53)))
			sum += m.capacity[i]
		}
		if sum >= pairs {
			return
		}
	}
}

// proposal is a client that a peer keeps: the lower its rank, the longer.
type proposal struct {
	rank   uint64
	client int
}

// preferences is the order in which a client asks the peers, of which only the beginning
// is sorted: few clients get far.
type preferences struct {
	client uint64
	ranked []candidate
	next   int
}

type candidate struct {
	rank uint64
	peer int
}

// propose has client i ask one peer after the other until one keeps it, and then the
// client that had to go in its place, and so on.
func (m *matching) propose(i int) {
	for i >= 0 {
		w, ok := m.preferences[i].nextCandidate(m.peers)
		if !ok {
			return // where there is room left, it is with peers that it has already
		}
		b := proposal{w.rank, i}
		accepted := m.accepted[w.peer]
		at, _ := slices.BinarySearchFunc(accepted, b, func(a, b proposal) int {
			return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(a.client, b.client))
		})
		accepted = slices.Insert(accepted, at, b)
		i = -1
		if capacity := m.capacity[w.peer]; len(accepted) > capacity {
			i = accepted[capacity].client
			accepted = accepted[:capacity]
		}
		m.accepted[w.peer] = accepted
	}
}

// nextCandidate returns the next peer to ask.
func (w *preferences) nextCandidate(peers []uint64) (candidate, bool) {
	if w.next == len(peers) {
		return candidate{}, false
	}
	for n := max(64, 2*w.next); w.next == len(w.ranked); n *= 2 {
		w.rank(peers, n)
	}
	w.next++
	return w.ranked[w.next-1], true
}

// rank finds the first peers of a client, about n: those whose rank is as low as that of
// n among so many should be.
func (w *preferences) rank(peers []uint64, n int) {
	limit := ^uint64(0)
	if n < len(peers) {
		limit = limit / uint64(len(peers)) * uint64(n)
	}
	w.ranked = make([]candidate, 0, min(n+n/2, len(peers)))
	for i, p := range peers {
		if r := fold(w.client^mulA, p^mulB); r <= limit {
			w.ranked = append(w.ranked, candidate{r, i})
		}
	}
	slices.SortFunc(w.ranked, func(a, b candidate) int { return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(a.peer, b.peer)) })
}
