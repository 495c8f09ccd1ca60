//go:build unix

package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/guard"
)

// runElect takes part in the election until it has run COMMAND or, with --restart, again
// and again. It waits for a Redis or an agent that does not answer: a supervisor would give
// up after a few failures.
func runElect(inv *invocation) error {
	sigs, asked := electSignals()
	call, err := inv.lockCall()
	if err != nil {
		return err
	}
	call.all = true // a daemon would go on beside the next leader
	locks, err := inv.locker(call)
	if err != nil {
		return err
	}
	timeout := closeTimeout
	defer func() { within(timeout, func() { _ = locks.Close() }) }()
	restart := inv.cli.Bool("restart")
	defer inv.ahead.Close()
	failures, said := 0, "" // of COMMAND in a row; why it takes part again
	for {
		began := time.Now()
		held, err := inv.acquire(locks, call, sigs)
		elected := err == nil
		if elected {
			began, said = time.Now(), ""
			inv.note("elected %s, fence %d: %s runs here", cell(call.name), held.Fence(), cell(call.commandName()))
			err = inv.runHolding(held, call, sigs)
		}
		if err == nil || asked.Load() != 0 || elected && !restart || !worthAnother(err, elected) {
			if !elected {
				timeout = leaveTimeout
			}
			return err
		}
		if time.Since(began) > steady {
			failures = 0
		}
		if !elected {
			locks = inv.afterRefusal(locks, call, err)
		}
		pause := electPause(0)
		if _, own := codeOf(err); own { // COMMAND failed, not the Redis
			pause = electPause(failures)
			failures++
		}
		if why := inv.whyAgain(err); why != said {
			inv.note("%s; takes part again in %v", why, pause.Round(100*time.Millisecond))
			said = why
		}
		if s := rest(sigs, pause); s != 0 {
			timeout = leaveTimeout
			return bySignal(s)
		}
	}
}

// afterRefusal returns the locker for the next attempt. If err is a refusal, it replaces
// locks: the settings may have a new password.
func (inv *invocation) afterRefusal(locks locker, call lockCall, err error) locker {
	if code, _ := codeOf(err); code != exitRefused {
		return locks
	}
	again, err := inv.locker(call)
	if err != nil {
		return locks
	}
	within(closeTimeout, func() { _ = locks.Close() })
	return again
}

// electSignals returns a channel of signals, and the last signal that asks this process
// to end, or 0. After such a signal COMMAND must not be started again, even if it ended
// because of the signal. The signals stay caught until the process ends.
func electSignals() (sigs chan os.Signal, asked *atomic.Int32) {
	all := make(chan os.Signal, 16)
	guard.Catch(all, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2)
	guard.Catch(make(chan os.Signal, 1), syscall.SIGPIPE)
	sigs, asked = make(chan os.Signal, 16), new(atomic.Int32)
	go func() { // ends with the process
		for s := range all {
			if ends(s) {
				asked.Store(int32(s.(syscall.Signal)))
			}
			sigs <- s
		}
	}()
	return sigs, asked
}

func ends(s os.Signal) bool {
	return slices.Contains([]os.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT}, s)
}

// worthAnother reports whether to take part again after err. It returns false for errors
// that a person must fix, and after ^C.
func worthAnother(err error, elected bool) bool {
	code, own := codeOf(err)
	if !elected {
		return code == exitUnavailable || code == exitRefused
	}
	return !typed(err) && (own || code != exitNotRunnable && code != exitNotFound)
}

// whyAgain returns the reason to run COMMAND again, for a note.
func (inv *invocation) whyAgain(err error) string {
	var ec *exitCode
	if errors.As(err, &ec) && ec.err == nil {
		return fmt.Sprintf("COMMAND ended with %d", ec.code)
	}
	return strings.TrimPrefix(err.Error(), inv.verb.name+": ") // a note begins with the name
}

// steady is how long a COMMAND must run to reset the count of failures.
const steady = time.Minute

// electPause returns the pause after that many failures of COMMAND in a row. It is long
// enough for the next waiter to be elected, and random.
func electPause(failures int) time.Duration {
	d := min(time.Second<<min(failures, 5), 30*time.Second)
	return d/2 + rand.N(d/2)
}

// rest waits for d, or until a signal that ends this process, which it returns. It
// ignores other signals.
func rest(sigs chan os.Signal, d time.Duration) syscall.Signal {
	t := time.NewTimer(d)
	defer t.Stop()
	for {
		select {
		case s := <-sigs:
			if endsWait(s) {
				return s.(syscall.Signal)
			}
		case <-t.C:
			return 0
		}
	}
}
