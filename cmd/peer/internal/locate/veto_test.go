package locate

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/agent/api"
)

func TestOnlyAnAgentWithTheCommandsRedisLiftsARefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var status api.Status
		veto := &agentVeto{keyspace: "db/1", ask: func(context.Context) api.Status { return status }}
		for _, step := range []struct {
			agent   string
			backend api.LockBackend
			want    string
		}{
			{"has never run", api.LockBackend{}, "<nil>"},
			{"uses another Redis", api.LockBackend{Keyspace: "db/0", Differs: "outvoted"}, "<nil>"},
			{"is outvoted", api.LockBackend{Keyspace: "db/1", Differs: "outvoted"}, "outvoted"},
			{"is down", api.LockBackend{}, "outvoted"},
			{"was corrected", api.LockBackend{Keyspace: "db/0"}, "restart this command"},
			{"is comparing", api.LockBackend{Keyspace: "db/1", Uncompared: true}, "until it has compared"},
			{"has agreed", api.LockBackend{Keyspace: "db/1"}, "<nil>"},
			{"is down again", api.LockBackend{}, "<nil>"},
		} {
			status.Locks.Backend = step.backend
			time.Sleep(2 * vetoMaxAge)
			if got := fmt.Sprint(veto.reason()); !strings.Contains(got, step.want) {
				t.Errorf("when the agent %s, the veto is %q, want %q", step.agent, got, step.want)
			}
		}
	})
}
