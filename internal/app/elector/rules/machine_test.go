package rules

import (
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
)

func TestSemaphoreSlotIsAnnouncedWhileHeld(t *testing.T) {
	view := api.Election{Node: "a", Candidates: []api.Candidate{{ID: "1", Node: "a"}}}
	m := New(Config{ID: "1", Semaphore: true, Random: func() float64 { return 0 }}, view)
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

// lead returns a machine on the host a whose leader runs.
func lead(cfg Config, view api.Election, now time.Time) *StateMachine {
	m := New(cfg, view)
	m.Step(now)
	m.OnGranted(0, 7)
	m.Step(now)
	m.OnQueueRead(now, 0, Queue{}, "")
	m.Step(now)
	return m
}

func TestWhenALeaderYieldsToAStandby(t *testing.T) {
	view := api.Election{Node: "a", Candidates: []api.Candidate{{ID: "1", Node: "a"}, {ID: "2", Node: "b"}}}
	drain := func(m *StateMachine, _ time.Time) {
		drained := view
		drained.Draining = []string{"a"}
		m.OnView(drained)
	}
	stopAgent := func(m *StateMachine, now time.Time) { m.OnAgentLost(now, "gone", true) }
	refuse := func(m *StateMachine, now time.Time) { m.OnAgentLost(now, "refused", false) }
	for name, tt := range map[string]struct {
		cfg   Config
		event func(*StateMachine, time.Time)
		want  bool
	}{
		"drain":                    {Config{}, drain, true},
		"ignored drain":            {Config{IgnoresDrain: true}, drain, false},
		"agent stops":              {Config{}, stopAgent, false},
		"agent refuses":            {Config{}, refuse, false},
		"agent of a service stops": {Config{Service: true}, stopAgent, true},
	} {
		now := time.Unix(1000, 0)
		tt.cfg.ID = "1"
		m := lead(tt.cfg, view, now)
		tt.event(m, now)
		now = now.Add(time.Minute)
		m.Step(now)
		m.OnQueueRead(now, 0, Queue{Lock: api.Lock{Waiters: []api.LockWaiter{{Node: "b"}}}}, "")
		if yields := len(m.Step(now).OwnedShards) == 0; yields != tt.want {
			t.Errorf("%s: the leader yields = %v, want %v", name, yields, tt.want)
		}
	}
}

func TestLeaderAnnouncesAFailingCheckAndKeepsRunning(t *testing.T) {
	now := time.Unix(1000, 0)
	m := lead(Config{ID: "1"}, api.Election{Node: "a"}, now)
	for _, passes := range []bool{false, true} {
		m.OnCheck(0, passes)
		if d := m.Step(now); len(d.OwnedShards) != 1 || (len(d.State.Failing) == 0) != passes {
			t.Errorf("check passes = %v: owned %v, failing %v; want the shard owned, and failing only without a pass", passes, d.OwnedShards, d.State.Failing)
		}
	}
}
