//go:build unix

package runner

import (
	"context"
	"syscall"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/locker"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/lockclient"
)

// A supervision is what happened while COMMAND ran.
type supervision struct {
	lost             bool           // the lock was lost
	pastTermDeadline bool           // the deadline for SIGTERM had already passed at the time of the loss
	cancelled        bool           // the context ended while the lock was still held
	forwarded        syscall.Signal // the last SIGINT or SIGTERM that was passed on to COMMAND
	hung             bool           // the first request to stop came from --failover-after
	overran          bool           // the first request to stop came from --at-most
}

// supervise waits until COMMAND and its descendants have ended. It forwards signals and renewed
// deadlines to the guard, and stops COMMAND if the lock is lost, --at-most passes or ctx ends.
// guardDeadlines contains the deadlines that the guard already has.
func (a *Attempt) supervise(ctx context.Context, held locker.Hold, guardDeadlines lockclient.Deadlines, g guarded, ctl Control) (seen supervision) {
	poll := time.NewTimer(a.pollInterval(guardDeadlines, false))
	defer poll.Stop()
	lockLost := held.Lost()
	done := ctx.Done()
	var killAt time.Time // set when the lock is lost
	var renewErr error   // the first error of the current series of failed renewals
	stopping := false    // SIGTERM has begun a planned stop
	killed := g.Killed()
	exited := g.Exited()
	var limit, killOverdue, backgroundIsSlow <-chan time.Time
	if a.spec.MaxRun > 0 {
		limit = time.After(a.spec.MaxRun)
	}
	for {
		select {
		case <-g.Done():
			return seen
		case <-exited:
			exited = nil
			backgroundIsSlow = time.After(backgroundNoteDelay)
		case <-backgroundIsSlow:
			if !a.isElected() && seen == (supervision{}) {
				a.progress().showBackgroundWait()
			}
		case <-killed:
			killed = nil
			killOverdue = time.After(killTimeout)
		case <-killOverdue:
			a.progress().showSurvivors(g.Survivors())
		case <-limit:
			seen.overran = !stopping && !seen.lost
			if seen.overran {
				g.StopAsPlanned(a.spec.plannedStop(false))
			}
		case <-poll.C:
			if d := held.Deadlines(a.spec.Grace); !seen.lost && !d.Hold.Equal(guardDeadlines.Hold) {
				guardDeadlines = d
				g.Extend(d)
			}
			poll.Reset(a.pollInterval(guardDeadlines, seen.lost))
			err := held.RenewErr()
			wasFailing := renewErr != nil
			isFailing := err != nil
			if isFailing != wasFailing {
				if output.IsTerminal(a.spec.Out.Stderr) { // under cron, any output causes a mail
					a.progress().showRenewal(renewErr, err)
				}
				renewErr = err
			}
		case <-done:
			seen.cancelled = !seen.lost
			done = nil
			seen.hung = stopErrorOf(context.Cause(ctx)).Hung && !stopping // a program that is stopping may well fail its check
			stop := a.spec.plannedStop(seen.hung)
			stop.Signalled = ctl.got(syscall.SIGTERM)
			g.StopAsPlanned(stop)
		case <-lockLost:
			seen.lost = true
			seen.pastTermDeadline = time.Now().After(guardDeadlines.Term)
			lockLost = nil
			killAt = held.Deadlines(a.spec.Grace).Kill
			g.Stop(killAt)
			poll.Reset(a.pollInterval(guardDeadlines, seen.lost))
		case s := <-ctl.Signals:
			if s == syscall.SIGTERM || s == syscall.SIGINT {
				seen.forwarded = s.(syscall.Signal)
			}
			if s == syscall.SIGTERM && a.stopsOnTerm() {
				stopping = true
				g.StopAsPlanned(a.spec.stopOnTerm())
			} else {
				g.Signal(s.(syscall.Signal))
			}
		case s := <-g.Suspended():
			ctl.Suspend(g, s, func() {
				remaining := time.Until(held.Deadlines(a.spec.Grace).Term)
				a.spec.Out.Note("suspended; the lock %s is lost unless you continue within %s", output.Cell(a.request.Name), output.FormatDuration(remaining))
			})
		}
		if seen.lost && !time.Now().Before(killAt) {
			g.Kill() // the guard itself may be suspended
			killAt = time.Now().Add(killInterval)
		}
	}
}

// stopsOnTerm reports whether a SIGTERM to this process begins a planned stop, instead of being forwarded.
func (a *Attempt) stopsOnTerm() bool {
	return a.isLeader() || a.spec.StopTimeout > 0
}

// pollInterval returns the time until supervise next checks for a renewal. One process may have
// hundreds of shards, so a shard polls often only when the guard's deadline for SIGTERM is near.
func (a *Attempt) pollInterval(guardDeadlines lockclient.Deadlines, lost bool) time.Duration {
	shortest := min(max(a.spec.TTL/30, 5*time.Millisecond), 100*time.Millisecond)
	if !a.isShard() || lost {
		return shortest
	}
	return max(time.Until(guardDeadlines.Term)/3, shortest)
}

// backgroundNoteDelay is how long the wait for background processes may last before the user is told.
const backgroundNoteDelay = 2 * time.Second

// killInterval is the time between two SIGKILLs while processes of COMMAND remain. It is not
// shorter, because each round scans all processes of the host.
const killInterval = 250 * time.Millisecond

// killTimeout is how long a process may outlive SIGKILL before the user is told. Freeing many gigabytes of memory
// takes a few seconds.
const killTimeout = 5 * time.Second
