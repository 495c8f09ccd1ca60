// Package spell suggests the right word for a misspelt one, for error messages.
package spell

import "strings"

// Nearest returns the one of words that was probably meant by misspelt, or "". The word
// may differ by one edit for every three letters, at most three. If two words are equally
// near, one of the same length wins, because swapped letters are more common than lost
// ones. If no word is near enough, Nearest returns the shortest one that begins with
// misspelt, such as password_file for password.
func Nearest(misspelt string, words []string) string {
	best := 1 + min(max(1, len(misspelt)/3), 3)
	found := ""
	for _, w := range words {
		if len(w) < 2 || max(len(w)-len(misspelt), len(misspelt)-len(w)) >= best {
			continue
		}
		d := edits(misspelt, w)
		if d < best || found != "" && d == best && len(w) == len(misspelt) {
			best = d
			found = w
		}
	}
	if found == "" && len(misspelt) > 2 {
		for _, w := range words {
			if strings.HasPrefix(w, misspelt) && (found == "" || len(w) < len(found)) {
				found = w
			}
		}
	}
	return found
}

// edits returns the distance between a and b in letters that are inserted, deleted,
// changed or swapped with their neighbour (optimal string alignment).
func edits(a, b string) int {
	before := make([]int, len(b)+1)
	last := make([]int, len(b)+1)
	for j := range last {
		last[j] = j
	}
	for i := range len(a) {
		row := make([]int, len(b)+1)
		row[0] = i + 1
		for j := range len(b) {
			change := last[j]
			if a[i] != b[j] {
				change++
			}
			row[j+1] = min(change, last[j+1]+1, row[j]+1)
			if i > 0 && j > 0 && a[i] == b[j-1] && a[i-1] == b[j] {
				row[j+1] = min(row[j+1], before[j-1]+1)
			}
		}
		before = last
		last = row
	}
	return last[len(b)]
}
