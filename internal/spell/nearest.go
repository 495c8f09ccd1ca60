// Package spell suggests the right word for a misspelt one, for error messages.
package spell

import "strings"

// Nearest returns the one of words that was probably meant by misspelt, or "". The word
// may differ by one edit for every three letters, at most three. If two words are equally
// near, one of the same length wins, because swapped letters are more common than lost
// ones. If no word is near enough, Nearest returns the shortest one that begins with
// misspelt, such as password_file for password.
func Nearest(misspelt string, words []string) string {
	bestDistance := 1 + min(max(1, len(misspelt)/3), 3)
	found := ""
	for _, w := range words {
		if len(w) < 2 || max(len(w)-len(misspelt), len(misspelt)-len(w)) >= bestDistance {
			continue
		}
		d := editDistance(misspelt, w)
		if d < bestDistance || found != "" && d == bestDistance && len(w) == len(misspelt) {
			bestDistance = d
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

// editDistance returns the distance between a and b in letters that are inserted, deleted,
// changed or swapped with their neighbour (optimal string alignment).
func editDistance(a, b string) int {
	twoRowsUp := make([]int, len(b)+1)
	prevRow := make([]int, len(b)+1)
	for j := range prevRow {
		prevRow[j] = j
	}
	for i := range len(a) {
		row := make([]int, len(b)+1)
		row[0] = i + 1
		for j := range len(b) {
			change := prevRow[j]
			if a[i] != b[j] {
				change++
			}
			row[j+1] = min(change, prevRow[j+1]+1, row[j]+1)
			if i > 0 && j > 0 && a[i] == b[j-1] && a[i-1] == b[j] {
				row[j+1] = min(row[j+1], twoRowsUp[j-1]+1)
			}
		}
		twoRowsUp = prevRow
		prevRow = row
	}
	return prevRow[len(b)]
}
