//go:build unix

package runner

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
	"github.com/peerhq/peer/internal/retry"
)

// watcher is a running `peer watch`.
type watcher struct {
	WatchOptions
	job    *Job
	host   Host
	locks  *lockers // nil without a lock
	states *states
	sigs   *Signals
}

// Watch is `peer watch`: it runs COMMAND for each change or event, under a lock if j has a Name.
func Watch(ctx context.Context, host Host, j *Job, o WatchOptions) error {
	w := &watcher{WatchOptions: o, job: j, host: host, sigs: CatchSignals()}
	c, err := host.Client()
	if err != nil {
		return err
	}
	if j.Name != "" {
		if w.locks, err = openLockers(ctx, host, j); err != nil {
			return err
		}
		defer within(closeTimeout, w.locks.close)
	}
	w.states = watchStates(ctx, host, c, j.Out, o)
	defer w.states.stop()
	return w.run(ctx)
}

// run runs COMMAND for each new state.
func (w *watcher) run(ctx context.Context) error {
	known := "" // key of the state for which COMMAND has succeeded
	failures := 0
	runs := 0 // of COMMAND for this state; a failed wait for the lock is no run
	var again <-chan time.Time
	for first := len(w.Events) == 0; ; { // an event does not count as the first run: it may come much later
		select {
		case <-w.states.changed:
		case <-again:
		case err := <-w.states.failed:
			return err
		case s := <-w.sigs.c:
			if endsWait(s) {
				return exit.BySignal(s)
			}
			continue
		}
		if now := w.states.newest().key; now == known || now == "" {
			continue // it changed back, or COMMAND has run for it already
		}
		if !first && w.Splay > 0 {
			if s := rest(w.sigs.c, rand.N(w.Splay)); s != 0 {
				return exit.BySignal(s)
			}
		}
		now, ran, err := w.attempt(ctx, known)
		if ran {
			runs++
		}
		senderDecides := ran && now.handler != nil // it knows of the failure
		exhausted := w.Attempts > 0 && runs >= w.Attempts
		switch s := w.sigs.Asked(err); {
		case w.Once, typed(err):
			return err
		case s != 0:
			return exit.BySignal(s)
		case first && err != nil && !retryable(err, ran):
			return err
		case err == nil, senderDecides, exhausted:
			if err != nil && senderDecides {
				w.job.Out.Note("%s; event %s is not repeated", w.job.retryReason(err), now.key)
			} else if err != nil {
				w.job.Out.Note("%s; event %s is given up after attempt %d", w.job.retryReason(err), now.key, runs)
			}
			runs = 0
			known = now.key
			failures = 0
			again = nil
			w.states.done(now.key)
		default:
			pause := watchBackoff.Jittered(failures)
			w.job.Out.Note("%s; retrying in %v", w.job.retryReason(err), pause.Round(100*time.Millisecond))
			if n := w.states.waiting(); n > 0 && ran && w.Attempts == 0 {
				w.job.Out.Note("events that wait behind the failing event %s: %d; with --attempts N it would be given up", now.key, n)
			}
			// After a failure even an unchanged state needs another run.
			known, again = "", time.After(pause)
			failures++
		}
		first = first && !ran
	}
}

// watchBackoff is the pause after COMMAND has failed.
var watchBackoff = retry.Backoff{First: time.Second, Max: time.Minute}

// attempt runs COMMAND with the newest state, unless its key is known, and holds the lock
// meanwhile if there is one. It answers a sender that waits, and returns the state and whether
// COMMAND has run.
func (w *watcher) attempt(ctx context.Context, known string) (now state, ran bool, err error) {
	reapDaemons()
	j := w.job
	in, err := openInput()
	if err != nil {
		return now, false, err
	}
	defer in.close()
	j.Stdin = in.r
	output := func() []byte { return nil }
	if w.Reply {
		out, err := openReply(j.Out.Stdout)
		if err != nil {
			return now, false, err
		}
		defer out.w.Close()
		j.Output = out.w
		output = out.close
	}
	defer j.Close()
	var held Hold
	if w.locks != nil {
		locker := w.locks.use()
		defer locker.done()
		if held, err = j.Acquire(ctx, locker, w.sigs.c); err != nil {
			w.locks.reopenAfter(err, locker)
			return now, false, err
		}
	}
	now = w.states.newest()
	if now.key == known {
		if held != nil {
			_ = j.release(held)
		}
		return now, false, nil
	}
	j.Env = now.env
	in.feed(now.body)
	if held != nil {
		err = j.Run(ctx, held, w.sigs.Foreground())
	} else {
		err = j.runFree(w.Service, w.sigs.Foreground())
	}
	if out := output(); now.handler != nil {
		code := exit.OK
		if err != nil {
			code, _ = exit.CodeOf(err)
		}
		if err := now.handler.Answer(ctx, now.key, code, out); err != nil {
			j.Out.Note("event %s is not answered: %v", now.key, err)
		}
	}
	return now, true, err
}

// reapDaemons reaps daemons of earlier COMMANDs, which have become children of this
// process. It must not be called while a COMMAND runs.
func reapDaemons() {
	for {
		pid, err := syscall.Wait4(-1, nil, syscall.WNOHANG, nil)
		if pid <= 0 && !errors.Is(err, syscall.EINTR) {
			return
		}
	}
}

// input is the pipe from which COMMAND reads a state.
type input struct {
	r, w  *os.File
	feeds sync.WaitGroup
}

func openInput() (*input, error) {
	r, w, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("open COMMAND's input: %w", err)
	}
	return &input{r: r, w: w}, nil
}

// feed writes body and then ends the input.
func (in *input) feed(body []byte) {
	in.feeds.Go(func() {
		_, _ = in.w.Write(body) // COMMAND need not read it
		in.w.Close()
	})
}

// close must be called when COMMAND has ended.
func (in *input) close() {
	in.r.Close()
	in.w.Close() // ends a blocked Write
	in.feeds.Wait()
}
