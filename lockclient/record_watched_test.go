package lockclient_test

import (
	"slices"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"

	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// A datedHistory records finished runs in a Redis whose clock the test moves.
type datedHistory struct {
	t      *testing.T
	server *miniredis.Miniredis
	client *lockclient.Client
	now    time.Time
}

func newDatedHistory(t *testing.T) *datedHistory {
	server := miniredis.RunT(t)
	return &datedHistory{t, server, locktest.Started(t, lockclient.Config{URL: "redis://" + server.Addr(), Node: "a"}), time.Now()}
}

func (h *datedHistory) recordAfter(d time.Duration, r lockclient.RunReport) {
	h.t.Helper()
	h.now = h.now.Add(d)
	h.server.SetTime(h.now)
	h.server.FastForward(d)
	r.Fence = uint64(h.now.UnixMicro())
	r.Outcome = lockclient.RunExited
	recordRun(h.t, h.client, r)
}

func (h *datedHistory) runs(name string) []lockclient.Run {
	h.t.Helper()
	runs, _, err := h.client.History(h.t.Context(), lockclient.HistoryQuery{Name: name})
	if err != nil {
		h.t.Fatal(err)
	}
	return runs
}

func (h *datedHistory) summary(name string) (lockclient.RunSummary, bool) {
	h.t.Helper()
	all := locktest.Must[[]lockclient.RunSummary](h.t)(h.client.RunSummaries(h.t.Context()))
	if i := slices.IndexFunc(all, func(s lockclient.RunSummary) bool { return s.Name == name }); i >= 0 {
		return all[i], true
	}
	return lockclient.RunSummary{}, false
}

func TestPlainLockOfAWatchedNameIsMaintenance(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		kind          lockclient.RunKind
		role          lockclient.Role
		isMaintenance bool
	}{
		"a plain lock of a job":           {lockclient.KindPeriodic, lockclient.RoleWork, true},
		"a plain lock of an election":     {lockclient.KindLeader, lockclient.RoleWork, true},
		"a run by hand":                   {lockclient.KindPeriodic, "", false},
		"a plain lock that is not judged": {lockclient.KindJob, lockclient.RoleWork, false},
	} {
		h := newDatedHistory(t)
		h.recordAfter(time.Second, lockclient.RunReport{Name: "x", Kind: tt.kind, ExitCode: 1})
		h.recordAfter(time.Second, lockclient.RunReport{Name: "x", Role: tt.role})
		if runs := h.runs("x"); len(runs) != 2 || runs[0].Maintenance != tt.isMaintenance || runs[1].Maintenance {
			t.Errorf("%s: runs = %+v, want two, the newer with Maintenance = %v", name, runs, tt.isMaintenance)
		}
		if s, _ := h.summary("x"); s.Kind != tt.kind || s.LastSuccess.IsZero() != tt.isMaintenance {
			t.Errorf("%s: summary = %+v, want the kind %s, and a success unless it was maintenance", name, s, tt.kind)
		}
	}
}

func TestMaintenanceDoesNotPushTheLastRunOutOfTheHistory(t *testing.T) {
	t.Parallel()
	h := newDatedHistory(t)
	h.recordAfter(time.Second, lockclient.RunReport{Name: "backup", Kind: lockclient.KindPeriodic, ExitCode: 3})
	for range 101 {
		h.recordAfter(time.Second, lockclient.RunReport{Name: "backup", Role: lockclient.RoleWork})
	}
	if runs := h.runs("backup"); len(runs) != 100 || runs[len(runs)-1].ExitCode != 3 {
		t.Errorf("the history has %d runs, the oldest %+v; want 100, the oldest with the status 3", len(runs), runs[len(runs)-1])
	}
}

func TestQuarterlyJobIsKeptUntilLongAfterItIsOverdue(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	h := newDatedHistory(t)
	h.recordAfter(0, lockclient.RunReport{Name: "quarterly", Kind: lockclient.KindPeriodic, Expect: 92 * day})
	h.recordAfter(time.Second, lockclient.RunReport{Name: "once"})
	wantKept := func(when, name string, want bool) {
		t.Helper()
		_, hasSummary := h.summary(name)
		if hasRuns := len(h.runs(name)) > 0; hasRuns != want || hasSummary != want {
			t.Errorf("%s, %s has runs = %v and a summary = %v, want %v", when, name, hasRuns, hasSummary, want)
		}
	}
	// Only a write evicts other names.
	h.recordAfter(131*day, lockclient.RunReport{Name: "other"})
	wantKept("39 days after it was due", "quarterly", true)
	wantKept("131 days after its run", "once", false)
	h.recordAfter(2*day, lockclient.RunReport{Name: "other"})
	wantKept("41 days after it was due", "quarterly", false)
}
