// Package retain decides which entries a bounded list of events or log lines keeps, so that a flood
// of one kind does not push out the others.
package retain

import "slices"

// Fairly returns at most limit of the items, which are sorted oldest first, in the same order. Each
// kind keeps its newest items and gets an equal share of the limit. What one kind does not need goes
// to the others.
func Fairly[T any, K comparable](items []T, limit int, kindOf func(T) K) []T {
	var byRank [][]int // byRank[n] has the indexes of the items that have n newer ones of their kind
	seen := map[K]int{}
	for i, item := range slices.Backward(items) {
		kind := kindOf(item)
		rank := seen[kind]
		seen[kind]++
		if rank == len(byRank) {
			byRank = append(byRank, nil)
		}
		byRank[rank] = append(byRank[rank], i)
	}
	indexes := slices.Concat(byRank...)[:min(limit, len(items))]
	slices.Sort(indexes)
	kept := make([]T, len(indexes))
	for n, i := range indexes {
		kept[n] = items[i]
	}
	return kept
}
