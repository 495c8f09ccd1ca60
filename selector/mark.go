package selector

import (
	"cmp"
	"math/bits"
	"slices"
)

// mark is one scheduled pick of a peer in weighted round robin. Marks lie on a circle of 2^64
// steps and are visited in order. A peer's number of marks is proportional to its weight.
type mark struct {
	at   uint64 // position on the circle
	peer uint32 // index in ring.peers
}

// compareMarks orders marks by position, and then by peer.
func compareMarks(a, b mark) int {
	return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.peer, b.peer))
}

// sortMarks sorts marks, in linear time if they are spread about evenly: a bucket sort by
// position, followed by an insertion sort.
func sortMarks(in []mark) []mark {
	if len(in) < 2 {
		return in
	}
	n := uint64(len(in))
	starts := make([]uint32, n+1)
	for _, m := range in {
		starts[bucket(m.at, n)+1]++
	}
	for i := range n {
		starts[i+1] += starts[i]
	}
	out := make([]mark, n)
	for _, m := range in {
		b := bucket(m.at, n)
		out[starts[b]] = m
		starts[b]++
	}
	// Only a few neighbors are still out of order. If the marks crowd into a few buckets, the
	// insertion sort would be quadratic, so it gives way to a general sort.
	moves := 0
	for i := 1; i < len(out); i++ {
		for j := i; j > 0 && compareMarks(out[j], out[j-1]) < 0; j-- {
			out[j], out[j-1] = out[j-1], out[j]
			moves++
			if moves > 8*len(out) {
				slices.SortFunc(out, compareMarks)
				return out
			}
		}
	}
	return out
}

// bucket returns in which of n equal parts of the circle the position at lies.
func bucket(at, n uint64) uint64 {
	b, _ := bits.Mul64(at, n)
	return b
}
