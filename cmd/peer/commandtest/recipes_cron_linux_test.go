package commandtest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// Three hosts run the manual's crontab with a user's command in place of dump. They share a directory,
// which also stands in for /usr/local/bin, where the README installs peer.
func TestCrontabRunsShellSyntaxOnOneHost(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	path := findLines(t, "../manual/scheduling.md", `(PATH=.*)`)[0]
	line := findLines(t, "../manual/scheduling.md", `0 3 \* \* \* (.*)`)[0]
	for command, wantCode := range map[string]int{
		"echo data | cat >file":                        0,
		"echo data >>file; false && echo prune >>file": 1,
		"test -d . && echo data >>file":                0,
		"cd . && echo data >>file":                     0,
		"VAR=data printenv VAR >>file":                 0,
	} {
		dir := t.TempDir()
		if err := os.Symlink(requireTool(t, "peer"), filepath.Join(dir, "peer")); err != nil {
			t.Fatal(err)
		}
		env := append(peerLock(t, testredis.StartAny(t)).Env, "SHELL=/bin/sh", strings.Replace(path, "/usr/local/bin", dir, 1))
		skipCode := 0
		if wantCode != 0 {
			skipCode = exit.Timeout
		}
		for host, want := range []int{wantCode, skipCode, skipCode} {
			cmd := exec.Command("sh", "-c", strings.Replace(line, "dump", command, 1))
			cmd.Env = append(slices.Clip(env), fmt.Sprint("PEER_NAME=host-", host))
			cmd.Dir = dir
			out, _ := cmd.CombinedOutput()
			if got := cmd.ProcessState.ExitCode(); got != want || (len(out) > 0) != (want == exit.Timeout) {
				t.Errorf("%s: host %d exited with %d and printed %q, want %d, and output only with 75", command, host, got, out, want)
			}
		}
		if got, _ := os.ReadFile(filepath.Join(dir, "file")); string(got) != "data\n" {
			t.Errorf("%s: the shared file contains %q, want the output of one run", command, got)
		}
	}
}

// Two readers copy the manual's line. The second job runs only if it has a name of its own.
func TestSecondJobNeedsItsOwnName(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	line := findLines(t, "../manual/scheduling.md", `0 3 \* \* \* (.*)`)[0]
	env := append(peerLock(t, testredis.StartAny(t)).Env, "SHELL=/bin/sh")
	for _, job := range []struct{ name, command, want string }{
		{"nightly", "echo backup", "backup\n"},
		{"nightly", "echo invoices", "peer: job: COMMAND did not run, because another command on this host has taken the name nightly"},
		{"invoices", "echo invoices", "invoices\n"},
	} {
		cmd := exec.Command("sh", "-c", strings.NewReplacer("nightly", job.name, "dump", job.command).Replace(line))
		cmd.Env = env
		if out, err := cmd.CombinedOutput(); (err != nil) != strings.HasPrefix(job.want, "peer:") || !strings.HasPrefix(string(out), job.want) {
			t.Errorf("%s under the name %s printed %q, %v; want %q", job.command, job.name, out, err, job.want)
		}
	}
}

// A PATH line also applies to all later jobs in the crontab, which may rely on Debian's directories.
func TestCrontabsKeepTheSystemsPath(t *testing.T) {
	for _, page := range []string{"cron.md", "scheduling.md", "monitoring.md"} {
		dirs := filepath.SplitList(findLines(t, "../manual/"+page, `PATH=(.*)`)[0])
		for want := range strings.FieldsSeq("/usr/local/sbin /usr/local/bin /usr/sbin /usr/bin /sbin /bin") {
			if !slices.Contains(dirs, want) {
				t.Errorf("the PATH in %s lacks %s", page, want)
			}
		}
	}
}

// Like OpenSSH, the stand-in joins its arguments and passes them to a shell.
func TestAdvisedSSHFormKeepsEveryCommandUnderTheLock(t *testing.T) {
	t.Parallel()
	form := findLines(t, "../manual/locking.md", "\\| `ssh` \\| `(.*)` \\|")[0]
	cmd := exec.Command("sh", "-c", `ssh() { shift; sh -c "$*"; }; `+strings.Replace(form, "JOB", `sh -c 'true && echo \$PEER_LOCK_NAME'`, 1))
	cmd.Env = peerLock(t, testredis.StartAny(t)).Env
	if out, err := cmd.CombinedOutput(); err != nil || string(out) != "job\n" {
		t.Errorf("the second command printed %q, %v; want the lock's name", out, err)
	}
}
