package doctor

import (
	"testing"

	"github.com/peerhq/peer/agent/api"
)

func TestCopiedServicesAreANoteAndDamagedOnesAFinding(t *testing.T) {
	var d diagnosis
	d.addWarnings("clone", []api.Warning{{Code: "services_copied"}, {Code: "services_damaged"}})
	if len(d.Notes) != 1 || len(d.Findings) != 1 || d.Findings[0].Code != "services_damaged" {
		t.Errorf("notes = %v, findings = %v, want one note and only the finding services_damaged", d.Notes, d.Findings)
	}
}
