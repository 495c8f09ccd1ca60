//go:build unix

package runner

import (
	"cmp"
	"context"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/guard"
	"github.com/peerhq/peer/cmd/peer/internal/locker"
	"github.com/peerhq/peer/cmd/peer/internal/sdnotify"
	"github.com/peerhq/peer/lockclient"
)

// A role is what a lock is held for.
type role int

const (
	roleJob role = iota
	roleLeader
	roleShard // its lock outlasts a run
)

// An Attempt is one wait for a lock, and the runs of COMMAND under that hold. Its caller must call
// Close.
type Attempt struct {
	spec    *Spec
	request locker.Request // that of spec, for the lock and the member of this attempt
	role    role
	locks   locker.Locker // not used if COMMAND runs without a lock
	guards  guardStarter
	systemd *sdnotify.Unit // nil unless `peer elect` runs under systemd
	streams streams

	openLocks func() (locker.Locker, error) // supplies locks if that is nil; it may have to wait for the agent

	steps Steps

	// keepsLockAfter reports whether Run leaves the lock held after it has ended with err. It may be nil.
	keepsLockAfter func(err error) bool
}

// streams are the standard files of COMMAND. It inherits those that are nil.
type streams struct {
	stdin    *os.File
	output   *os.File        // standard output and error
	prefixed *prefixedOutput // if set, replaces output
}

// NewAttempt returns an Attempt of a job that gets the lock of spec from locks.
func NewAttempt(spec *Spec, locks locker.Locker) *Attempt {
	return newAttempt(spec, locks, attemptOptions{})
}

// attemptOptions say how an Attempt differs from that of `peer lock`.
type attemptOptions struct {
	lock, node string // default: those of the Spec
	role       role
	systemd    *sdnotify.Unit
	streams    streams
	guards     guardStarter // default: real processes
}

func newAttempt(spec *Spec, locks locker.Locker, o attemptOptions) *Attempt {
	request := spec.Request
	request.Name = cmp.Or(o.lock, request.Name)
	request.Node = cmp.Or(o.node, request.Node)
	if o.guards == nil {
		o.guards = new(guardProcesses)
	}
	return &Attempt{spec: spec, request: request, role: o.role, locks: locks, guards: o.guards, systemd: o.systemd, streams: o.streams, steps: plainSteps{}}
}

// flushOutput waits until the prefixed output of COMMAND is written.
func (a *Attempt) flushOutput(ctx context.Context) { a.streams.prefixed.flush(ctx) }

// Close ends the guard that Acquire has started in advance, unless Run has used it.
func (a *Attempt) Close() {
	a.guards.Close()
	a.streams.prefixed.shutdown()
}

// A guardStarter starts COMMAND under a guard, the helper process that supervises it.
type guardStarter interface {
	// Prepare starts a guard in advance, which Start then uses, or Close ends.
	Prepare(guard.Config)
	Start(guard.Config) (guarded, error)
	Close()
}

// guarded is a COMMAND under its guard. See guard.Guard for the methods.
type guarded interface {
	Extend(lockclient.Deadlines)
	Signal(syscall.Signal)
	Stop(kill time.Time)
	StopAsPlanned(guard.PlannedStop)
	Kill()
	Killed() <-chan struct{}
	Survivors() string
	Exited() <-chan struct{}
	Done() <-chan struct{}
	Suspended() <-chan syscall.Signal
	Result() (guard.Result, error)
	Dismiss()
}

// guardProcesses is the guardStarter that starts real processes.
type guardProcesses struct{ guard.Ahead }

func (p *guardProcesses) Start(cfg guard.Config) (guarded, error) {
	g, err := p.Ahead.Start(cfg)
	if err != nil {
		return nil, err
	}
	return g, nil
}

// guardConfig returns the part of a guard's configuration that is known before the lock is granted.
// With tie, the lock is released once this process, the guard and COMMAND have all ended.
func (a *Attempt) guardConfig(title string, tie locker.Tie) (cfg guard.Config, err error) {
	cfg = guard.Config{
		Title: title, Env: a.systemd.Environ(a.spec.Environ).ForChild(), Stdin: a.streams.stdin, Output: a.streams.output,
		Hold: tie.Handle, Conn: tie.Conn,
	}
	if a.streams.prefixed != nil {
		cfg.Output, cfg.Stderr, err = a.streams.prefixed.open()
	}
	return cfg, err
}

// prepareGuard starts COMMAND's guard process in advance. It does nothing for a shard, so that
// waiting for a shard costs no process.
func (a *Attempt) prepareGuard(tie locker.Tie) {
	if a.role == roleShard {
		return
	}
	if cfg, err := a.guardConfig(a.request.Name, tie); err == nil { // otherwise start reports the error
		a.guards.Prepare(cfg)
	}
}

// start starts COMMAND under a guard. env has the variables that describe its lock.
func (a *Attempt) start(title string, tie locker.Tie, deadlines lockclient.Deadlines, env []string, ctl Control) (guarded, error) {
	cfg, err := a.guardConfig(title, tie)
	if err != nil {
		return nil, err
	}
	cfg.Path = a.spec.Path
	cfg.Args = a.spec.Args
	cfg.Grace = a.spec.Grace
	cfg.Deadlines = deadlines
	cfg.All = a.role != roleJob // a surviving daemon would run alongside the election's next owner
	if a.role == roleJob {
		cfg.BackgroundWait = backgroundWait
	}
	cfg.Env = slices.Concat(cfg.Env, env, ctl.Env)
	cfg.NoTerminal = ctl.Suspend == nil
	g, err := a.guards.Start(cfg)
	if err == nil && ctl.OnStarted != nil {
		ctl.OnStarted()
	}
	return g, err
}
