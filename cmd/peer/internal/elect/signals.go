//go:build unix

package elect

import (
	"context"
	"syscall"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/runner"
	"github.com/peerhq/peer/internal/app/elector"
)

// superviseCandidate handles the signals of this process until the candidate has ended. COMMAND is
// the user's program, which the candidate runs as the leader or once for each of its shards. While
// a leader's COMMAND runs, all signals are forwarded to it, and COMMAND decides whether to exit.
// Otherwise a terminating signal stops the candidate. If --on-hup is set, SIGHUP instead restarts
// the COMMANDs, is forwarded to them, or stops the candidate, as the flag says.
func superviseCandidate(ctx context.Context, candidate *elector.Candidate, commands *commandRunner, sigs *runner.Signals) error {
	cancelled := ctx.Done()
	for {
		select {
		case <-candidate.Done():
			return candidate.Wait()
		case <-cancelled:
			cancelled = nil
			candidate.Stop(context.Cause(ctx))
		case <-sigs.Reloads:
			if commands.options.OnHUP == runner.HUPRestart {
				candidate.RestartWorkers()
			} else {
				candidate.ForgetFailures()
				commands.broadcast(syscall.SIGHUP)
			}
		case s := <-sigs.ExceptReloads:
			if commands.leaderRunning() && s == syscall.SIGTERM {
				// Take COMMAND out of load balancing before it gets the signal.
				candidate.WithdrawInstances()
			}
			if !commands.forward(s) && runner.HandleIdleSignal(s) {
				candidate.Stop(exit.BySignal(s))
			}
		}
	}
}
