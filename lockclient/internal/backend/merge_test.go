package backend

import (
	"fmt"
	"strings"
	"testing"
)

// A testMerger merges the commands whose first arguments are equal.
type testMerger string

func (testMerger) Fits(a, b []any) bool          { return a[0] == b[0] }
func (testMerger) Merge([][]any) ([]any, string) { return nil, "" }

func TestOnlyFirstAttemptsOfOneKindWithDistinctKeysAreGrouped(t *testing.T) {
	// Each word is a call: its key, its Merger or -, its argument, and the number of its earlier attempts.
	for calls, want := range map[string]string{
		"aM10 bM10 cM10":      "[[0 1 2]]",
		"aM10 bN10 cM10 dN10": "[[0 2] [1 3]]",
		"aM10 bM20 cM10":      "[[0 2]]",
		"aM10 b-10 c-10":      "[]",
		"aM10 bM11 cM10":      "[[0 2]]",
		"aM10 a-10 bM10 cM10": "[[2 3]]",
		"aM10 aM10":           "[]",
	} {
		var batch []*call
		for word := range strings.FieldsSeq(calls) {
			c := &call{Key: word[:1], Args: []any{word[2]}, attempts: int(word[3] - '0')}
			if word[1] != '-' {
				c.Merger = testMerger(word[1:2])
			}
			batch = append(batch, c)
		}
		var got [][]int
		for _, g := range groupCalls(batch, map[string]int{}) {
			got = append(got, g.members)
		}
		if fmt.Sprint(got) != want {
			t.Errorf("groups of %s = %v, want %s", calls, got, want)
		}
	}
}
