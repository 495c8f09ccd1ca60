//go:build linux

package commandtest

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// Each shell line runs with $RUN set to flock(1), and then to the peer commands that take a
// COMMAND. The output must be the same, apart from the differences listed in the manual.
func TestCommandBehavesTheSameUnderPeerAndFlock(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	flock, err := exec.LookPath("flock")
	if err != nil {
		t.Skip("flock is not installed")
	}
	peer, err := exec.LookPath("peer")
	if err != nil {
		t.Fatal(err)
	}
	r := testredis.Start(t)
	addr := startLockAgent(t, r)
	dir := t.TempDir()
	for name, text := range map[string]string{
		"plain":   `echo "$0" "$@"; exit 3`,
		"foreign": "\x7fELF\x02\x01\x01\x00",
		"orphan":  "#!/no/such/interpreter\n",
		"true":    "not executable",
	} {
		mode := os.FileMode(0o755)
		if name == "true" {
			mode = 0o644
		}
		syscall.ForkLock.RLock() // process.asUser explains the lock
		err := os.WriteFile(filepath.Join(dir, name), []byte(text), mode)
		syscall.ForkLock.RUnlock()
		if err != nil {
			t.Fatal(err)
		}
	}
	cases := []struct {
		name, line, want string
		flock            string // the output under flock, if it differs
		all              bool   // also under elect, watch, and through the agent
	}{
		{name: "no #!", line: `$RUN ./plain 'a  b' ''`, want: "./plain a  b \n3", all: true},
		{name: "no PATH", line: `unset PATH; $RUN true`, want: "0", all: true},
		{name: "setsid", line: `$RUN setsid sh -c 'sleep .1; echo done; exit 4'`, want: "done\n4", all: true},
		{name: "setsid at the end of a script", line: `$RUN sh -c 'exec nice setsid sh -c "exit 4"'`, want: "4"},
		{name: "dot in PATH", line: `PATH=/none:. $RUN plain`, want: "./plain\n3"},
		{name: "empty entry in PATH", line: `PATH=/none: $RUN plain >/dev/null`, want: "3"},
		{name: "empty PATH", line: `PATH= $RUN plain >/dev/null`, want: "3"},
		{name: "not executable early in PATH", line: `PATH=.:$PATH $RUN true`, want: "0"},
		{name: "argv[0]", line: `$RUN cat /proc/self/cmdline | tr '\0' ' '`, want: "cat /proc/self/cmdline 0"},
		{name: "descriptors", line: `$RUN sh -c 'cat <&3; echo nine >&9' 3<true 9>&1`, want: "not executablenine\n0"},
		{name: "stdin closed", line: `$RUN sh -c 'cat 2>/dev/null; echo ran' <&-`, want: "ran\n0"},
		{name: "umask, limits, nice", line: `umask 027; ulimit -Sn 300; nice -n 19 $RUN sh -c 'umask; ulimit -Sn; nice'`, want: "0027\n300\n19\n0"},
		{name: "environment", line: `env 'a.b=c d' $RUN printenv a.b`, want: "c d\n0"},
		{name: "ignored HUP and INT", line: `trap '' HUP INT; $RUN sh -c 'kill -HUP $$; kill -INT $$'`, want: "0"},
		{name: "PIPE ends it", line: `$RUN sh -c 'kill -PIPE $$'`, want: "141"},
		{name: "TERM ends it", line: `$RUN sh -c 'kill $$'`, want: "143"},
		{name: "timeout", line: `$RUN timeout .1 sleep 9`, want: "124"},

		{name: "ignored PIPE", line: `trap '' PIPE; $RUN sh -c 'kill -PIPE $$'`, want: "141", flock: "0"},
		{name: "not found", line: `$RUN absent`, want: "127", flock: "69"},
		{name: "no interpreter", line: `$RUN ./orphan`, want: "127", flock: "69"},
		{name: "not executable", line: `PATH=. $RUN true`, want: "126", flock: "69"},
		{name: "for another machine", line: `$RUN ./foreign || echo failed`, want: "failed\n0"},
		{name: "background child", line: `$RUN sh -c '(sleep 1; echo late) &' | cat`, want: "late\n0"},
	}
	for way, run := range map[string]string{
		"flock": flock + " " + filepath.Join(dir, "lock"),
		"lock":  peer + " lock direct --",
		"agent": peer + " lock --addr " + addr + " agent --",
		"elect": peer + " elect elect --",
		"watch": peer + " watch --addr " + addr + " --once web --",
	} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			for _, c := range cases {
				if !c.all && way != "flock" && way != "lock" {
					continue
				}
				if way == "flock" && c.flock != "" {
					c.want = c.flock
				}
				p := peerLock(t, r)
				p.Path = "/bin/sh"
				p.Args = []string{"sh", "-c", c.line + "; echo $?"}
				p.Dir = dir
				p.Env = append(p.Env, "RUN="+run)
				p.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // no terminal, as under cron
				p.run()
				if strings.TrimSuffix(p.out.String(), "\n") != c.want {
					t.Errorf("%s: the script's stdout = %q, want %q; stderr: %s", c.name, &p.out, c.want, &p.errOut)
				}
			}
		})
	}
}

// A COMMAND that has made its own session or process group gets each signal, and is stopped when
// the lock is lost.
func TestCommandInItsOwnGroupGetsSignals(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	r := testredis.Start(t)
	for _, wrapper := range [][]string{{"setsid"}, {"timeout", "60"}} {
		for _, want := range []int{128 + int(syscall.SIGTERM), exit.LockLost} {
			file := filepath.Join(t.TempDir(), "pid")
			args := append([]string{"demo", "--"}, wrapper...)
			p := peerLock(t, r, append(args, "sh", "-c", `sleep 60 & echo $! >"$0"; wait`, file)...).start()
			child := awaitNumber(t, file)
			if want != exit.LockLost {
				_ = p.Process.Signal(syscall.SIGTERM)
			} else if _, err := lockClient(t, r).ForceRelease(t.Context(), "demo"); err != nil {
				t.Fatal(err)
			}
			if got := p.code(); got != want || isRunning(child) {
				t.Errorf("wrapper %v: peer lock exited with %d (want %d), child running = %v (want false); stderr: %s", wrapper, got, want, isRunning(child), &p.errOut)
			}
		}
	}
}
