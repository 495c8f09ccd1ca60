package expected

import (
	"testing"
	"time"

	"github.com/peerhq/peer/agent/internal/majority"
	"github.com/peerhq/peer/internal/ledger"
)

func TestWorkThatMayWaitForANewPrimaryHasNoProblem(t *testing.T) {
	const minute = time.Minute
	job := func(last ledger.Run) Name {
		last.Expect = minute
		last.KeptExpect = minute
		return Name{Name: "x", Kind: ledger.KindPeriodic, Runs: []runs{{last}}}
	}
	election := func(last ledger.Run) Name {
		return Name{Name: "x", Kind: ledger.KindLeader, Runs: []runs{{last}}}
	}
	for name, tt := range map[string]struct {
		Name
		termAge time.Duration
		paused  bool
	}{
		"job due in the pause":           {job(exited("a", 5*minute, 5*minute, 0)), 4 * minute, true},
		"job still due after the pause":  {job(exited("a", 8*minute, 8*minute, 0)), 7 * minute, false},
		"job due long before":            {job(exited("a", hour, hour, 0)), 4 * minute, false},
		"job has run in this term":       {job(exited("a", 2*minute, 2*minute, 0)), 4 * minute, false},
		"job hangs":                      {job(running("a", 5*minute)), 4 * minute, false},
		"job has failed":                 {job(exited("a", 5*minute, 5*minute, 1)), 4 * minute, false},
		"leader ended in the pause":      {election(exited("a", hour, minute, 1)), 2 * minute, true},
		"leader vanished with its host":  {election(open(ledger.RunVanished, "a", hour)), 2 * minute, true},
		"leader ended long before":       {election(exited("a", day, hour, 1)), 2 * minute, false},
		"leader was elected in the term": {election(exited("a", 90*second, minute, 1)), 2 * minute, false},
	} {
		s := Snapshot{At: now, Names: []Name{tt.Name}}
		if len(s.Problems()) != 1 {
			t.Errorf("%s: no problem without redis.majority_of, want one", name)
		}
		s.Majority = majority.State{Servers: 3, Replicas: 2, Age: tt.termAge}
		if problems := s.Problems(); (len(problems) == 0) != tt.paused {
			t.Errorf("%s: problems = %v, want paused = %v", name, problems, tt.paused)
		}
	}
}
