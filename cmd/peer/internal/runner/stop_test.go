//go:build unix

package runner

import (
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/guard"
)

func TestKillReasonNamesTheSignalThatWasSent(t *testing.T) {
	const quit = syscall.SIGQUIT
	spec := Spec{Grace: 5 * time.Second, StopTimeout: time.Minute, StopSignal: "QUIT"}
	for name, c := range map[string]struct {
		res  guard.Result
		hung bool
		want string
	}{
		"the stop signal is ignored": {res: guard.Result{Planned: true, MainSignal: quit}, want: "it had not ended 1m0s after QUIT; --stop-timeout sets that time"},
		"systemd sent TERM first":    {res: guard.Result{Planned: true}, want: "it had not ended 1m0s after TERM; --stop-timeout sets that time"},
		"the command hung":           {res: guard.Result{Planned: true}, hung: true, want: "it had not ended 5s after TERM; --grace sets that time"},
		"the command exited itself":  {want: "it had not ended 5s after TERM; --grace sets that time"},
		"a child outlives the main process": {
			res:  guard.Result{Planned: true, MainSignal: quit, Widened: true},
			want: "it got TERM, but had not ended 1m0s after COMMAND's main process got QUIT; --stop-timeout sets that time",
		},
		"the lock is lost": {res: guard.Result{Stopped: true}, want: "it had not exited after TERM by the time the lock ended"},
		"the lock is lost during a stop": {
			res: guard.Result{Planned: true, Stopped: true, MainSignal: quit, Widened: true}, want: "it had not exited after TERM by the time the lock ended",
		},
		"the lease expires during a stop": {
			res: guard.Result{Planned: true, Stopped: true, MainSignal: quit}, want: "it had not exited after QUIT by the time the lock ended",
		},
	} {
		if got := spec.killReason(c.res, c.hung); got != c.want {
			t.Errorf("%s: the reason = %q, want %q", name, got, c.want)
		}
	}
}
