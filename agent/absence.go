package agent

import (
	"fmt"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/absence"
	"github.com/peerhq/peer/agent/internal/text"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/base/hint"
	"github.com/peerhq/peer/internal/base/warning"
)

// notReturnedWarnings warns about the hosts that have stayed away after a clean stop. The text has
// no age, so that `peer doctor` can merge the warnings of all members.
func notReturnedWarnings(v *cluster.View, cs cluster.Stats) []api.Warning {
	names := absence.NotReturned(v, cs.Unseen, time.Now())
	if len(names) == 0 {
		return nil
	}
	w := api.Warning{
		Code: warning.NotReturned,
		Text: fmt.Sprintf("%s stopped over %.0f minutes ago and did not return", text.ShortList(names), absence.ReturnLimit.Minutes()),
		Fix:  "start their agents, or run `peer forget NAME` for each host that will not come back",
	}
	if len(names) == 1 {
		w.Fix = "start its agent, or run " + hint.Command("peer forget %s", names[0]) + " if it will not come back"
	}
	return []api.Warning{w}
}
