package doctor

import (
	"slices"
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cluster"
)

func TestSettingsWithAProblemAreNotPraised(t *testing.T) {
	for _, warnings := range [][]string{nil, {"a stray file"}} {
		d := DiagnoseHost(t.Context(), Settings{Gossip: cluster.Config{Bind: "127.0.0.1:0"}, Warnings: warnings})
		praised := slices.ContainsFunc(d.Notes, func(n api.Note) bool { return n.Text == settingsOKNote })
		if praised != (warnings == nil) {
			t.Errorf("findings %v, notes %v", d.Findings, d.Notes)
		}
	}
}
