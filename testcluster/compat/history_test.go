package compat_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/peerhq/peer/lockclient"
)

// The test data is a version 1 history that peer wrote after a failed job, a drain and a power
// loss. It must stay readable, even after another run is added.
func TestHistoryOfVersion1StaysReadable(t *testing.T) {
	c, err := lockclient.Start(lockclient.Config{URL: "redis://" + restoreRedis(t, "testdata/history-v1"), Node: "d"})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.RecordRun(t.Context(), lockclient.RunReport{Name: "nightly", Fence: 1 << 52, Outcome: lockclient.RunLost}); err != nil {
		t.Fatal(err)
	}
	runs, _, err := c.History(t.Context(), lockclient.HistoryQuery{})
	if err != nil {
		t.Fatal(err)
	}
	summaries, err := c.RunSummaries(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	// Summaries are returned in the order in which Redis would drop them. That order is not part of
	// the format, so sort them by name.
	slices.SortFunc(summaries, func(a, b lockclient.RunSummary) int { return strings.Compare(a.Name, b.Name) })
	var got strings.Builder
	for _, r := range runs {
		fmt.Fprintf(&got, "run %s %s %d %s %s %s %d %q\n", r.Name, r.Node, r.Fence, r.Started, r.Ended, r.Outcome, r.ExitCode, r.Reason)
	}
	for _, s := range summaries {
		fmt.Fprintf(&got, "summary %s %s %s %d\n", s.Name, s.Kind, s.LastSuccess, s.OwnerChanges)
	}
	if want := readFile(t, "testdata/history-v1/read.txt"); got.String() != want {
		t.Errorf("the history reads as\n%swant\n%s", &got, want)
	}
}
