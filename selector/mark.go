package selector

import (
	"cmp"
	"math/bits"
	"slices"
)

// mark is a point on a circle of 2^64 steps that belongs to a peer: the weighted
// rotation goes from mark to mark.
type mark struct {
	at   uint64
	peer uint32 // index among the peers
}

// compareMarks orders them round the circle, and by who where they coincide.
func compareMarks(a, b mark) int {
	return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.peer, b.peer))
}

// sortMarks sorts marks that lie about evenly round the circle, in linear time:
// each goes to the bucket of its first bits, and neighbours are put right after.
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
	// Most marks are where they belong; a few neighbours are not. Should they
	// ever crowd in a few buckets, this is not the way.
	moves := 0
	for i := 1; i < len(out); i++ {
		for j := i; j > 0 && compareMarks(out[j], out[j-1]) < 0; j-- {
			out[j], out[j-1] = out[j-1], out[j]
			if moves++; moves > 8*len(out) {
				slices.SortFunc(out, compareMarks)
				return out
			}
		}
	}
	return out
}

// bucket is which of n equal parts of the circle at lies in.
func bucket(at, n uint64) uint64 {
	b, _ := bits.Mul64(at, n)
	return b
}
