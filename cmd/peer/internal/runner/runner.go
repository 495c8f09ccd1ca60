// Package runner runs a COMMAND under a lock, in an election, or on changes and events.
//
// Lock, Elect and Watch are the commands with these names; package elector has the rules of Elect.
// They own the signals
// and the terminal of the process. Job.Acquire and Job.Run, from which they are built, do not:
// a process may run many jobs at once, and stop each by its context.
//
// Errors have their exit code, see package exit.
package runner

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/environ"
	"github.com/peerhq/peer/cmd/peer/internal/guard"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/cmd/peer/internal/sdnotify"
	"github.com/peerhq/peer/internal/elector"
	"github.com/peerhq/peer/lockclient"
)

// A Job is a COMMAND, and the lock under which it runs. It serves one attempt at a time, and
// must not be copied after its first use.
type Job struct {
	Name       string // of the lock
	Forever    bool   // wait without a limit
	Wait       time.Duration
	TTL        time.Duration
	AtLeast    time.Duration
	Slots      int   // the most holders of a semaphore, or 0
	Shared     bool  // any number of holders
	OnTimeout  int   // the exit code if the lock is not obtained in time
	NeedsRedis error // if set, the error where the agent would have to take the lock
	NoHistory  bool  // record no run

	Path    string // of the executable
	Args    []string
	Environ environ.List // of this process
	Env     []string     // in addition to Environ
	Stdin   *os.File     // nil: that of this process
	Output  *os.File     // standard output and error; nil: those of this process
	Grace   time.Duration
	All     bool // stop all that COMMAND started when it ends, also daemons

	// StopTimeout is the time from TERM to KILL in a planned stop. With 0 that is Grace, and a TERM
	// that is only passed on has no KILL.
	StopTimeout time.Duration

	Out *output.Printer // for notes; its Name begins errors

	member  string // the name of this host's member, if others look for it in the queue
	isShard bool   // one of many in this process: its caller keeps the lock for the next COMMAND
	elected bool   // a leader or a shard

	recorder *recorder // of the Locker that has granted the lock

	unit *sdnotify.Unit // nil unless `peer elect` runs under systemd

	guardAhead guard.Ahead     // starts COMMAND's guard in advance
	prefixed   *prefixedOutput // replaces Output, unless it is nil
}

// commandName returns the name that others see for COMMAND, without its arguments.
func (j *Job) commandName() string { return filepath.Base(j.Args[0]) }

// A Host finds the agent and Redis. A *locate.Locator is one.
type Host interface {
	Client(opts ...api.Option) (*api.Client, error)
	// Redis returns nil if the agent must take the locks.
	Redis(ctx context.Context, set func(*lockclient.Config)) (*lockclient.Client, error)
	// UnreadHint says why the agent's address may be another one, or nothing.
	UnreadHint() string
}

// ElectOptions are the options of Elect.
type ElectOptions struct {
	Restart bool // retry when COMMAND fails or the lock is lost
	Yield   bool // on a drained host, lead only while no undrained one waits
	Shards  int  // 0: one leader
	OnHUP   OnHUP

	PrefixOutput bool // write each line of COMMAND whole, behind the name of its lock
	ReadyAtStart bool // systemd need not wait for COMMAND's READY=1

	Priority int                 // of a leader
	Service  *api.ElectedService // of which the leader, or each shard, is an instance
	Check    *elector.Check      // that this process runs itself, to find a COMMAND that hangs
}

// OnHUP says what SIGHUP does to a candidate. With the zero value a leader's COMMAND gets it, and
// any other candidate ends.
type OnHUP string

// The values of --on-hup.
const (
	HUPStops    OnHUP = "stop"    // the candidate ends after a planned stop
	HUPForwards OnHUP = "forward" // each COMMAND gets it
	HUPRestarts OnHUP = "restart" // the COMMANDs are restarted one by one, under their locks
)

// WatchOptions says what Watch follows: Members, Events, or else Service.
type WatchOptions struct {
	Service string // in any case the title of the guard
	Query   api.ServicesQuery
	Members bool
	Events  []string // names, each once
	Splay   time.Duration
	Once    bool
	Reply   bool // answers to Events have COMMAND's output

	Attempts int // failures of COMMAND after which an event is given up; 0: never
}

// HolderOf converts a holder from package api.
func HolderOf(h *api.LockHolder) lockclient.Holder {
	if h == nil {
		return lockclient.Holder{}
	}
	out := lockclient.Holder{Node: h.Node, PID: h.PID, Command: h.Command}
	if h.Since != nil {
		out.Since = *h.Since
	}
	return out
}

// LastEvent returns the ID of the agent's newest event.
func LastEvent(s api.Status) api.EventID {
	return api.EventID{Instance: cmp.Or(s.Events.Instance, s.Node.Instance), Seq: s.Events.Seq}
}
