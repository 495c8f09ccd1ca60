//go:build unix

package guard

import (
	"bufio"
	"encoding/json"
	"fmt"
	"math"
	"time"

	"github.com/peerhq/peer/lockclient"
)

// The holder (the process that holds the lock) and its guard communicate over two pipes, with
// one JSON value on each line. Times are in nanoseconds on the machine's clock since boot,
// which is the same for both and cannot be set.

// order is a message from the holder to the guard.
type order struct {
	Kind   string    `json:"kind"`
	Term   int64     `json:"term,omitempty"` // when to send TERM
	Kill   int64     `json:"kill,omitempty"` // when to send KILL
	Signal int       `json:"signal,omitempty"`
	Run    *runOrder `json:"run,omitempty"`

	Signalled bool `json:"signalled,omitempty"`  // a signal to the holder caused this orderGracefulStop
	MainFirst bool `json:"main_first,omitempty"` // see PlannedStop
}

const (
	orderWait         = "wait"     // the lock is not yet acquired; Run has only Holder and Hold
	orderRun          = "run"      // start the command; with Run, Term and Kill
	orderDeadline     = "deadline" // Term and Kill are the new deadlines
	orderSignal       = "signal"   // send Signal to the command's group
	orderStop         = "stop"     // send TERM now, and KILL at Kill
	orderGracefulStop = "planned"  // graceful stop: TERM now (or Signal to the main process), KILL at Kill or when the lease ends
	orderDismiss      = "dismiss"  // exit: the holder has released or lost the lock
)

// runOrder describes the command to run, and the holder.
type runOrder struct {
	Path  []byte        `json:"path"` // bytes, because names need not be UTF-8
	Args  [][]byte      `json:"args"`
	Env   [][]byte      `json:"env"`
	Grace time.Duration `json:"grace"`         // the time between TERM and KILL
	All   bool          `json:"all,omitempty"` // after the command, stop its descendants in other sessions too
	Group int           `json:"group"`         // the holder's process group, which gets the terminal back

	Holder int               `json:"holder"` // the holder's process ID
	Hold   lockclient.Handle `json:"hold"`   // the lock to release if the holder dies

	NoTerminal      bool          // never give the command the controlling terminal
	BackgroundWait  time.Duration // see Config
	BackgroundUntil time.Time     // see Config
}

// report is a message from the guard to the holder.
type report struct {
	Kind   string `json:"kind"`
	PID    int    `json:"pid,omitempty"`
	Group  int    `json:"group,omitempty"`
	Code   int    `json:"code,omitempty"`
	Signal int    `json:"signal,omitempty"`
	Text   string `json:"text,omitempty"`
	Errno  int    `json:"errno,omitempty"`

	Foreground  bool `json:"foreground,omitempty"`  // the command had the terminal when it ended
	Interrupted bool `json:"interrupted,omitempty"` // ^C was typed while it had the terminal
}

const (
	reportStarting      = "starting"   // the command may run from now on
	reportStarted       = "started"    // the command runs as PID in Group
	reportFailed        = "failed"     // the command could not be started; with Code, Text and Errno
	reportSuspended     = "suspended"  // the terminal stopped the command by Signal
	reportStopping      = "stopping"   // the guard has begun to stop the command
	reportGracefulStop  = "planned"    // the guard has begun a graceful stop (orderGracefulStop)
	reportMainSignalled = "main"       // only the command's main process has got Signal
	reportWidened       = "widened"    // after reportMainSignalled, TERM was sent to all processes
	reportKilled        = "killed"     // KILL was sent to the command or a leftover process
	reportCleanup       = "cleanup"    // TERM was sent to processes that the command left running when it ended
	reportUnfinished    = "unfinished" // the wait for background processes has ended; Text names those that still run
	reportKillDenied    = "defied"     // the command runs as another user and could not be killed
	reportEnded         = "ended"      // the command has ended with Code, or by Signal
	reportGone          = "gone"       // nothing of the command is left; the guard waits for orderDismiss
)

// readMessage returns the next order or report. It clears the line, which may contain secrets.
func readMessage[T order | report](in *bufio.Reader) (T, error) {
	var m T
	line, err := in.ReadBytes('\n')
	defer clear(line)
	if err != nil {
		return m, err
	}
	if err := json.Unmarshal(line, &m); err != nil {
		return m, fmt.Errorf("read %T: %w", m, err)
	}
	return m, nil
}

// noDeadline is a time that never comes.
const noDeadline = math.MaxInt64

// toBootClock converts a time of this process to the machine's clock. It reads that clock
// first, so that a delay makes the result earlier, never later. The zero time means never.
func toBootClock(t time.Time) int64 {
	if t.IsZero() {
		return noDeadline
	}
	now := clock()
	return now + int64(time.Until(t))
}
