// Package runner runs COMMAND, the program given on peer's command line, under a lock, in an
// election, or in response to changes and events.
//
// Lock, Elect and Watch implement `peer lock`, `peer elect` and `peer watch`. They take over the
// signals and the terminal of the process. Their building blocks Job.Acquire and Job.Run do not: a
// process may run many jobs at once, and stop each through its context. Package elector contains
// the logic of elections, and package guard contains the helper process that supervises COMMAND.
//
// Returned errors carry an exit code; see package exit.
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

// A Job is a COMMAND together with the lock under which it runs. It supports one attempt at a time,
// and must not be copied after its first use.
type Job struct {
	Name            string        // the name of the lock
	WaitForever     bool          // wait for the lock without a time limit
	Wait            time.Duration // how long to wait for the lock, unless WaitForever is set
	TTL             time.Duration
	MinHold         time.Duration // the minimum time for which the lock stays held after its grant
	Slots           int           // the maximum number of holders of a semaphore, or 0
	Shared          bool          // the lock allows any number of holders
	TimeoutExitCode int           // the exit code if the lock is not obtained in time
	ErrWithoutRedis error         // if set, OpenLocker fails with it instead of using the agent
	NoHistory       bool          // do not record the runs in the history

	Path            string // the path of the executable
	Args            []string
	Environ         environ.List  // the environment of this process
	ExtraEnv        []string      // variables added to Environ
	Stdin           *os.File      // if nil, COMMAND inherits standard input
	Output          *os.File      // standard output and error; if nil, COMMAND inherits them
	Grace           time.Duration // the time from SIGTERM to SIGKILL when the lock is lost
	StopDescendants bool          // when COMMAND ends, stop all its descendants, including daemons

	// StopTimeout is the time from SIGTERM to SIGKILL in a planned stop. If it is 0, Grace applies,
	// and a SIGTERM that is merely forwarded is never followed by SIGKILL.
	StopTimeout time.Duration

	Out *output.Printer // prints messages to the user; its Name is the prefix of errors

	member     string // this member's name, shown in the lock's queue; empty for the default
	isShard    bool   // the job runs a shard of an election; its lock outlasts a run
	inElection bool   // the job runs a leader or a shard of an election

	recorder *recorder // writes the run history; comes from the Locker that granted the lock

	systemd *sdnotify.Unit // nil unless `peer elect` runs under systemd

	preparedGuard guard.Ahead     // starts COMMAND's guard process in advance
	prefixed      *prefixedOutput // if set, replaces Output
}

// commandName returns the base name of COMMAND, which is shown as the holder of the lock.
func (j *Job) commandName() string { return filepath.Base(j.Args[0]) }

// A Connector connects to this host's agent and to Redis. *locate.Locator implements it.
type Connector interface {
	Client(opts ...api.Option) (*api.Client, error)
	// Redis returns a direct lock client, or nil if locks must be acquired through the agent.
	Redis(ctx context.Context, set func(*lockclient.Config)) (*lockclient.Client, error)
	// ConfigErrorHint returns a hint if the agent's address may be wrong because its settings could
	// not be read, and otherwise "".
	ConfigErrorHint() string
}

// ElectOptions are the options of Elect.
type ElectOptions struct {
	Restart      bool // retry when COMMAND fails or the lock is lost
	YieldOnDrain bool // on a drained host, lead only while no undrained candidate waits
	Shards       int  // 0 elects a single leader
	OnHUP        HUPAction

	PrefixOutput bool // prefix each line of COMMAND's output with the name of its lock
	ReadyAtStart bool // report readiness to systemd without waiting for COMMAND's READY=1

	Priority int                 // a higher priority displaces a lower one as leader
	Service  *api.ElectedService // if set, the leader or each shard is an instance of this service
	Check    *elector.Check      // if set, this process probes COMMAND to detect a hang
}

// HUPAction selects how a candidate handles SIGHUP. With the zero value, a leader forwards it to
// COMMAND, and any other candidate exits.
type HUPAction string

// The values of --on-hup.
const (
	HUPStop    HUPAction = "stop"    // the candidate ends after a planned stop
	HUPForward HUPAction = "forward" // the signal is forwarded to each COMMAND
	HUPRestart HUPAction = "restart" // the COMMANDs are restarted one by one, under their locks
)

// WatchOptions are the options of Watch. It watches Events if set, otherwise Members if set, and
// otherwise Service.
type WatchOptions struct {
	Service string // the service to watch; also the title of the guard process
	Query   api.ServicesQuery
	Members bool
	Events  []string      // event names, without duplicates
	Splay   time.Duration // the maximum random delay before a run
	Once    bool          // exit after the first run
	Reply   bool          // include COMMAND's output in the answer to an event's sender

	Attempts int // the number of failed runs after which an event is dropped; 0 is unlimited
}

// ToClientHolder converts an api.LockHolder to a lockclient.Holder.
func ToClientHolder(h *api.LockHolder) lockclient.Holder {
	if h == nil {
		return lockclient.Holder{}
	}
	out := lockclient.Holder{Node: h.Node, PID: h.PID, Command: h.Command}
	if h.Since != nil {
		out.Since = *h.Since
	}
	return out
}

// LastEventID returns the ID of the agent's newest event.
func LastEventID(s api.Status) api.EventID {
	return api.EventID{Instance: cmp.Or(s.Events.Instance, s.Node.Instance), Seq: s.Events.Seq}
}
