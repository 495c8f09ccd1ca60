package describe_test

import (
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/app/describe"
)

func TestStateIsDescribedWithItsCause(t *testing.T) {
	const addr = "10.0.0.2:7946"
	for _, tt := range []struct {
		state cluster.State
		cause cluster.Cause
		want  string
	}{
		{cluster.Alive, cluster.CauseNone, "alive"},
		{cluster.Alive, cluster.CauseConflict, "alive (conflict)"},
		{cluster.Suspect, cluster.CauseNone, "suspect"},
		{cluster.Suspect, cluster.CauseOverdue, "suspect: overdue"},
		{cluster.Suspect, cluster.CauseUnreachable, "suspect: unreachable at 10.0.0.2:7946"},
		{cluster.Suspect, cluster.CauseStalled, "suspect: its process stalled"},
		{cluster.Suspect, cluster.CauseLossy, "suspect: loses packets"},
		{cluster.Suspect, cluster.CauseMute, "suspect: is not heard by other members"},
		{cluster.Suspect, cluster.CauseDeaf, "suspect: receives no packets"},
		{cluster.Suspect, "of-a-later-version", "suspect: of-a-later-version"},
		{cluster.Failed, cluster.CauseUnreachable, "failed (unreachable)"},
		{cluster.Failed, cluster.CauseCrashed, "failed (crashed)"},
		{cluster.Left, cluster.CauseLeft, "left"},
	} {
		if got := describe.State(api.State(tt.state), api.Cause(tt.cause), addr); got != tt.want {
			t.Errorf("State(%s, %s) = %q, want %q", tt.state, tt.cause, got, tt.want)
		}
	}
}

func TestInstanceWithPortOmitsRedundantID(t *testing.T) {
	for id, want := range map[string]string{"": "web:80", "web": "web:80", "web-80": "web:80", "web-2": "web (web-2):80"} {
		if got := describe.InstanceWithPort(api.Service{Name: "web", ID: id, Port: 80}); got != want {
			t.Errorf("InstanceWithPort(ID %q) = %q, want %q", id, got, want)
		}
	}
}
