//go:build unix

package runner

import (
	"testing"

	"github.com/peerhq/peer/cmd/peer/internal/guard"
)

func TestEndingOfARun(t *testing.T) {
	planned := guard.Result{Planned: true}
	escalated := guard.Result{Planned: true, Stopped: true}
	cancelled := supervision{cancelled: true}
	for name, tt := range map[string]struct {
		res       guard.Result
		seen      supervision
		isRestart bool
		want      ending
	}{
		"it exits":                           {want: endedByItself},
		"it exits just before a stop":        {seen: cancelled, want: endedByItself},
		"it exits just before --at-most":     {seen: supervision{overran: true}, want: endedByItself},
		"--at-most":                          {res: planned, seen: supervision{overran: true}, want: endedByLimit},
		"the lock is lost after --at-most":   {res: escalated, seen: supervision{overran: true}, want: endedByLoss},
		"the lock is lost":                   {seen: supervision{lost: true}, want: endedByLoss},
		"the guard reaches the deadline":     {res: guard.Result{Stopped: true}, want: endedByLoss},
		"a handover":                         {res: planned, seen: cancelled, want: endedByStop},
		"the lock is lost during a handover": {res: escalated, seen: cancelled, want: endedByStop},
		"a restart":                          {res: planned, seen: cancelled, isRestart: true, want: endedByRestart},
		"the lock is lost during a restart":  {res: escalated, seen: cancelled, isRestart: true, want: endedByLostRestart},
	} {
		if got := endingOf(tt.res, tt.seen, tt.isRestart); got != tt.want {
			t.Errorf("%s: endingOf = %d, want %d", name, got, tt.want)
		}
	}
}
