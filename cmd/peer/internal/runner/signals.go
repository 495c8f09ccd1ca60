//go:build unix

package runner

import (
	"errors"
	"os"
	"os/signal"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/guard"
	"github.com/peerhq/peer/internal/elector"
)

// survivedAfter is how long a COMMAND must outlive HUP or QUIT to have taken it for something else
// than a request to end, such as a reload or a dump of its threads. It is the default of --grace.
const survivedAfter = 5 * time.Second

// Signals are the signals that this process receives.
type Signals struct {
	received, caught chan os.Signal
	hups             chan struct{} // has SIGHUP instead of c, if that does not end this process

	mu          sync.Mutex
	terminating syscall.Signal // the last INT or TERM
	ambiguous   syscall.Signal // the last HUP or QUIT
	ambiguousAt time.Time      // of ambiguous
}

// CatchSignals catches the signals that are passed on to COMMAND, until the process ends.
func CatchSignals() *Signals { return catchSignals("") }

func catchSignals(onHUP OnHUP) *Signals {
	s := &Signals{received: make(chan os.Signal, 16), caught: make(chan os.Signal, 16), hups: make(chan struct{}, 1)}
	guard.Catch(s.caught, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2)
	guard.Catch(make(chan os.Signal, 1), syscall.SIGPIPE) // continue if the reader of stderr is gone
	if onHUP != "" {
		signal.Notify(s.caught, syscall.SIGHUP) // also under nohup
	}
	reloads := onHUP == HUPForwards || onHUP == HUPRestarts
	go func() { // ends with the process
		for sig := range s.caught {
			if sig == syscall.SIGHUP && reloads {
				select {
				case s.hups <- struct{}{}:
				default:
				}
				continue
			}
			s.record(sig.(syscall.Signal), time.Now())
			s.received <- sig
		}
	}()
	return s
}

func (s *Signals) record(sig syscall.Signal, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch sig {
	case syscall.SIGINT, syscall.SIGTERM:
		s.terminating = sig
	case syscall.SIGHUP, syscall.SIGQUIT:
		s.ambiguous = sig
		s.ambiguousAt = now
	}
}

// Asked returns the signal that asks this process to end, or 0, after a COMMAND has ended with err.
// After such a signal COMMAND must not be started again. INT and TERM always count, because a
// COMMAND may take any time to stop. HUP and QUIT count unless COMMAND has survived them.
func (s *Signals) Asked(err error) syscall.Signal {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.terminating != 0 {
		return s.terminating
	}
	_, stopped := errors.AsType[*elector.StopError](err)
	end, ok := errors.AsType[*exit.Error](err)
	diedOfIt := ok && end.Signal == s.ambiguous
	endedSoon := !stopped && time.Since(s.ambiguousAt) < survivedAfter
	if diedOfIt || endedSoon {
		return s.ambiguous
	}
	return 0
}

// terminated reports whether this process has got TERM.
func (s *Signals) terminated() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.terminating == syscall.SIGTERM
}

// Foreground returns the Control for the only COMMAND of this process, which is about to start.
// It catches the signals that a terminal sends to its foreground process group: this process is
// in it until COMMAND starts, and in a pipeline also afterwards.
func (s *Signals) Foreground() Control {
	guard.Catch(s.caught, syscall.SIGCONT, syscall.SIGTSTP, syscall.SIGWINCH)
	return Control{
		Signals: s.received,
		// Writing to the terminal must not stop this process while COMMAND is in the foreground.
		Started: func() { signal.Ignore(syscall.SIGTTOU) },
		Suspend: suspendJob,
	}
}

func isTerminating(s os.Signal) bool {
	return slices.Contains([]os.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT}, s)
}

// interruptsWait reports whether s ends a wait during which no COMMAND runs. After the first
// COMMAND this process still catches ^Z, and must stop its job.
func interruptsWait(s os.Signal) bool {
	if s == syscall.SIGTSTP && hasShell() {
		_ = syscall.Kill(0, syscall.SIGSTOP)
	}
	return isTerminating(s)
}

// sleepUnlessSignaled waits for d, or until a signal that ends this process, which it returns. It
// ignores other signals.
func sleepUnlessSignaled(sigs <-chan os.Signal, d time.Duration) syscall.Signal {
	t := time.NewTimer(d)
	defer t.Stop()
	for {
		select {
		case s := <-sigs:
			if interruptsWait(s) {
				return s.(syscall.Signal)
			}
		case <-t.C:
			return 0
		}
	}
}

// EndBy ends this process by s, one of those that ends accepts. After ^C the shell that
// runs a script ends the script only if the interrupted program dies of the signal, and
// systemd takes an exit code of 143 for a failure, but not a death by SIGTERM. If typed is
// true, COMMAND had the terminal, so the rest of this process's job gets the signal only
// now.
func EndBy(s syscall.Signal, typed bool) {
	if !isTerminating(s) || s == syscall.SIGQUIT && !typed || os.Getpid() == 1 { // the kernel protects process 1
		return
	}
	if s == syscall.SIGQUIT {
		signal.Ignore(s) // Go would print its stacks
	} else {
		signal.Reset(s)
	}
	pid := os.Getpid()
	if typed {
		pid = 0
	}
	_ = syscall.Kill(pid, s)
	if !signal.Ignored(s) {
		time.Sleep(time.Second) // it arrives at once, but maybe at another thread
	}
}

// suspendJob calls first and stops this process with the rest of its job, because the
// terminal has stopped COMMAND with s (^Z). The shell waits for all of them, such as the
// script that runs this process. If no shell could continue the job, stopJob continues
// COMMAND instead.
func suspendJob(g *guard.Guard, s syscall.Signal, warn func()) {
	if !hasShell() {
		g.Signal(syscall.SIGCONT)
		return
	}
	warn()
	stop := syscall.SIGSTOP
	if s != syscall.SIGTSTP {
		stop = syscall.SIGTTIN // COMMAND needs the terminal: spare those that ignore this, such as timeout
	}
	_ = syscall.Kill(0, stop) // all at once, because the shell continues them at once
}

// hasShell reports whether a shell can continue this process after ^Z. None can if the
// parent process is in another session, or if the job is the session's first, as with
// `ssh -t HOST SCRIPT`.
func hasShell() bool {
	session, err := unix.Getsid(0)
	parentSession, perr := unix.Getsid(os.Getppid())
	return err == nil && perr == nil && session == parentSession && session != syscall.Getpgrp()
}
