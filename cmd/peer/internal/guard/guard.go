//go:build unix

// Package guard runs a command that must not outlive a lease.
//
// The process that holds the lease, the holder, does not start the command itself. It starts a guard,
// a second copy of its own binary, and the guard starts the command in its own process
// group. Whichever of the three processes dies, the ones below it are stopped:
//
//	peer lock demo -- make       holds the lease, tells the guard each new deadline
//	 └─ lock-guard demo          knows the deadline, reaps, signals, kills
//	     └─ make                 own process group, killed by the kernel with its guard
//
// The holder's messages to the guard are called orders, and the guard's messages reports.
//
// The guard stops the command shortly before its deadline, when the holder orders it, and
// when the holder has died, also by kill -9. A holder that is stopped (SIGSTOP) or gets
// no CPU time sends no new deadline, so the old one applies: TERM comes one grace period before
// it, but not before half of the lease is over, and KILL some 50 ms before it.
//
// On Linux "the command" includes all its descendants, also those in other sessions: the
// guard is their subreaper and ends after the last of them. On other systems it is the
// command's process group.
//
// If the command ends without such a stop, the guard gives what it has left Config.BackgroundWait to
// finish, and then stops it. Daemons are neither awaited nor stopped. A daemon is a session that has
// lost its parent before a signal interrupted the job. The guard names on standard error what it stops
// in other sessions, and the daemons that a failed command or a planned stop leaves.
// A planned stop ends every session that began before its TERM, and spares later daemons.
//
// With Config.Hold or Config.Conn, the guard also releases the lock when the holder is dead and
// nothing of the command is left, so that the next holder does not have to wait for the lease. It
// does not do so just because the command has ended, since the holder may still use the
// lock, nor because the holder is silent, since it may be stopped. Credentials are sent
// only through the guard's pipe. The guard connects to Redis only when the holder is
// dead.
//
// It cannot stop a process of another user (COMMAND as `sudo …` when the holder is not
// root). If the holder and the guard are killed with -9 at the same moment, the command
// dies, but not its children.
package guard

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/peerhq/peer/lockclient"
)

// Config configures a guarded command.
type Config struct {
	Title  string        // shown after the guard's name in the process list; the lock's name, or empty
	Path   string        // the executable, as exec.LookPath found it
	Args   []string      // the arguments, including the program's name
	Env    []string      // the environment of the command and of the guard
	Dir    string        // the working directory of both; empty means this process's own
	Stdin  *os.File      // the command's standard input; nil means this process's own
	Output *os.File      // the command's standard output and error; nil means this process's own
	Stderr *os.File      // the command's standard error, if that is not Output
	Grace  time.Duration // the time between TERM and KILL
	All    bool          // never spare its daemons (other sessions)

	// BackgroundWait is how long the command's other processes may run after it has exited, unless
	// it was asked to stop. Default: they get TERM at once.
	BackgroundWait time.Duration
	// BackgroundUntil extends a BackgroundWait that would end before it, but only after status 0, because a failure
	// is reported when the wait ends.
	BackgroundUntil time.Time

	// NoTerminal denies the command the controlling terminal, for a process that runs several
	// commands.
	NoTerminal bool

	// Deadlines are the lock's deadlines: no descendant of the command runs after Kill.
	// Default: none.
	Deadlines lockclient.Deadlines

	// Hold identifies one acquisition of the lock. The guard releases it if this process dies. If
	// Hold is set, the caller must call Dismiss when the lock is released or lost. Default: none.
	Hold lockclient.Handle

	// Conn is the connection to an agent that holds the lock for this process for as long as the
	// connection is open. The guard, the command and its children have copies of Conn. The guard
	// shuts it down once the command is gone, if the deadline has passed or this process is dead. If
	// Conn is set, the caller must call Dismiss, as for Hold. Default: none.
	Conn syscall.RawConn
}

// StartError means that the command could not be started. Code is the exit code to use:
// 127 if it was not found, 126 if it cannot be executed, 76 if the deadline had passed.
type StartError struct {
	Path string
	Code int
	Err  error
}

// Error names the command and the cause.
func (e *StartError) Error() string { return fmt.Sprintf("run %s: %v", e.Path, e.Err) }

// Unwrap returns the cause.
func (e *StartError) Unwrap() error { return e.Err }

// Result is how a command ended.
type Result struct {
	Code    int            // the exit code, or 128 + Signal
	Signal  syscall.Signal // the signal that ended the command, or 0
	Stopped bool           // the guard stopped it, by Stop or because of the deadline
	Planned bool           // the guard stopped it gracefully by StopAsPlanned, with the lock held
	Killed  bool           // the command or a leftover process survived TERM and got KILL
	Defied  bool           // KILL failed with EPERM, because the command ran as another user

	// MainSignal is the signal that a planned stop has sent only to the main process, or 0. Widened is
	// true if TERM to all processes followed it.
	MainSignal syscall.Signal
	Widened    bool

	// CleanedUp is true if the command ended by itself, and the guard sent TERM to processes that it
	// had left running.
	CleanedUp bool

	// Unfinished names the processes that were still running when Config.BackgroundWait ended, or
	// when a signal or a stop cut that wait short.
	Unfinished string

	// Foreground is true if the command was the terminal's foreground process group when it ended.
	// If ^C ended the command, this process has then not received that SIGINT.
	Foreground bool

	// Interrupted is true if ^C was typed at any time while the command had the terminal, whatever the
	// command made of it. It is false for a command that manages its own process group, such as an
	// interactive shell or timeout(1).
	Interrupted bool
}

// Guard is one running command. It has a goroutine that reads the reports of the guard
// process and ends with it. All methods are safe for concurrent use.
type Guard struct {
	pid         int                 // the guard's process ID
	job         job                 // the command; its pid is 0 if the guard died before reporting it
	exited      chan struct{}       // returned by Exited
	killed      chan struct{}       // returned by Killed
	done        chan struct{}       // closed when nothing of the command is left
	guardExited chan struct{}       // closed when the guard process is reaped
	suspended   chan syscall.Signal // returned by Suspended

	mu     sync.Mutex     // protects the fields below
	orders io.WriteCloser // the pipe to the guard process
	result Result
	err    error
}

// Start starts cfg's command under a guard. The command inherits this process's output
// and input unless cfg names others, and all other inherited descriptors. If
// the command cannot be started, the error is a *StartError.
//
// On Linux this process becomes the subreaper of its descendants.
func Start(cfg Config) (*Guard, error) {
	s, err := startIdleGuard(cfg)
	if err != nil {
		return nil, err
	}
	return s.start(cfg)
}

// Extend sends new deadlines to the guard. It also resumes a guard that was stopped by a
// signal, which would otherwise hold the lock forever.
func (g *Guard) Extend(d lockclient.Deadlines) {
	_ = syscall.Kill(g.pid, syscall.SIGCONT)
	g.send(order{Kind: orderDeadline, Term: toBootClock(d.Term), Kill: toBootClock(d.Kill)})
}

// Signal sends s to the command's process group.
func (g *Guard) Signal(s syscall.Signal) { g.send(order{Kind: orderSignal, Signal: int(s)}) }

// Stop stops the command: it sends TERM now, and KILL at kill or Config.Grace from now,
// whichever is earlier. It does not wait.
func (g *Guard) Stop(kill time.Time) { g.send(order{Kind: orderStop, Kill: toBootClock(kill)}) }

// A PlannedStop describes a graceful shutdown, during which the lock stays held.
type PlannedStop struct {
	// Timeout is the time until KILL. With 0 there is no limit, until another PlannedStop sets one.
	Timeout time.Duration

	// MainSignal, if set, replaces TERM and goes only to the command's main process. The other
	// processes get TERM once that has exited. All get TERM after Stop, and if this process dies.
	MainSignal syscall.Signal

	// MainFirst makes TERM the default of MainSignal, unless the main process is a shell. In case that
	// process does not stop its children, all processes get TERM shortly before KILL.
	MainFirst bool

	// Signalled is true if a signal to this process caused the stop. The sender, such as systemd, may
	// signal the command too, so the guard then tries to avoid a second signal.
	Signalled bool
}

// StopAsPlanned begins a planned stop, and does not wait for it. Extend is still needed, and Stop or
// the deadline may bring KILL forward.
func (g *Guard) StopAsPlanned(p PlannedStop) {
	var kill time.Time
	if p.Timeout > 0 {
		kill = time.Now().Add(min(p.Timeout, maxStopTimeout))
	}
	g.send(order{Kind: orderGracefulStop, Kill: toBootClock(kill), Signal: int(p.MainSignal), MainFirst: p.MainFirst, Signalled: p.Signalled})
}

// maxStopTimeout keeps the time of KILL from overflowing.
const maxStopTimeout = 100 * 365 * 24 * time.Hour

// Kill kills the command at once, also if its guard is stopped or dead.
func (g *Guard) Kill() {
	select {
	case <-g.done:
		return
	default:
	}
	g.Stop(time.Now())
	_ = g.job.signalGroups(syscall.SIGKILL) // first, because finding its descendants takes time
	killed := killDescendantsOf(g.pid)
	_ = syscall.Kill(g.pid, syscall.SIGCONT)
	g.announceKill(killed)
}

// PID returns the command's process ID.
func (g *Guard) PID() int { return g.job.pid }

// Group returns the process group in which the command was started.
func (g *Guard) Group() int { return g.job.pgid }

// Exited returns a channel that is closed when the guard reports the end of the command's own
// process. What it has left behind may run until Done. If the guard dies first, only Done is closed.
func (g *Guard) Exited() <-chan struct{} { return g.exited }

// Killed returns a channel that is closed when the guard reports that it has sent KILL.
func (g *Guard) Killed() <-chan struct{} { return g.killed }

// Survivors names the command's processes that have got KILL but are still there, or returns "".
func (g *Guard) Survivors() string { return nameProcesses(survivorsOf(g)) }

// Done returns a channel that is closed when nothing of the command is left.
func (g *Guard) Done() <-chan struct{} { return g.done }

// Dismiss waits for Done, tells the guard process to exit, and waits until it has. Call it when the
// lock is released or lost. Without Config.Hold and Config.Conn the guard exits by itself.
func (g *Guard) Dismiss() {
	<-g.done
	g.send(order{Kind: orderDismiss})
	select {
	case <-g.guardExited:
	default:
		_ = syscall.Kill(g.pid, syscall.SIGCONT) // a stopped guard would not read the order
		<-g.guardExited
	}
}

// Suspended returns a channel with the signal by which the terminal stopped the command
// (^Z). The terminal belongs to this process group again. The receiver should stop
// itself, as a shell expects of its job, and forward SIGCONT when it continues.
func (g *Guard) Suspended() <-chan syscall.Signal { return g.suspended }

// Result waits for Done and returns how the command ended. An error means that the guard
// died; the command was killed then.
func (g *Guard) Result() (Result, error) {
	<-g.done
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.result, g.err
}

// send writes an order to the guard process. It never blocks for long: the pipe has room for
// thousands of orders, and the guard reads them at once. If the guard is dead the order is lost;
// readReports notices that death and kills the command.
func (g *Guard) send(o order) {
	g.mu.Lock()
	defer g.mu.Unlock()
	writeOrder(g.orders, o)
}

func writeOrder(orders io.Writer, o order) {
	b, _ := json.Marshal(o)
	_, _ = orders.Write(append(b, '\n'))
}

// readReports builds the Result from the reports of the guard process, and reaps that process when
// it exits. If the guard dies before the command is gone, readReports kills the command.
func (g *Guard) readReports(in *bufio.Reader, reports io.Closer) {
	defer close(g.guardExited)
	defer reports.Close()
	var res Result
	ended := false
	gone := false
	for {
		r, err := readMessage[report](in)
		if err != nil {
			break
		}
		switch r.Kind {
		case reportEnded:
			ended = true
			close(g.exited)
			res.Code = r.Code
			res.Signal = syscall.Signal(r.Signal)
			res.Foreground = r.Foreground
			res.Interrupted = r.Interrupted
		case reportStopping:
			res.Stopped = true
		case reportGracefulStop:
			res.Planned = true
		case reportMainSignalled:
			res.MainSignal = syscall.Signal(r.Signal)
		case reportWidened:
			res.Widened = true
		case reportKilled:
			res.Killed = true
			close(g.killed) // the guard reports only the first KILL
		case reportCleanup:
			res.CleanedUp = true
		case reportUnfinished:
			res.Unfinished = r.Text
		case reportKillDenied:
			res.Defied = true
		case reportGone:
			gone = true
			g.finish(res, nil)
		case reportSuspended:
			select {
			case g.suspended <- syscall.Signal(r.Signal):
			default:
			}
		}
	}
	started := startTime(g.pid)
	werr := reapChild(g.pid)
	defer g.orders.Close()
	if gone {
		return
	}
	var err error
	if !ended || werr != nil {
		// Without a guard this process must kill the command. Descendants that are older than
		// the guard are daemons of earlier commands, and are spared.
		_ = g.job.signalGroups(syscall.SIGKILL)
		killed := killDescendants(started)
		g.announceKill(killed)
		if !ended {
			res.Code = 128 + int(syscall.SIGKILL)
			res.Signal = syscall.SIGKILL
		}
		err = fmt.Errorf("the guard of the command died: %w", errOr(werr, io.ErrUnexpectedEOF))
	}
	g.finish(res, err)
}

// finish sets the result and closes done.
func (g *Guard) finish(res Result, err error) {
	g.mu.Lock()
	g.result = res
	g.err = err
	g.mu.Unlock()
	close(g.done)
}

// reapChild reaps a child process, usually a guard. It returns an error unless the child exited
// with 0.
func reapChild(pid int) error {
	defer func() {
		guards.Lock()
		defer guards.Unlock()
		delete(guards.pids, pid)
	}()
	var ws syscall.WaitStatus
	for {
		_, err := syscall.Wait4(pid, &ws, 0, nil)
		switch {
		case errors.Is(err, syscall.EINTR):
			continue
		case err != nil:
			return err
		case ws.Signaled():
			return fmt.Errorf("signal: %v", ws.Signal())
		case ws.ExitStatus() != 0:
			return fmt.Errorf("exit status %d", ws.ExitStatus())
		}
		return nil
	}
}

func toByteSlices(in []string) [][]byte {
	out := make([][]byte, len(in))
	for i, s := range in {
		out[i] = []byte(s)
	}
	return out
}

func toStrings(in [][]byte) []string {
	out := make([]string, len(in))
	for i, b := range in {
		out[i] = string(b)
	}
	return out
}

func errOr(err, fallback error) error {
	if err == nil {
		return fallback
	}
	return err
}
