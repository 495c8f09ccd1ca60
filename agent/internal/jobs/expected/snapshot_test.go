package expected

import (
	"strings"
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/base/hint"
	"github.com/peerhq/peer/lockclient"
)

func TestAdviceQuotesNames(t *testing.T) {
	n := Name{Name: "db `reboot`", Runs: []runs{{exited("a", hour, hour, 1)}}}
	for _, problem := range []api.RunProblem{api.RunFailed, api.RunOverdue, api.RunFailing, api.RunNoCandidates} {
		_, fix := Snapshot{}.advise(n, problem)
		if strings.Contains(fix, n.Name) || !strings.Contains(fix, hint.Command("peer history %s", n.Name)) {
			t.Errorf("%s: the name is not quoted in %q", problem, fix)
		}
	}
}

func TestOverdueJobAdviceNamesLockHolderBeforeSuggestingUnlock(t *testing.T) {
	s := Snapshot{holds: map[string][]lockclient.Hold{"backup": {{Node: "b", PID: 1, HostPID: 4090, Command: "`dump`"}}}}
	_, fix := s.advise(Name{Name: "backup", Runs: []runs{{running("b", day)}}}, api.RunOverdue)
	const want = "stop its process on b (pid 4090, 'dump'); use `peer unlock --force backup` only as a last resort"
	if !strings.Contains(fix, want) {
		t.Errorf("Fix = %q, want it to contain %q", fix, want)
	}
}
