//go:build linux

package guard_test

import (
	"context"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/guard"
)

// holderAfter prepares a holder of script. A shell starts it with prefix, such as "exec nice".
func holderAfter(t *testing.T, prefix, script string) *exec.Cmd {
	return holderWithGrace(t, prefix, "10ms", script)
}

func holderWithGrace(t *testing.T, prefix, grace, script string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, "sh", "-c", prefix+` "$0"`, os.Args[0])
	cmd.Env = append(os.Environ(), holderVar+"=1m "+grace+" "+script)
	cmd.WaitDelay = 10 * time.Second
	return cmd
}

func TestGuardRefusesToBeStartedManually(t *testing.T) {
	t.Parallel()
	// Descriptor 0 is /dev/null, 1 and 2 are pipes, and 99 is not open.
	for _, pipes := range []string{"", "1", "1,2,x", "1,2,1,2", "0,1", "1,99"} {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		cmd := exec.CommandContext(ctx, os.Args[0])
		cmd.Args = []string{guard.Name}
		cmd.Env = append(os.Environ(), "PEER_LOCK_GUARD_PIPES="+pipes)
		if out, err := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != 64 || !strings.Contains(string(out), "not by hand") {
			t.Errorf("PEER_LOCK_GUARD_PIPES=%q: the guard exited with %v and printed %q, want exit status 64 and \"not by hand\"", pipes, err, out)
		}
	}
}

// The guard's pipes avoid the descriptors that scripts use, as far as the limit allows. The test is
// not parallel: its holder would inherit the pipes of a guard that another test is just starting.
func TestGuardPipesAvoidLowDescriptors(t *testing.T) {
	for limit, want := range map[string]string{"200": "100,101", "50": `1\d,1\d`} {
		out, err := holderAfter(t, "ulimit -n "+limit+"; exec", `grep -qzP 'GUARD_PIPES=`+want+`$' /proc/$PPID/environ`).CombinedOutput()
		if !strings.HasPrefix(string(out), "ended code=0 ") {
			t.Errorf("ulimit -n %s: the holder returned %v and printed %q, want the guard's pipes on the descriptors %s", limit, err, out, want)
		}
	}
}

// Signals that the holder ignores stay ignored, and the guard still catches the others.
func TestIgnoredSignalsStayIgnored(t *testing.T) {
	t.Parallel()
	out, err := holderAfter(t, "trap '' HUP TSTP; exec", "kill -QUIT $PPID; sleep 0.05; grep SigIgn /proc/self/status").Output()
	if err != nil {
		t.Fatal(err)
	}
	const want = 1<<(syscall.SIGHUP-1) | 1<<(syscall.SIGTSTP-1)
	if got, _ := strconv.ParseUint(strings.Fields(string(out))[1], 16, 64); got&want != want {
		t.Errorf("ignored signals = %q, want the bits %x", out, want)
	}
}

func TestGuardIsNamedInTheProcessList(t *testing.T) {
	t.Parallel()
	out, err := holderAfter(t, "exec", "cat /proc/$PPID/comm").Output()
	if !strings.HasPrefix(string(out), guard.Name+"\n") {
		t.Errorf("process name = %q, %v, want %s", out, err, guard.Name)
	}
}

func TestCommandInheritsTheHoldersStdin(t *testing.T) {
	t.Parallel()
	cmd := holderAfter(t, "exec", "cat")
	cmd.Stdin = strings.NewReader("input\n")
	if out, err := cmd.Output(); !strings.HasPrefix(string(out), "input\n") {
		t.Errorf("output = %q, %v, want the holder's input", out, err)
	}
}
