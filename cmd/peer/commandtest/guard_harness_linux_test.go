package commandtest

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// A guardRow is a row of TestProgramsBehaveTheSameWithAndWithoutPeer. The caller is typed into an
// interactive shell. It starts a bystander, runs the command, and then runs a next step.
type guardRow struct {
	caller  string
	flags   string // more flags for peer
	command string
	event   guardEvent
	want    string // in the form of guardRun.result

	withPeer string // the result with peer, if it differs
	because  string // why it differs
	message  string // what peer must print, if anything
}

// A guardEvent is what happens to a running command.
type guardEvent struct {
	name    string
	launch  string // precedes the caller
	peer    string // the peer command that runs the row's command
	bare    string // what stands in for it in the run without peer
	planned bool   // the event is a planned stop
	cause   func(*guardRun)
}

// noTerminal launches a caller as cron does.
const noTerminal = "</dev/null setsid --wait"

var (
	normalExit     = guardEvent{name: "normal exit", peer: "lock", cause: func(*guardRun) {}}
	timeoutExpires = guardEvent{name: "timeout expires", peer: "lock", cause: (*guardRun).expireTimeout}
	ctrlC          = guardEvent{name: "Ctrl-C", peer: "lock", cause: func(r *guardRun) { r.pressCtrlC(1) }}

	restartThenCtrlC = guardEvent{
		name: "timeout expires, restart, Ctrl-C", peer: "elect --restart", bare: `sh -c 'while :; do "$@"; done' loop`,
		cause: func(r *guardRun) {
			r.expireTimeout()
			r.pressCtrlC(2)
		},
	}
	sigterm = guardEvent{
		name: "SIGTERM", launch: noTerminal, peer: "lock --stop-timeout 10s", bare: "setsid", planned: true,
		cause: (*guardRun).terminate,
	}
	// In a systemd unit, the guard delays its SIGTERM, in case systemd sends one to the command.
	sigtermInUnit = guardEvent{
		name: "SIGTERM in a unit", launch: "INVOCATION_ID=1 " + noTerminal, peer: "job --at-least 10m --stop-timeout 10s", bare: "setsid", planned: true,
		cause: (*guardRun).terminate,
	}
	// No condition can trigger --at-most. Five seconds let a command get ready on a busy machine.
	timeLimit = guardEvent{
		name: "time limit", launch: noTerminal, peer: "job --at-least 10m --at-most 5s", bare: "timeout 5s", planned: true,
		cause: func(r *guardRun) { r.awaitReady(1) },
	}
)

func (row guardRow) name() string {
	command := strings.NewReplacer("./", "", "/", " ").Replace(row.command) // a slash would begin a subtest's name
	return fmt.Sprintf("%s: %s: %s", row.event.name, strings.Fields(row.caller)[0], command)
}

// checkWithoutPeer waits for the result, because a caller can exit before its descendants do.
func (row guardRow) checkWithoutPeer(t *testing.T, db databaseDir) {
	r := row.run(t, db, nil, row.event.bare)
	if strings.HasPrefix(row.want, callerWaits) { // this is also true until the ^C has arrived
		r.screen.expect("^C")
		r.awaitIdle(1)
	}
	got := ""
	matches := func() bool {
		got = r.result()
		return got == row.want
	}
	if !testenv.Poll(guardPatience, guardPoll, matches) {
		t.Errorf("result = %q, want %q", got, row.want)
	}
}

// checkWithPeer takes the result as soon as peer has exited, because the job must be over by then.
func (row guardRow) checkWithPeer(t *testing.T, db databaseDir) {
	r := row.run(t, db, testredis.StartAny(t), fmt.Sprintf("peer %s %s demo --", row.event.peer, row.flags))
	r.await("the caller has exited", r.callerExited)
	r.await("peer has exited", func() bool { return len(r.processes()["peer"]) == 0 })
	got := r.result()
	if want := cmp.Or(row.withPeer, row.want); got != want {
		t.Fatalf("result = %q, want %q (%s)", got, want, cmp.Or(row.because, "as without peer"))
	}

	r.screen.enter("echo all' 'shown\n")
	r.screen.expect("all shown")
	shown := r.screen.all()
	if !strings.Contains(shown, row.message) {
		t.Errorf("peer did not print %q", row.message)
	}
	if !row.event.planned {
		return
	}
	for name, pids := range r.survivors() {
		if !regexp.MustCompile(fmt.Sprintf(`still running.*\(pid %d\)`, pids[0])).MatchString(shown) {
			t.Errorf("peer spared %s (pid %d) in a planned stop, and did not name it as still running", name, pids[0])
		}
	}
}

// run runs the row's command under wrapper, and causes the event. redis is nil in a run without peer.
func (row guardRow) run(t *testing.T, db databaseDir, redis *testredis.Server, wrapper string) *guardRun {
	r := &guardRun{t: t, dir: newGuardDir(t, "./record-pid "+wrapper+" "+row.command), hasPeer: redis != nil}
	r.screen = openShell(t, redis)
	t.Cleanup(r.close)
	// Without the connection check, a query whose client is gone would delay the server's shutdown.
	r.screen.enter("export PGHOST=" + db.path + " PGUSER=test PGDATABASE=postgres PGOPTIONS=--client_connection_check_interval=100\n")
	r.screen.expect("$ ")
	r.screen.enter(fmt.Sprintf("cd '%s'; PROMPT_COMMAND='echo $? >status; unset PROMPT_COMMAND'; %s %s\n", r.dir, row.event.launch, row.caller))
	row.event.cause(r)
	return r
}

// newGuardDir returns a directory that every user can write to, with guardPrograms and with a
// script and a Makefile that run line.
func newGuardDir(t *testing.T, line string) string {
	dir, err := filepath.EvalSymlinks(testenv.ShortDir(t))
	if err != nil {
		t.Fatal(err)
	}
	const startBystander = "./bystander & until [ -e bystander.up ]; do sleep 0.01; done"
	files := map[string]string{
		"script":     startBystander + "\n" + line + "\nstatus=$?; : >next; exit $status\n",
		"Makefile":   "target:\n\t" + startBystander + "\n\ttouch target target.begun\n\t" + strings.ReplaceAll(line, "$", "$$") + "\n\ttouch next\n",
		"bystander":  "#!/bin/sh\n: >bystander.up; read _ <>never",
		"record-pid": "#!/bin/sh\n" + `echo $$ >pid; exec "$@"`,
		"ready":      "",
		"log":        "",
	}
	for name, text := range guardPrograms {
		if !strings.HasPrefix(text, "#!") {
			text = "#!/bin/sh\n" + text
		}
		files[name] = text
	}
	for name, text := range files {
		syscall.ForkLock.RLock() // process.asUser explains the lock
		err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600)
		syscall.ForkLock.RUnlock()
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := syscall.Mkfifo(filepath.Join(dir, "never"), 0o600); err != nil {
		t.Fatal(err)
	}
	paths, _ := filepath.Glob(dir + "/*")
	for _, path := range append(paths, dir) {
		if err := os.Chmod(path, 0o777); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

const (
	guardPatience = 90 * time.Second      // the slowest row waits a minute for a background process
	guardPoll     = 50 * time.Millisecond // most conditions read all of /proc
)

// A guardRun is one run of a row. Its processes are those whose working directory is dir, which
// holds across su, sudo and setsid.
type guardRun struct {
	t       *testing.T
	dir     string
	screen  *screen
	hasPeer bool
}

// callerWaits takes the place of the exit status in the result of a caller that is still running.
const callerWaits = "caller waits"

// result describes the run so far: the caller's exit status, whether its next step ran, what make
// did with its target, what the programs have logged, and which of them are still running.
func (r *guardRun) result() string {
	facts := []string{r.callerStatus()}
	if r.exists("next") {
		facts = append(facts, "next step ran")
	}
	if r.exists("target") {
		facts = append(facts, "target kept")
	} else if r.exists("target.begun") {
		facts = append(facts, "target deleted")
	}
	if r.starts() > 1 {
		facts = append(facts, fmt.Sprintf("started %d times", r.starts()))
	}
	for line := range strings.Lines(r.read("log")) {
		facts = append(facts, strings.TrimSpace(line))
	}
	var survivors []string
	for name := range r.survivors() {
		survivors = append(survivors, name+" survives")
	}
	slices.Sort(survivors)
	facts = append(facts, survivors...)
	if len(r.processes()["bystander"]) == 0 {
		facts = append(facts, "bystander killed")
	}
	return strings.Join(facts, ", ")
}

// callerStatus omits the exit status of a failed make. After ^C, GNU make 4.3 exits with 2 instead of
// 130 if it has just reaped its child, also without peer.
func (r *guardRun) callerStatus() string {
	if !r.callerExited() {
		return callerWaits
	}
	status := strings.TrimSpace(r.read("status"))
	if status != "0" && r.exists("target.begun") {
		return "make failed"
	}
	return "exit " + status
}

// processes returns the IDs of the run's live processes by name.
func (r *guardRun) processes() map[string][]int {
	found := map[string][]int{}
	entries, _ := os.ReadDir("/proc")
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue
		}
		if cwd, _ := os.Readlink("/proc/" + entry.Name() + "/cwd"); cwd != r.dir {
			continue
		}
		if comm, err := os.ReadFile("/proc/" + entry.Name() + "/comm"); err == nil {
			name := strings.TrimSpace(string(comm))
			found[name] = append(found[name], pid)
		}
	}
	return found
}

// survivors is like processes, but leaves out the bystander and the wrappers, such as sh and timeout.
func (r *guardRun) survivors() map[string][]int {
	found := r.processes()
	for name := range found {
		if guardPrograms[name] == "" && name != "redis-server" && name != "psql" {
			delete(found, name)
		}
	}
	return found
}

// awaitReady waits until the command has become ready for the nth time, or the caller has exited.
func (r *guardRun) awaitReady(n int) {
	r.await("the command is ready", func() bool { return r.starts() >= n || r.callerExited() })
	if r.starts() == 0 {
		r.t.Fatal("the caller exited before the command was ready")
	}
}

// awaitIdle is like awaitReady, but also waits until every thread sleeps. su, timeout and the guard
// finish their preparations for signals only after they have started the command.
func (r *guardRun) awaitIdle(n int) {
	r.awaitReady(n)
	r.await("every process is idle", func() bool {
		busy := r.processes()
		delete(busy, "queue") // never idle
		delete(busy, "task")
		for _, pids := range busy {
			if slices.ContainsFunc(pids, hasBusyThread) {
				return false
			}
		}
		return true
	})
}

func hasBusyThread(pid int) bool {
	threads, _ := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
	return slices.ContainsFunc(threads, func(thread os.DirEntry) bool {
		id, _ := strconv.Atoi(thread.Name())
		return stateOf(id) != "S"
	})
}

// pressCtrlC interrupts the nth start of the command.
func (r *guardRun) pressCtrlC(n int) {
	r.awaitIdle(n)
	r.screen.enter(keyInterrupt)
}

// expireTimeout sends timeout(1) the signal of its own timer.
func (r *guardRun) expireTimeout() {
	r.awaitIdle(1)
	for _, pid := range r.processes()["timeout"] {
		_ = syscall.Kill(pid, syscall.SIGALRM)
	}
}

// terminate sends SIGTERM to peer, or without peer to the command's process group.
func (r *guardRun) terminate() {
	r.awaitIdle(1)
	target := awaitNumber(r.t, r.dir+"/pid")
	if !r.hasPeer {
		target = -target
	}
	if err := syscall.Kill(target, syscall.SIGTERM); err != nil {
		r.t.Fatal(err)
	}
}

// close shows the screen of a failed run, and kills what is left of it.
func (r *guardRun) close() {
	if r.t.Failed() {
		r.t.Logf("the screen shows:\n%s", r.screen.all())
	}
	r.await("the run's processes are gone", func() bool {
		left := r.processes()
		for _, pids := range left {
			for _, pid := range pids {
				_ = syscall.Kill(pid, syscall.SIGKILL)
			}
		}
		return len(left) == 0
	})
}

func (r *guardRun) await(what string, ok func() bool) {
	r.t.Helper()
	if !testenv.Poll(guardPatience, guardPoll, ok) {
		r.t.Fatalf("timed out waiting until %s; processes: %v", what, r.processes())
	}
}

func (r *guardRun) callerExited() bool { return strings.HasSuffix(r.read("status"), "\n") }

func (r *guardRun) starts() int { return strings.Count(r.read("ready"), "\n") }

func (r *guardRun) read(name string) string {
	text, _ := os.ReadFile(filepath.Join(r.dir, name))
	return string(text)
}

func (r *guardRun) exists(name string) bool {
	_, err := os.Stat(filepath.Join(r.dir, name))
	return err == nil
}
