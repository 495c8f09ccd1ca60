//go:build unix

package guard

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"syscall"
	"time"
)

// Main runs the guard if this process was started as one. The program must call it first,
// with os.Args. If guard is true, the command has ended, and the program must exit with
// code.
func Main(args []string) (code int, guard bool) {
	if len(args) == 0 || filepath.Base(args[0]) != Name {
		return 0, false
	}
	// The kernel kills the command when the thread that started it ends (Pdeathsig), so this
	// goroutine must keep its thread.
	runtime.LockOSThread()
	nameProcess(Name)
	orders, reports, conn, err := inheritedPipes()
	if err == nil {
		err = becomeSubreaper()
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", Name, err)
		return 64, true
	}
	s := &supervisor{
		reports: json.NewEncoder(reports), tty: openTerminal(), releaser: newHoldReleaser(), connFD: conn,
		ownSignals: make(chan os.Signal, 16), unitSignalAt: map[syscall.Signal]int64{}, delayed: map[syscall.Signal]int64{},
	}
	defer s.stderr.flush()
	if err := s.run(orders); err != nil {
		return 1, true
	}
	return 0, true
}

// supervisor is the state of the guard process, which runs a command for its parent, the holder of
// the lock. The holder sends it messages called orders, and it sends back reports. A daemon is a
// descendant of the command that has detached; see sessions. A unit is a systemd unit.
//
// Only the goroutine of run uses the supervisor. Other goroutines read orders and
// release the lock of a dead holder; they end with the process.
type supervisor struct {
	reports  *json.Encoder
	tty      *terminal // nil if there is no controlling terminal
	releaser *holdReleaser
	connFD   int // descriptor of Config.Conn, or -1
	stderr   stderrWriter
	sessions sessions

	cmd runOrder // what to run, as the holder has ordered it
	job          // the running command's process ID and process group

	termAt        int64 // when the command gets TERM; all times are ns since boot
	deadline      int64 // when the command gets KILL
	commandExited bool  // the command was reaped
	commandFailed bool  // its exit code was not 0
	noChildren    bool  // no child of this process is left

	holderDead bool // the holder is dead

	keys         interruptWitness
	interrupted  bool // ^C was typed while the command had the terminal
	managesGroup bool // the command is a shell with job control, or timeout(1)

	witnessPID       int                      // PID of an idle shell that dies if the whole unit gets TERM, or 0
	holderIsUnitMain bool                     // the holder is the main process of a systemd unit
	ownSignals       chan os.Signal           // receives the signals to this process itself
	unitSignalAt     map[syscall.Signal]int64 // when the whole unit last got each signal
	delayed          map[syscall.Signal]int64 // when each signal was held back as a possible duplicate
	lastTermAt       int64                    // when the command's group last got TERM
	groupsBeforeTerm map[int]bool             // the process groups before that TERM, if it was forwarded; nil if unknown

	phase       phase
	killed      bool  // KILL was delivered to at least one process
	killDenied  bool  // KILL was not permitted
	deniedSince int64 // when KILL first failed with EPERM, or 0
	killAt      int64 // when KILL follows, while stopping or cleaning up
	cleaningUp  bool  // the command has ended before any stop, but others in its session have not
	stopDaemons bool  // stop daemons too
	outerStop   bool  // outerStopSignal has arrived

	mainSignal    syscall.Signal // what the main process alone gets instead of TERM, or 0 once all must get TERM
	mainSignalled bool           // it has got mainSignal, and the other processes have got nothing
	widenAt       int64          // when all get TERM even though the main process has not exited, or 0

	askedToStop     bool  // TERM or INT was forwarded to the command
	backgroundUntil int64 // when the wait for the command's background processes ends, or 0 outside that wait
	onlyLoginCaches bool  // that wait has found no work, and so has ended
}

// childStatus is a result of wait4.
type childStatus struct {
	pid    int
	status syscall.WaitStatus
}

// pollInterval is how often the guard checks conditions for which it gets no event.
const pollInterval = 5 * time.Millisecond

// maxSleep caps the sleep of a guard without a deadline at a value that every timer accepts.
const maxSleep = time.Hour

// run is the guard's main loop: it starts the command and supervises it until nothing of it is
// left.
func (s *supervisor) run(in *os.File) error {
	Catch(s.ownSignals, caughtSignals...)
	pipe := &orderPipe{file: in}
	lines := bufio.NewReader(pipe)
	if err := s.awaitRun(lines); err != nil {
		return err
	}
	s.holderIsUnitMain = os.Getenv("SYSTEMD_EXEC_PID") == strconv.Itoa(s.cmd.Holder)
	if err := s.start(); err != nil {
		errno, _ := errors.AsType[syscall.Errno](err)
		s.sendReport(report{Kind: reportFailed, Code: startExitCode(err), Text: err.Error(), Errno: int(errno)})
		return nil
	}
	s.startWitness()
	signal.Ignore(syscall.SIGTTOU) // under stty tostop, a message would otherwise raise it
	for len(s.ownSignals) > 0 {
		<-s.ownSignals // discard signals from before the command existed
	}
	s.sendReport(report{Kind: reportStarted, PID: s.pid, Group: s.pgid})
	orders := make(chan order)
	go func() {
		defer close(orders)
		for {
			o, err := readMessage[order](lines)
			if err != nil {
				return
			}
			orders <- o
		}
	}()
	childChanged := make(chan os.Signal, 1)
	childChanged <- syscall.SIGCHLD // the command may have exited already
	signal.Notify(childChanged, syscall.SIGCHLD)
	var orphanTicks <-chan time.Time
	if s.sparesDaemons() {
		orphanTicks = time.Tick(orphanInterval)
	}
	alarm := newAlarm()
	for !s.commandGone() {
		select {
		case o, ok := <-orders:
			if !ok {
				orders = nil
				s.holderDead = true
				s.stop(s.deadline)
				s.startRelease()
				break
			}
			s.handleOrder(o)
		case <-childChanged:
			if s.keys.pid != 0 {
				s.inspectCommand() // it may have exited together with the witness, and is about to be reaped
			}
			statuses, noneLeft := reapChildren()
			statuses = s.takeInterrupt(statuses)
			s.drainOrders(pipe, orders) // the command may have been killed after an order to stop
			for _, c := range statuses {
				s.handleChild(c)
			}
			s.noChildren = noneLeft
		case <-orphanTicks:
			s.observeOrphans()
		case sig := <-s.ownSignals:
			s.recordOwnSignal(sig)
		case <-alarm.after(s.sleepDuration()):
			s.drainOrders(pipe, orders) // there may be new deadlines
		}
		s.sendDelayed()
		if !s.commandGone() {
			s.checkDeadlines()
		}
	}
	if s.phase == phaseLockLost {
		s.shutDownConn()
	}
	if s.commandFailed || s.phase == phasePlannedStop {
		s.warnAboutDaemons()
	}
	s.stderr.flush() // before standard error is closed
	s.awaitDismissOrRelease(orders)
	return nil
}

// awaitRun reads orders until there is a command to run. If the holder dies first, it
// releases the lock, because the holder may have acquired it or be in its queue.
func (s *supervisor) awaitRun(lines *bufio.Reader) error {
	for {
		o, err := readMessage[order](lines)
		switch {
		case err != nil:
			s.startRelease()
			s.awaitRelease()
			return errNoOrder
		case o.Kind == orderWait:
			s.cmd = *o.Run
		case o.Kind == orderRun:
			s.cmd = *o.Run
			s.termAt = o.Term
			s.deadline = o.Kill
			return nil
		default:
			return errNoOrder
		}
	}
}

var errNoOrder = errors.New("no run order")

// start starts the command, unless its deadline has already passed.
func (s *supervisor) start() error {
	if clock() >= s.deadline {
		return errDeadlinePassed
	}
	attr := commandAttr()
	if s.cmd.NoTerminal {
		s.tty = nil
	}
	if s.tty != nil && s.tty.detectInteractive() && s.tty.foreground() == s.cmd.Group {
		// Make the command the foreground group before it starts. Doing so later means that
		// the command is stopped and continued, and a ^Z in between would be lost.
		attr.Foreground = true
		attr.Ctty = int(s.tty.f.Fd())
		s.tty.saveModes()
	}
	j, err := startJob(s.cmd, attr, func(group int) { s.sendReport(report{Kind: reportStarting, Group: group}) })
	if err != nil {
		if attr.Foreground {
			s.tty.setForeground(s.cmd.Group)
		}
		return err
	}
	s.job = j
	s.sessions = newSessions(j.pid)
	if attr.Foreground {
		s.keys.start(j.pgid, s.ownSignals)
	}
	return nil
}

var errDeadlinePassed = errors.New("the deadline passed before it was started")

// startExitCode returns StartError.Code for an error of start.
func startExitCode(err error) int {
	switch {
	case errors.Is(err, errDeadlinePassed):
		return 76
	case errors.Is(err, fs.ErrNotExist):
		return 127
	}
	return 126
}

// reapChildren returns the pending wait statuses without blocking. The main loop calls it, so that
// no child disappears from /proc before its status is handled.
func reapChildren() (statuses []childStatus, noneLeft bool) {
	for {
		var ws syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &ws, syscall.WUNTRACED|syscall.WNOHANG, nil)
		switch {
		case errors.Is(err, syscall.EINTR):
		case err != nil:
			return statuses, true
		case pid == 0:
			return statuses, false
		default:
			statuses = append(statuses, childStatus{pid, ws})
		}
	}
}

// handleOrder carries out an order from the holder.
func (s *supervisor) handleOrder(o order) {
	switch o.Kind {
	case orderDeadline:
		s.termAt = o.Term
		s.deadline = o.Kill
	case orderStop:
		s.stop(o.Kill)
	case orderGracefulStop:
		s.stopGracefully(o)
	case orderSignal:
		s.forwardSignal(syscall.Signal(o.Signal))
	}
}

// handleChild handles a changed status of a child.
func (s *supervisor) handleChild(c childStatus) {
	switch {
	case c.pid == s.witnessPID:
		s.handleWitnessStatus(c.status)
	case c.pid != s.pid:
		s.handleOrphan(c)
	case c.status.Stopped():
		s.handleSuspend(c.status.StopSignal())
	default:
		s.handleExit(c.status)
	}
}

// handleSuspend handles a stop of the command by the terminal. A command that tried to use the
// terminal gets it, if the holder's group has it. Otherwise the user wants the shell back, and
// the guard reports the stop to the holder.
func (s *supervisor) handleSuspend(sig syscall.Signal) {
	if s.tty == nil || s.isStopping() {
		return
	}
	switch sig {
	case syscall.SIGTTIN, syscall.SIGTTOU:
		s.tty.commandUsesIt = true
		if s.tty.foreground() == s.cmd.Group {
			s.giveTerminal()
		}
		if s.ownsGroup(s.tty.foreground()) {
			s.signalCommand(syscall.SIGCONT)
			return
		}
	case syscall.SIGTSTP:
		s.reclaimTerminal()
	default:
		return // SIGSTOP is meant for the command alone
	}
	s.sendReport(report{Kind: reportSuspended, Signal: int(sig)})
}

// reclaimTerminal returns the terminal to the holder's group if the command has it, and reports
// whether it did.
func (s *supervisor) reclaimTerminal() (had bool) {
	had = s.tty != nil && s.ownsGroup(s.tty.foreground())
	if had {
		s.tty.commandUsesIt = true
		s.tty.setForeground(s.cmd.Group)
	}
	return had
}

// handleExit reports how the command ended, and awaits or stops the processes that it has left, except
// daemons, because none of them may run after the lock is released.
func (s *supervisor) handleExit(ws syscall.WaitStatus) {
	s.commandExited = true
	r := report{Kind: reportEnded, Code: ws.ExitStatus(), Foreground: s.reclaimTerminal()}
	s.endInterruptWitness()
	r.Interrupted = s.interrupted && r.Code != timeoutStatus
	if ws.Signaled() {
		r.Code = 128 + int(ws.Signal())
		r.Signal = int(ws.Signal())
	}
	if r.Foreground && (ws.Signaled() || s.isStopping()) {
		s.tty.restoreModes()
	}
	if s.isStopping() && r.Signal == int(syscall.SIGKILL) { // Guard.Kill sends KILL directly
		s.reportKill()
	}
	s.commandFailed = r.Code != 0
	s.sendReport(r)
	s.killWitness()
	if s.isStopping() {
		s.widenStop()
		return
	}
	s.stopDaemons = s.cmd.All
	if ws.Signaled() && s.sparesDaemons() {
		s.sessions.commandKilled(descendants(0))
	}
	if s.mayAwaitBackground(ws) {
		wait := s.cmd.BackgroundWait
		if !s.commandFailed {
			wait = max(wait, time.Until(s.cmd.BackgroundUntil))
		}
		s.backgroundUntil = clock() + int64(wait)
	}
	if !s.awaitsBackground() || s.hasInterruptedWork() {
		s.cleanUp()
	}
}

// onlyDaemonsLeft reports whether nothing is left of the command but daemons.
func (s *supervisor) onlyDaemonsLeft() bool {
	mustAwait := func(p process) bool {
		leftover := !p.dead && s.sessions.endsWithCommand(p.session)
		return leftover || s.sessions.undecided(p)
	}
	if !errors.Is(s.signalGroups(0), syscall.ESRCH) {
		return false
	}
	if listed, _ := listedDescendants(); slices.ContainsFunc(listed, mustAwait) {
		return false // a scan on every poll would delay KILL
	}
	return !slices.ContainsFunc(descendants(0), mustAwait)
}

// stop sends TERM once, and schedules KILL for the earliest of kill, the deadline, and the end
// of the grace period.
func (s *supervisor) stop(kill int64) {
	s.deadline = min(s.deadline, kill)
	at := min(s.deadline, clock()+int64(s.cmd.Grace))
	if s.isStopping() {
		s.killAt = min(s.killAt, at)
		s.escalateStop()
		return
	}
	s.killAt = at
	s.enterLockLost()
	s.terminate(false)
}

// stopGracefully begins a graceful stop (see PlannedStop): it signals once, and KILL follows at o.Kill,
// or earlier if the lease runs out. A stop that is already in progress keeps its schedule if it has
// one: a command that is stopping may well fail its health check, which orders another stop.
func (s *supervisor) stopGracefully(o order) {
	if s.isStopping() {
		if s.killAt == noDeadline {
			s.scheduleKill(o)
		}
		return
	}
	s.mainSignal = s.mainSignalFor(o)
	s.scheduleKill(o)
	s.enterPlannedStop()
	s.terminate(o.Signalled)
}

// scheduleKill sets when a graceful stop ends with KILL. Unless the user has chosen the main process's
// signal, all processes get TERM for the last grace period, or the last tenth of a short stop.
func (s *supervisor) scheduleKill(o order) {
	s.killAt = o.Kill
	if o.Signal == 0 && o.Kill != noDeadline {
		s.widenAt = o.Kill - min(int64(s.cmd.Grace), (o.Kill-clock())/10)
	}
}

// escalateStop turns a graceful stop into a stop for a lost lock: it reports that to the holder, and
// sends TERM now if it was still held back, or if only the main process was signalled.
func (s *supervisor) escalateStop() {
	if s.phase != phasePlannedStop {
		return
	}
	s.enterLockLost()
	s.widenStop()
	if _, held := s.delayed[syscall.SIGTERM]; held {
		s.terminate(false)
	}
}

// reportKill reports the first KILL: to the holder, or to the user if the holder is dead.
func (s *supervisor) reportKill() {
	if s.killed {
		return
	}
	s.killed = true
	s.sendReport(report{Kind: reportKilled})
	if s.holderDead {
		s.stderr.print("peer has died, and a process of COMMAND did not end in time after TERM: it was killed")
	}
}

// checkDeadlines sends TERM and KILL when they are due.
func (s *supervisor) checkDeadlines() {
	now := clock()
	if now >= s.termAt && s.phase == phaseRunning {
		s.stop(s.deadline)
	}
	if now >= s.deadline {
		s.escalateStop()
	}
	if s.widenAt != 0 && now >= s.widenAt {
		s.widenStop()
	}
	if s.awaitsBackground() && now >= s.backgroundUntil {
		s.cleanUp()
	}
	if s.awaitsBackground() {
		s.searchUntilDeadline(s.lookForWork)
	}
	if (s.isStopping() || s.cleaningUp) && now >= min(s.killAt, s.deadline) {
		if s.isStopping() && s.sparesDaemons() { // after KILL, a cleanup under su -c would look like a daemon
			s.searchUntilDeadline(func() { s.sessions.cleanupTimedOut(descendants(0)) })
		}
		err := s.signalGroups(syscall.SIGKILL)
		hit, denied := s.killLeftovers()
		if hit || err == nil {
			s.reportKill()
		}
		denied = denied || errors.Is(err, syscall.EPERM)
		if denied && s.deniedSince == 0 {
			s.deniedSince = now
		}
		if denied && !s.killDenied && now-s.deniedSince >= int64(denialDelay) {
			s.killDenied = true
			s.sendReport(report{Kind: reportKillDenied})
			s.stderr.print(
				"a process of COMMAND runs as another user and cannot be stopped: it will keep running even if the lock is lost; use `sudo peer lock … -- COMMAND`, not `peer lock … -- sudo COMMAND`")
		}
	}
}

// sleepDuration returns how long the guard may sleep if no order or wait status arrives. It must poll
// for delayed signals, and for leftover processes whose exit wait4 does not reveal.
func (s *supervisor) sleepDuration() time.Duration {
	if s.killDenied { // a process that cannot be killed may run for hours, so poll slowly
		return 50 * pollInterval
	}
	if s.awaitsBackground() {
		return min(orphanInterval, max(time.Duration(s.termAt-clock()), pollInterval))
	}
	waitsForAllChildren := s.stopDaemons && subreaper
	pollsWithOrphans := s.isStopping() && s.sparesDaemons() // a planned stop can last for hours, and orphanInterval is enough
	pollsLeftovers := s.commandExited && !waitsForAllChildren && !pollsWithOrphans
	if pollsLeftovers || len(s.delayed) > 0 {
		return pollInterval
	}
	next := s.termAt
	if s.isStopping() {
		next = s.deadline
	}
	if s.isStopping() || s.cleaningUp {
		next = min(next, s.killAt)
	}
	if s.widenAt != 0 {
		next = min(next, s.widenAt)
	}
	return min(max(time.Duration(next-clock()), pollInterval), maxSleep)
}

// commandGone reports whether nothing of the command is left.
func (s *supervisor) commandGone() bool {
	switch {
	case !s.commandExited:
		return false
	case s.noChildren && subreaper:
		return true
	case s.stopDaemons && subreaper:
		return false
	}
	return s.onlyLoginCaches || s.onlyDaemonsLeft()
}

func (s *supervisor) sendReport(r report) { _ = s.reports.Encode(r) }
