package rules

import (
	"testing"

	"github.com/peerhq/peer/agent/api"
)

func TestSemaphoreSlotIsAnnouncedWhileHeld(t *testing.T) {
	view := api.Election{Node: "a", Candidates: []api.Candidate{{ID: "1", Node: "a"}}}
	m := New(Config{ID: "1", HasAgent: true, Semaphore: true, Random: func() float64 { return 0 }}, view)
	m.Step(simEpoch)
	m.OnGranted(0, 7)
	if d := m.Step(simEpoch); d.State.Slot != 7 || len(d.OwnedShards) > 0 {
		t.Errorf("while the lock is held: Slot = %d, OwnedShards = %v, want 7 and none", d.State.Slot, d.OwnedShards)
	}
	m.OnLockLost(0)
	if d := m.Step(simEpoch); d.State.Slot != 0 {
		t.Errorf("Slot after losing the lock = %d, want 0", d.State.Slot)
	}
}
