package commandtest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// wantExit waits for p, and checks its exit status and what its COMMAND has printed.
func wantExit(t *testing.T, who string, p *process, code int, stdout string) {
	t.Helper()
	if got := p.code(); got != code || p.out.String() != stdout {
		t.Errorf("%s: exit status %d and stdout %q, want %d and %q; stderr: %s", who, got, &p.out, code, stdout, &p.errOut)
	}
}

func awaitOutput(t *testing.T, p *process) {
	t.Helper()
	testenv.Eventually(t, "COMMAND runs", func() bool { return p.out.Len() > 0 })
}

// Each retry follows a pause of 10 s.
func TestAttemptsRetryAFailedRun(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	const script = `trap 'exit 0' TERM; echo "attempt $PEER_JOB_ATTEMPT"; while test -z "$STATUS"; do sleep 0.02; done; exit $STATUS`
	// starter returns a function that starts the job on a host, where it exits with status, or runs until it is stopped.
	starter := func(t *testing.T, throughAgents bool) func(host, status string) *process {
		onHost := jobHosts(t, throughAgents)
		args := []string{"--attempts=2", dailyAt(0), "backup", "--", "sh", "-c", script}
		return func(host, status string) *process {
			p := onHost(host, args...)
			p.Env = append(p.Env, "STATUS="+status)
			return p.start()
		}
	}
	onAnotherHost := func(throughAgents bool) func(*testing.T) {
		return func(t *testing.T) {
			start := starter(t, throughAgents)
			a := start("a", "3")
			awaitOutput(t, a)
			wantExit(t, "the host that retries", start("b", "0"), 0, "attempt 2\n")
			wantExit(t, "the host that has failed", a, 0, "attempt 1\n")
			if want := "attempt 1 of 2 of backup ended with status 3"; !strings.Contains(a.errOut.String(), want) {
				t.Errorf("the host that has failed says %q, want %q", &a.errOut, want)
			}
			wantExit(t, "a later start", start("b", "0"), 0, "")
		}
	}
	afterSignal := func(signal syscall.Signal) func(*testing.T) {
		return func(t *testing.T) {
			start := starter(t, false)
			a := start("a", "")
			awaitOutput(t, a)
			b := start("b", "0")
			_ = a.Process.Signal(signal)
			wantExit(t, "the host that retries", b, 0, "attempt 2\n")
			if a.code(); a.out.String() != "attempt 1\n" {
				t.Errorf("the stopped host has printed %q, want one attempt", &a.out)
			}
		}
	}
	var wg sync.WaitGroup // the cases mostly wait, so more of them run at once than -parallel allows
	for name, test := range map[string]func(*testing.T){
		"on another host":                 onAnotherHost(false),
		"on another host, through agents": onAnotherHost(true),
		"after SIGTERM":                   afterSignal(syscall.SIGTERM),
		"after SIGKILL":                   afterSignal(syscall.SIGKILL),
		"until no attempt is left": func(t *testing.T) {
			start := starter(t, false)
			a := start("a", "3")
			awaitOutput(t, a)
			b, c := start("b", "4"), start("c", "4")
			wantExit(t, "the first host", a, 3, "attempt 1\n")
			if b.code() == exit.Timeout {
				b, c = c, b
			}
			wantExit(t, "the host that retries", b, 4, "attempt 2\n")
			wantExit(t, "the third host", c, exit.Timeout, "")
		},
	} {
		wg.Go(func() { t.Run(name, test) })
	}
	wg.Wait()
}

func TestRunByHandUsesTheJobsTTLAndTakesNoScheduledTime(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	for _, throughAgents := range []bool{false, true} {
		t.Run(fmt.Sprint("agents ", throughAgents), func(t *testing.T) {
			onHost := jobHosts(t, throughAgents)
			const script = `echo "$PEER_JOB_ATTEMPT $(peer locks -o template={{.ttl_ms}} backup)"; exit $STATUS`
			schedule := dailyAt(0)
			job := func(host, status string, flags ...string) *process {
				p := onHost(host, append(flags, "backup", "--", "sh", "-c", script)...)
				p.Env = append(p.Env, "STATUS="+status)
				return p
			}
			wantExit(t, "by hand, before any run", job("a", "0", "--now").start(), 0, "1 300000\n")
			wantExit(t, "the scheduled run", job("a", "3", schedule, "--ttl=7m").start(), 3, "1 420000\n")

			plainLock := onHost("b", "backup", "--", "true")
			plainLock.Args[1] = "lock"
			wantExit(t, "a plain lock", plainLock.start(), 0, "")
			expectSkip(t, "after a plain lock", job("b", "0", schedule), "ended with status 3")
			wantExit(t, "by hand, with a failure", job("b", "4", "--now").start(), 4, "1 420000\n")
			expectSkip(t, "after a failure by hand", job("b", "0", schedule), "peer job --now backup")
			wantExit(t, "by hand", job("b", "0", "--now").start(), 0, "1 420000\n")
			expectSkip(t, "after a success by hand", job("b", "0", schedule), "")
		})
	}
}

func TestJobThatSIGTERMCutsOffHasFailedWhateverItReturns(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	onHost := jobHosts(t, false)
	args := []string{dailyAt(0), "backup", "--", "sh", "-c", `trap 'exit 0' TERM; echo ran; while :; do sleep 0.02; done`}
	a := onHost("a", args...).start()
	awaitOutput(t, a)
	_ = a.Process.Signal(syscall.SIGTERM)
	a.code()
	expectSkip(t, "another host", onHost("b", args...), "the run of backup on a was cut off")
	wantJobHistory(t, onHost, "a 143")
}

func TestMissingProgramIsRecordedAndLeavesTheTimeToAnotherHost(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	onHost := jobHosts(t, false)
	program := filepath.Join(t.TempDir(), "backup")
	schedule := dailyAt(0)
	wantExit(t, "the host without the program", onHost("a", schedule, "backup", "--", program).start(), exit.NotFound, "")
	wantJobHistory(t, onHost, "a 127")
	if err := os.Symlink("/bin/echo", program); err != nil {
		t.Fatal(err)
	}
	wantExit(t, "the host with the program", onHost("b", schedule, "backup", "--", program).start(), 0, "\n")
	wantJobHistory(t, onHost, "b 0", "a 127")
}

// wantJobHistory checks the host and the exit status of each run of the job "backup", the newest first.
func wantJobHistory(t *testing.T, onHost func(string, ...string) *process, want ...string) {
	t.Helper()
	p := onHost("b", "-o", "template={{.node}} {{.exit_code}}", "backup")
	p.Args[1] = "history"
	if p.run(); strings.TrimSpace(p.out.String()) != strings.Join(want, "\n") {
		t.Errorf("the history is %q, want %q; stderr: %s", &p.out, want, &p.errOut)
	}
}
