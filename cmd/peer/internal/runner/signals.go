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
	"github.com/peerhq/peer/internal/app/elector"
)

// survivedAfter is how long COMMAND (the user's program) must outlive SIGHUP or SIGQUIT for the
// signal to count as handled, for example by a reload or a thread dump, rather than as a request to
// exit. It equals the default of --grace.
const survivedAfter = 5 * time.Second

// Signals catches the signals of this process, and remembers the ones that ask it to exit.
type Signals struct {
	raw           chan os.Signal // filled by package signal
	ExceptReloads chan os.Signal // the signals from raw, except each SIGHUP that is sent on reloads
	Reloads       chan struct{}  // gets each SIGHUP that --on-hup turns into a reload

	mu          sync.Mutex
	terminating syscall.Signal // the last SIGINT or SIGTERM
	ambiguous   syscall.Signal // the last SIGHUP or SIGQUIT, which may or may not mean "exit"
	ambiguousAt time.Time      // when ambiguous arrived
}

// CatchSignals catches the signals that are passed on to COMMAND, until the process ends.
func CatchSignals(onHUP HUPAction) *Signals {
	s := &Signals{ExceptReloads: make(chan os.Signal, 16), raw: make(chan os.Signal, 16), Reloads: make(chan struct{}, 1)}
	guard.Catch(s.raw, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2)
	// Under `stty tostop`, a message from the background must stop neither a waiter nor a holder. COMMAND does
	// not inherit this, because its guard catches the signal.
	signal.Ignore(syscall.SIGTTOU)
	guard.Catch(make(chan os.Signal, 1), syscall.SIGPIPE) // continue if the reader of stderr is gone
	if onHUP != "" {
		signal.Notify(s.raw, syscall.SIGHUP) // catch SIGHUP even if nohup has set it to be ignored
	}
	hupReloads := onHUP == HUPForward || onHUP == HUPRestart
	go func() { // ends with the process
		for sig := range s.raw {
			if sig == syscall.SIGHUP && hupReloads {
				select {
				case s.Reloads <- struct{}{}:
				default:
				}
				continue
			}
			s.record(sig.(syscall.Signal), time.Now())
			s.ExceptReloads <- sig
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

// ExitSignal returns the signal that has asked this process to exit, or 0. err is the result of the
// COMMAND that has just ended. After such a signal COMMAND must not be started again. SIGINT and
// SIGTERM are always requests to exit, however long COMMAND took to stop. SIGHUP and SIGQUIT are
// such requests only if COMMAND died of the signal, or ended by itself within survivedAfter.
func (s *Signals) ExitSignal(err error) syscall.Signal {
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

// LastTerminating returns the last SIGINT or SIGTERM that this process has received, or 0.
func (s *Signals) LastTerminating() syscall.Signal {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.terminating
}

// ForegroundControl returns the Control for the only COMMAND of this process, which is about to
// start. It catches the signals that a terminal sends to its foreground process group. This process
// belongs to that group until COMMAND starts or, if it is part of a pipeline, for the whole run.
func (s *Signals) ForegroundControl() Control {
	guard.Catch(s.raw, syscall.SIGCONT, syscall.SIGTSTP, syscall.SIGWINCH)
	return Control{Signals: s.ExceptReloads, Suspend: suspendJob, Interrupt: s.interruptGroup}
}

// interruptGroup sends SIGINT to the rest of this process group, such as a calling script, as the
// terminal would have done without peer. This process only records it, so that it starts no further
// COMMAND but still exits with the status of the last one.
func (s *Signals) interruptGroup() {
	s.record(syscall.SIGINT, time.Now())
	signal.Ignore(syscall.SIGINT)
	_ = syscall.Kill(0, syscall.SIGINT)
	signal.Notify(s.raw, syscall.SIGINT)
}

// IsTerminating reports whether s is a signal that asks a process to exit.
func IsTerminating(s os.Signal) bool {
	return slices.Contains([]os.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT}, s)
}

// HandleIdleSignal handles a signal that is not passed on to a COMMAND, and reports whether s asks
// this process to exit. On ^Z it suspends the process group: once a COMMAND has run, this process
// catches SIGTSTP, so the kernel no longer suspends it.
func HandleIdleSignal(s os.Signal) bool {
	if s == syscall.SIGTSTP && hasShell() {
		_ = syscall.Kill(0, syscall.SIGSTOP)
	}
	return IsTerminating(s)
}

// SleepUnlessSignaled sleeps for d and returns 0, or returns early with a terminating signal. It
// ignores other signals.
func SleepUnlessSignaled(sigs <-chan os.Signal, d time.Duration) syscall.Signal {
	t := time.NewTimer(d)
	defer t.Stop()
	for {
		select {
		case s := <-sigs:
			if HandleIdleSignal(s) {
				return s.(syscall.Signal)
			}
		case <-t.C:
			return 0
		}
	}
}

// DieBySignal kills this process with s, if s is a terminating signal. An exit code would not do:
// after ^C, a shell aborts a script only if the interrupted program dies of the signal, and systemd
// treats the exit code 143 as a failure, but not a death by SIGTERM.
//
// typed is true if the signal was typed while COMMAND had the terminal. The rest of this process
// group has then not seen the signal yet, and gets it too.
func DieBySignal(s syscall.Signal, typed bool) {
	untypedQuit := s == syscall.SIGQUIT && !typed
	if !IsTerminating(s) || untypedQuit || os.Getpid() == 1 { // the kernel protects process 1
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
		time.Sleep(time.Second) // the signal is sent at once, but another thread may handle it
	}
}

// suspendJob calls warn and then suspends this whole process group (the shell's job), because the
// terminal has stopped COMMAND with s (^Z). The shell waits until every process of the job has
// stopped, including a script that runs this process. If no shell could resume the job, suspendJob
// resumes COMMAND instead.
func suspendJob(g guarded, s syscall.Signal, warn func()) {
	if !hasShell() {
		g.Signal(syscall.SIGCONT)
		return
	}
	warn()
	stop := syscall.SIGSTOP
	if s != syscall.SIGTSTP {
		// COMMAND needs the terminal. Unlike SIGSTOP, SIGTTIN leaves processes running that ignore
		// it, such as timeout(1).
		stop = syscall.SIGTTIN
	}
	_ = syscall.Kill(0, stop) // the whole group at once, because the shell resumes it at once
}

// hasShell reports whether a shell can resume this process after ^Z. There is no such shell if the
// parent process is in another session, or if this process group leads the session, as with `ssh -t
// HOST SCRIPT`.
func hasShell() bool {
	session, err := unix.Getsid(0)
	parentSession, perr := unix.Getsid(os.Getppid())
	return err == nil && perr == nil && session == parentSession && session != syscall.Getpgrp()
}
