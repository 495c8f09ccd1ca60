// Package spell suggests the right word for a misspelt one, for error messages.
package spell

import "strings"

// Nearest returns the element of words that was probably meant by misspelt, or "". The word may
// differ by one edit for every three letters, at most three. If two words are equally near, a word
// as long as misspelt wins, because swapped letters are more common than lost ones. If no word is
// near enough, Nearest returns the shortest word that begins with misspelt, such as password_file
// for password.
func Nearest(misspelt string, words []string) string {
	maxEdits := min(max(1, len(misspelt)/3), 3)
	bestDistance := maxEdits + 1
	found := ""
	for _, w := range words {
		lengthDiff := max(len(w)-len(misspelt), len(misspelt)-len(w))
		if len(w) < 2 || lengthDiff >= bestDistance {
			continue
		}
		d := editDistance(misspelt, w)
		winsTie := found != "" && d == bestDistance && len(w) == len(misspelt)
		if d < bestDistance || winsTie {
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
