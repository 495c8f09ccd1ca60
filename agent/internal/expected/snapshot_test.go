package expected

import (
	"strings"
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/base/hint"
	"github.com/peerhq/peer/lockclient"
)

func TestWarningsQuoteNames(t *testing.T) {
	const name = "db `reboot`"
	for _, problem := range []api.RunProblem{api.RunFailed, api.RunOverdue, api.RunFailing, api.RunNoCandidates} {
		status := api.StatusExpected{Problems: []api.ExpectedName{{Name: name, Problem: problem}}}
		fix := Snapshot{}.Warnings(status)[0].Fix
		if strings.Contains(fix, name) || !strings.Contains(fix, hint.Command("peer history %s", name)) {
			t.Errorf("%s: the name is not quoted in %q", problem, fix)
		}
	}
}

func TestOverdueJobAdviceNamesLockHolderBeforeSuggestingUnlock(t *testing.T) {
	s := Snapshot{overdueHolders: map[string]lockclient.Holder{"backup": {Node: "b", PID: 1, HostPID: 4090, Command: "`dump`"}}}
	fix := s.Warnings(api.StatusExpected{Problems: []api.ExpectedName{{Name: "backup", Problem: api.RunOverdue}}})[0].Fix
	const want = "stop its process on b (pid 4090, 'dump'); use `peer unlock --force backup` only as a last resort"
	if !strings.Contains(fix, want) {
		t.Errorf("Fix = %q, want it to contain %q", fix, want)
	}
}
