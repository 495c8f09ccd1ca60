package expected

import (
	"strings"
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/hint"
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
