//go:build unix

package runner

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/peerhq/peer/cmd/peer/internal/guard"
	"github.com/peerhq/peer/internal/app/elector"
)

// stopErrorOf returns the elector.StopError that err wraps, or the zero value.
func stopErrorOf(err error) elector.StopError {
	if stop, ok := errors.AsType[*elector.StopError](err); ok {
		return *stop
	}
	return elector.StopError{}
}

// mainSignal returns the signal of --stop-signal, or 0 without that flag.
func (s *Spec) mainSignal() syscall.Signal { return unix.SignalNum("SIG" + s.StopSignal) }

// plannedStop returns how to stop COMMAND while the lock is held. A COMMAND that has hung gets
// neither --stop-timeout nor --stop-signal, because it cannot be trusted to stop its children.
func (s *Spec) plannedStop(hung bool) guard.PlannedStop {
	if hung {
		return guard.PlannedStop{Timeout: s.Grace}
	}
	return guard.PlannedStop{Timeout: cmp.Or(s.StopTimeout, DefaultStopTimeout), MainSignal: s.mainSignal(), MainFirst: true}
}

// stopOnTerm returns the planned stop for a SIGTERM to this process. Without --stop-timeout, the sender
// decides how long to wait.
func (s *Spec) stopOnTerm() guard.PlannedStop {
	return guard.PlannedStop{Timeout: s.StopTimeout, MainSignal: s.mainSignal(), MainFirst: true, Signalled: true}
}

// UnignoreStopSignal keeps COMMAND from inheriting its stop signal as ignored, as it would SIGINT
// after a script's "&", or SIGHUP under nohup. This process catches the signal and discards it.
func (s *Spec) UnignoreStopSignal() {
	if sig := s.mainSignal(); sig != 0 && signal.Ignored(sig) {
		signal.Notify(make(chan os.Signal, 1), sig)
	}
}

// asAfterTerm turns an end by the signal of --stop-signal into the same end by SIGTERM. Otherwise
// SIGINT would pass for Ctrl-C, after which nobody misses the election, and systemd would take
// SIGQUIT for a crash. A program that catches a signal conventionally exits with 128 plus its number.
func asAfterTerm(res guard.Result) guard.Result {
	if res.MainSignal == 0 || res.Code != 128+int(res.MainSignal) {
		return res
	}
	res.Code = 128 + int(syscall.SIGTERM)
	if res.Signal != 0 {
		res.Signal = syscall.SIGTERM
	}
	return res
}

// asInterrupted makes a run end by the signal that has cut short the wait for its background processes, so that a
// calling script stops at Ctrl-C.
func asInterrupted(res guard.Result, forwarded syscall.Signal) guard.Result {
	if res.Unfinished != "" && forwarded != 0 {
		res.Signal = forwarded
		res.Code = 128 + int(forwarded)
	}
	return res
}

// killReason says why a process of COMMAND was killed, and which signal it had got before.
func (s *Spec) killReason(res guard.Result, hung bool) string {
	first := "TERM"
	if res.MainSignal != 0 {
		first = strings.TrimPrefix(unix.SignalName(res.MainSignal), "SIG")
	}
	timeout := s.Grace
	flag := "--grace"
	if res.Planned && !hung {
		timeout = s.plannedStop(hung).Timeout
		flag = "--stop-timeout"
	}
	switch {
	case res.Stopped && res.Widened:
		return "it had not exited after TERM by the time the lock ended"
	case res.Stopped:
		return fmt.Sprintf("it had not exited after %s by the time the lock ended", first)
	case res.Widened && res.MainSignal != syscall.SIGTERM:
		return fmt.Sprintf("it got TERM, but had not ended %v after COMMAND's main process got %s; %s sets that time", timeout, first, flag)
	}
	return fmt.Sprintf("it had not ended %v after %s; %s sets that time", timeout, first, flag)
}
