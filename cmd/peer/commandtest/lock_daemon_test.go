//go:build linux

package commandtest

import (
	"fmt"
	"os"
	"regexp"
	"syscall"
	"testing"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// A script starts a daemon, and then a job under su or runuser. Wherever a signal comes from, the
// job is stopped and the daemon is left alone.
func TestSignalStopsTheJobButNotTheDaemon(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	if os.Getuid() != 0 {
		t.Skip("su needs root")
	}
	for _, tool := range []string{"su", "runuser", "setsid", "timeout"} {
		requireTool(t, tool)
	}
	const (
		prepare = `cd "$0"; chmod 777 .; umask 022; echo $$ >command; echo 'echo $$ >$1; exec sleep 600 >/dev/null 2>&1' >program
			setsid --wait sh -c 'sh program daemon &'; `
		// su installs its signal handlers only after it forks. Wait for them, because an earlier
		// signal would kill su outright.
		awaitHandlers = `until grep -q "^SigCgt:.*[4-7c-f]...$" /proc/$PPID/status; do sleep 0.01; done; `
		// Switch to the user nobody, because su does not start a new session for root.
		su = `su -s /bin/sh nobody -c '` + awaitHandlers + `sh program job; true'`
		// The guard scans for daemons every 100 ms, so it may stop a daemon that started since the
		// last scan. This delay is needed only with KILL: after other signals, su takes more than
		// 100 ms to exit.
		ageDaemon = "sleep 1; "
	)
	for name, tt := range map[string]struct {
		script      string
		target      string // "group" is the process group, which ^C would signal
		signal      syscall.Signal
		sameSession bool
	}{
		"TERM to peer":    {script: "exec " + su, target: "peer", signal: syscall.SIGTERM},
		"su in a script":  {script: su + "; true", target: "peer", signal: syscall.SIGTERM},
		"^C":              {script: "exec " + su, target: "group", signal: syscall.SIGINT},
		"^C with a trap":  {script: "trap 'exit 1' INT; " + su, target: "group", signal: syscall.SIGINT},
		"su is killed":    {script: ageDaemon + "exec " + su, target: "command", signal: syscall.SIGKILL},
		"timeout expires": {script: "exec timeout 1h " + su, target: "command", signal: syscall.SIGALRM},
		"runuser":         {script: "exec timeout 1h runuser -u nobody -- sh program job", target: "command", signal: syscall.SIGALRM, sameSession: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			p := peerLock(t, testredis.StartAny(t), "demo", "--", "sh", "-c", prepare+tt.script, dir).start()
			daemon := awaitNumber(t, dir+"/daemon")
			t.Cleanup(func() { _ = syscall.Kill(daemon, syscall.SIGKILL) })
			job := awaitNumber(t, dir+"/job")
			command := awaitNumber(t, dir+"/command")
			group, err := syscall.Getpgid(command)
			if err != nil {
				t.Fatal(err)
			}
			targets := map[string]int{"peer": p.Process.Pid, "command": command, "group": -group}
			_ = syscall.Kill(targets[tt.target], tt.signal)
			p.code()

			if isRunning(job) {
				_ = syscall.Kill(job, syscall.SIGKILL)
				t.Error("the job is still running after the lock was released")
			}
			if !isRunning(daemon) {
				t.Error("the daemon was stopped")
			}
			names := func(text string, pid int) bool {
				return regexp.MustCompile(fmt.Sprintf(`%s.*\(pid %d\)`, text, pid)).MatchString(p.errOut.String())
			}
			if !names("still running", daemon) || names("stopping", job) == tt.sameSession {
				t.Errorf("with daemon %d and job %d, peer printed %q, want the daemon named as still running, and the job as stopping only if it has its own session", daemon, job, &p.errOut)
			}
		})
	}
}
