//go:build unix

package runner

import (
	"cmp"
	"slices"
	"syscall"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/guard"
	"github.com/peerhq/peer/cmd/peer/internal/locker"
	"github.com/peerhq/peer/cmd/peer/internal/sdnotify"
	"github.com/peerhq/peer/lockclient"
)

// An Attempt is one wait for a lock, and the runs of COMMAND under that hold. Its caller must call
// Close.
type Attempt struct {
	spec    *Spec
	request locker.Request // that of spec, for the lock and the member of this attempt
	locks   locker.Locker  // not used if COMMAND runs without a lock
	guards  guardStarter
	systemd *sdnotify.Unit // nil unless `peer elect` runs under systemd
	streams Streams

	openLocks func() (locker.Locker, error) // supplies locks if that is nil; it may have to wait for the agent

	steps Steps

	// KeepsLockAfter reports whether Run leaves the lock held after it has ended with err. It may be nil.
	KeepsLockAfter func(err error) bool
}

// AttemptOptions say how an Attempt differs from that of `peer lock`.
type AttemptOptions struct {
	Lock, Node string // default: those of the Spec
	Systemd    *sdnotify.Unit
	Streams    Streams
	guards     guardStarter // default: real processes
}

// NewAttempt returns an Attempt that gets the lock of spec from locks.
func NewAttempt(spec *Spec, locks locker.Locker, o AttemptOptions) *Attempt {
	request := spec.Request
	request.Name = cmp.Or(o.Lock, request.Name)
	request.Node = cmp.Or(o.Node, request.Node)
	if o.guards == nil {
		o.guards = new(guardProcesses)
	}
	return &Attempt{spec: spec, request: request, locks: locks, guards: o.guards, systemd: o.Systemd, streams: o.Streams, steps: plainSteps{}}
}

// isShard reports whether the lock outlasts a run.
func (a *Attempt) isShard() bool { return a.request.Role == api.RoleShard }

func (a *Attempt) isLeader() bool {
	return a.request.Role == api.RoleLeader || a.request.Role == api.RoleFixedLeader
}

// isElected reports whether another host takes the work over when the run ends.
func (a *Attempt) isElected() bool { return a.isLeader() || a.isShard() }

// Close ends the guard that Acquire has started in advance, unless Run has used it.
func (a *Attempt) Close() { a.guards.Close() }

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
		Title: title, Dir: a.spec.Dir, Env: a.systemd.Environ(a.spec.Environ).ForChild(), Stdin: a.streams.Stdin, Output: a.streams.Output,
		Hold: tie.Handle, Conn: tie.Conn,
	}
	if a.spec.HidesName {
		cfg.Title = ""
	}
	if a.streams.OpenInput != nil {
		if cfg.Stdin, err = a.streams.OpenInput(); err != nil {
			return cfg, err
		}
	}
	if a.streams.OpenOutput != nil {
		cfg.Output, cfg.Stderr, err = a.streams.OpenOutput()
	}
	return cfg, err
}

// prepareGuard starts COMMAND's guard process in advance. It does nothing for a shard, so that
// waiting for a shard costs no process.
func (a *Attempt) prepareGuard(tie locker.Tie) {
	if a.isShard() {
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
	cfg.All = a.isElected() // a surviving daemon would run alongside the election's next owner
	if !a.isElected() {
		cfg.BackgroundWait = backgroundWait
		cfg.BackgroundUntil = a.spec.BackgroundUntil
	}
	cfg.Env = slices.Concat(cfg.Env, env, ctl.Env)
	cfg.NoTerminal = ctl.Suspend == nil
	g, err := a.guards.Start(cfg)
	if err == nil && ctl.OnStarted != nil {
		ctl.OnStarted()
	}
	return g, err
}
