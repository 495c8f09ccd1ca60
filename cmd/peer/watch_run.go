//go:build unix

package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/guard"
)

// watcher is a running `peer watch`.
type watcher struct {
	*invocation
	call   watchCall
	locks  locker // nil without a lock
	states *states
	sigs   chan os.Signal
	asked  *atomic.Int32 // the signal that asked this process to end, or 0
}

func runWatch(inv *invocation) error {
	w := &watcher{invocation: inv}
	w.sigs, w.asked = electSignals()
	var err error
	if w.call, err = inv.watchCall(); err != nil {
		return err
	}
	c, err := inv.client()
	if err != nil {
		return err
	}
	if w.call.name != "" {
		if w.locks, err = inv.locker(w.call.lockCall); err != nil {
			return err
		}
		defer within(closeTimeout, func() { _ = w.locks.Close() })
	}
	w.states = watchStates(inv, c, w.call)
	defer w.states.stop()
	return w.run()
}

// run runs COMMAND for each new state.
func (w *watcher) run() error {
	known := "" // key of the state for which COMMAND has succeeded
	failures := 0
	var retry <-chan time.Time
	for first := w.call.event == ""; ; { // an event does not count as the first run: it may come much later
		select {
		case <-w.states.changed:
		case <-retry:
		case err := <-w.states.failed:
			return err
		case s := <-w.sigs:
			if endsWait(s) {
				return bySignal(s)
			}
			continue
		}
		if now := w.states.newest().key; now == known || now == "" {
			continue // it changed back, or COMMAND has run for it already
		}
		if !first && w.call.splay > 0 {
			if s := rest(w.sigs, rand.N(w.call.splay)); s != 0 {
				return bySignal(s)
			}
		}
		now, ran, err := w.attempt(known)
		switch s := w.asked.Load(); {
		case w.call.once, typed(err):
			return err
		case s != 0:
			return bySignal(syscall.Signal(s))
		case first && err != nil && !worthAnother(err, ran):
			return err
		case err == nil:
			known, failures, retry = now, 0, nil
			w.states.done(now)
		default:
			pause := watchPause(failures)
			w.note("%s; retrying in %v", w.whyAgain(err), pause.Round(100*time.Millisecond))
			// After a failure even an unchanged state needs another run.
			known, retry = "", time.After(pause)
			failures++
		}
		first = first && !ran
	}
}

// watchPause returns the pause after that many failures in a row, with a random part.
func watchPause(failures int) time.Duration {
	d := min(time.Second<<min(failures, 6), time.Minute)
	return d/2 + rand.N(d/2)
}

// attempt runs COMMAND with the newest state, unless its key is known, and holds the lock
// meanwhile if there is one. It returns the state's key, and whether COMMAND has run.
func (w *watcher) attempt(known string) (key string, ran bool, err error) {
	reapDaemons()
	call := w.call.lockCall
	in, err := openInput()
	if err != nil {
		return "", false, err
	}
	defer in.close()
	call.stdin = in.r
	defer w.ahead.Close()
	var held hold
	if w.locks != nil {
		if held, err = w.acquire(w.locks, call, w.sigs); err != nil {
			w.locks = w.afterRefusal(w.locks, call, err)
			return "", false, err
		}
	}
	now := w.states.newest()
	if now.key == known {
		if held != nil {
			_ = w.release(held)
		}
		return now.key, false, nil
	}
	call.env = now.env
	in.feed(now.body)
	if held != nil {
		err = w.runHolding(held, call, w.sigs)
	} else {
		err = w.runFree(w.call.service, call, w.sigs)
	}
	return now.key, true, err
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

// runFree runs COMMAND without a lock.
func (inv *invocation) runFree(title string, call lockCall, sigs chan os.Signal) error {
	g, err := inv.startCommand(sigs, guard.Config{
		Title: title,
		Path:  call.path,
		Args:  call.argv,
		Env:   append(openEnv(inv.environ), call.env...),
		Stdin: call.stdin,
		Grace: call.grace,
	})
	if err != nil {
		return inv.notStarted(call, err)
	}
	for over := false; !over; {
		select {
		case <-g.Done():
			over = true
		case s := <-sigs:
			g.Signal(s.(syscall.Signal))
		case s := <-g.Suspended():
			stopJob(g, s, func() {})
		}
	}
	return inv.commandError(g.Result())
}
