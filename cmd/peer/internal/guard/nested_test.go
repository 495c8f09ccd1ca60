//go:build unix

package guard

import (
	"slices"
	"testing"
)

func TestInnerGuardsAreSignalledButNotTheirDescendants(t *testing.T) {
	tree := []process{
		{pid: 3, parent: 2, name: Name},
		{pid: 4, parent: 2, name: "timeout"},
		{pid: 5, parent: 3, name: "peer"},
		{pid: 6, parent: 4, name: "sleep"},
		{pid: 7, parent: 5, name: Name},
		{pid: 8, parent: 7, name: "sh"},
	}
	var got []int
	for _, p := range withoutInnerJobs(tree) {
		got = append(got, p.pid)
	}
	if want := []int{3, 4, 6}; !slices.Equal(got, want) {
		t.Errorf("signalled PIDs = %v, want %v", got, want)
	}
}
