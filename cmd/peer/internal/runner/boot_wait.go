//go:build unix

package runner

import (
	"errors"
	"io/fs"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/locker"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/base/neterr"
)

// bootWindow is how long after its own start a command waits for an agent that has not started yet. At boot,
// the agent may be waiting for the network.
const bootWindow = time.Minute

// A bootWait decides whether a command that has no time limit keeps waiting for the agent to start.
type bootWait struct {
	out     *output.Printer
	until   time.Time // zero if the command does not wait
	isShown bool
}

func newBootWait(spec *Spec) *bootWait {
	w := &bootWait{out: spec.Out}
	if spec.AwaitsAgent && !output.IsTerminal(spec.Out.Stderr) { // a person is better served by the error
		w.until = time.Now().Add(bootWindow)
	}
	return w
}

// continuesAfter reports whether to try again after err. The first time, it tells the user.
func (w *bootWait) continuesAfter(err error) bool {
	noAgent, ok := errors.AsType[*locker.NoAgentError](err)
	if ok {
		err = noAgent
	}
	isAboutAgent := ok || locker.AgentGone(err)
	nobodyListens := neterr.Refused(err) || errors.Is(err, fs.ErrNotExist)
	if !isAboutAgent || !nobodyListens || neterr.DeniedSocket(err) || !time.Now().Before(w.until) {
		return false
	}
	if !w.isShown {
		w.isShown = true
		w.out.Note("waiting up to a minute for the agent to start: %v", err)
	}
	return true
}

// RetryWhileAgentIsDown repeats call while the agent is unreachable or not ready, and keepsWaiting returns
// true. A terminating signal ends the wait.
func RetryWhileAgentIsDown[T any](sigs *Signals, call func() (T, error), keepsWaiting func(why error) bool) (T, error) {
	for {
		result, err := call()
		problem, answered := errors.AsType[*api.Problem](err)
		isDown := locker.AgentGone(err) || answered && AgentMayRecover(problem)
		if !isDown || !keepsWaiting(err) {
			return result, err
		}
		if s := SleepUnlessSignaled(sigs.ExceptReloads, locker.AgentRetryInterval); s != 0 {
			return result, exit.BySignal(s)
		}
	}
}
