//go:build unix

package watch

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/locker"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/cmd/peer/internal/runner"
	"github.com/peerhq/peer/internal/base/retry"
)

// watcher is the state of a running `peer watch`.
type watcher struct {
	Options
	spec      *runner.Spec
	connector locker.Connector
	lockers   *locker.Pool // nil without a lock
	triggers  *triggerQueue
	sigs      *runner.Signals
	kept      *watchLock // the lock of a failed event, until its next attempt
}

// Run implements `peer watch`: it runs COMMAND (the user's program) for each user event, or for
// each change of the cluster's members or of a service's instances, under a lock if spec has a Name.
func Run(ctx context.Context, connector locker.Connector, spec *runner.Spec, o Options) error {
	w := &watcher{Options: o, spec: spec, connector: connector, sigs: runner.CatchSignals("")}
	c, err := connector.Client()
	if err != nil {
		return err
	}
	if spec.Name != "" {
		if w.lockers, err = runner.OpenLockerPool(ctx, connector, spec); err != nil {
			return err
		}
		defer retry.WaitAtMost(locker.CloseTimeout, w.lockers.Close)
	}
	w.triggers = startTriggerQueue(ctx, connector, c, spec, o)
	defer w.triggers.stop()
	defer w.releaseKept()
	return w.run(ctx)
}

// run runs COMMAND for each new trigger (a changed snapshot or an event), and retries failed runs.
func (w *watcher) run(ctx context.Context) error {
	handledKey := "" // the key of the last trigger that needs no further run
	failures := 0
	runs := 0 // runs of COMMAND for the current trigger; a failed wait for the lock does not count
	var retryTimer <-chan time.Time
	// first marks the run at startup: --splay does not delay it, and a permanent error in it ends
	// the watch. A watch of events has no such run, because its first event may come much later.
	for first := len(w.Events) == 0; ; {
		select {
		case <-w.triggers.changed:
		case <-retryTimer:
		case err := <-w.triggers.failed:
			return err
		case s := <-w.sigs.ExceptReloads:
			if runner.HandleIdleSignal(s) {
				return exit.BySignal(s)
			}
			continue
		}
		if current := w.triggers.peek().key; current == handledKey || current == "" {
			continue // the snapshot has changed back, or COMMAND has already run for it
		}
		if !first && w.Splay > 0 {
			if s := runner.SleepUnlessSignaled(w.sigs.ExceptReloads, rand.N(w.Splay)); s != 0 {
				return exit.BySignal(s)
			}
		}
		current, ran, err := w.attempt(ctx, handledKey, runs)
		if ran {
			runs++
		}
		// The event's sender got the result, so any retry is up to the sender, unless other hosts must be held back.
		senderMayRetry := ran && current.handler != nil && w.lockers == nil
		exhausted := w.Attempts > 0 && runs >= w.Attempts
		switch s := w.sigs.ExitSignal(err); {
		case w.Once, runner.InterruptedAtTerminal(err):
			return err
		case s != 0:
			return exit.BySignal(s)
		case first && err != nil && !runner.Retryable(err, ran):
			return err
		case hasSucceeded(err), senderMayRetry, exhausted:
			if !hasSucceeded(err) && senderMayRetry {
				w.spec.Out.Note("%s; event %s will not be retried", w.spec.RetryReason(err), current.key)
			} else if !hasSucceeded(err) {
				w.spec.Out.Note("%s; event %s is given up after attempt %d", w.spec.RetryReason(err), current.key, runs)
			}
			w.releaseKept()
			runs = 0
			handledKey = current.key
			failures = 0
			retryTimer = nil
			w.triggers.removeEvent(current.key)
		default:
			pause := watchBackoff.Jittered(failures)
			w.spec.Out.Note("%s; retrying in %v", w.spec.RetryReason(err), pause.Round(100*time.Millisecond))
			if w.kept != nil && runs == 1 {
				w.spec.Out.Note("keeping the lock %s, so that other hosts wait until event %s succeeds here", output.Cell(w.spec.Name), current.key)
			}
			if n := w.triggers.backlog(); n > 0 && ran && w.Attempts == 0 {
				w.spec.Out.Note("events queued behind the failing event %s: %d; with --attempts N, peer would skip it after N failures", current.key, n)
			}
			// After a failure even an unchanged trigger needs another run.
			handledKey = ""
			retryTimer = time.After(pause)
			failures++
		}
		first = first && !ran
	}
}

// hasSucceeded reports whether COMMAND has exited with status 0. It is then not run again, even if its
// background processes had to be stopped.
func hasSucceeded(err error) bool {
	return err == nil || errors.Is(err, runner.ErrUnfinished)
}

// watchBackoff is the pause after COMMAND has failed.
var watchBackoff = retry.Backoff{First: time.Second, Max: time.Minute}

// attempt runs COMMAND for the next trigger, unless its key is handledKey. It holds the lock during
// the run, if there is one, and answers an event's sender that is waiting, unless there were earlier
// runs. It returns the trigger and whether COMMAND has run.
func (w *watcher) attempt(ctx context.Context, handledKey string, earlierRuns int) (current trigger, ran bool, err error) {
	reapDaemons()
	in, err := openStdinPipe()
	if err != nil {
		return current, false, err
	}
	defer in.close()
	files := runner.Streams{Stdin: in.r}
	reply := func() []byte { return nil }
	if w.Reply {
		out, err := openReplyCapture(w.spec.Out.Stdout)
		if err != nil {
			return current, false, err
		}
		defer out.w.Close()
		files.Output = out.w
		reply = out.close
	}
	lock := w.takeLock()
	defer w.keepIfHeld(lock)
	attempt := runner.NewAttempt(w.spec, lock.locks, runner.AttemptOptions{Streams: files})
	defer attempt.Close()
	attempt.KeepsLockAfter = w.holdsOthersBack
	if lock.locks != nil && lock.held == nil {
		lock.held, err = attempt.Acquire(ctx, w.sigs.ExceptReloads)
		if err != nil {
			w.lockers.ReopenIfRefused(err, lock.locks)
			return current, false, err
		}
	}
	current = w.triggers.peek()
	if current.key == handledKey {
		if lock.held != nil {
			_ = lock.locks.Release(lock.held)
		}
		return current, false, nil
	}
	ctl := w.sigs.ForegroundControl()
	ctl.Env = current.env
	in.feed(current.body)
	endRun := w.triggers.damper.beginRun()
	defer endRun()
	if lock.held != nil {
		err = attempt.Run(ctx, lock.held, ctl)
	} else {
		err = attempt.RunUnlocked(w.Service, ctl)
	}
	if out := reply(); current.handler != nil && earlierRuns == 0 {
		code := exit.OK
		if err != nil {
			code, _ = exit.CodeOf(err)
		}
		if err := current.handler.Answer(ctx, current.key, code, out); err != nil {
			w.spec.Out.Note("failed to answer the sender of event %s: %v", current.key, err)
		}
	}
	return current, true, err
}

// reapDaemons reaps the exited daemons of earlier COMMANDs. This process adopts such orphans as its
// children. It must not be called while a COMMAND runs.
func reapDaemons() {
	for {
		pid, err := syscall.Wait4(-1, nil, syscall.WNOHANG, nil)
		if pid <= 0 && !errors.Is(err, syscall.EINTR) {
			return
		}
	}
}

// stdinPipe is the pipe from which COMMAND reads the body of a trigger.
type stdinPipe struct {
	r, w    *os.File
	writers sync.WaitGroup
}

func openStdinPipe() (*stdinPipe, error) {
	r, w, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("open COMMAND's input: %w", err)
	}
	return &stdinPipe{r: r, w: w}, nil
}

// feed writes body in the background, and then closes the write end.
func (in *stdinPipe) feed(body []byte) {
	in.writers.Go(func() {
		_, _ = in.w.Write(body) // COMMAND need not read it
		in.w.Close()
	})
}

// close must be called when COMMAND has ended.
func (in *stdinPipe) close() {
	in.r.Close()
	in.w.Close() // ends a blocked Write
	in.writers.Wait()
}
