package commandtest

import (
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// peerJob prepares a job that runs script in a new directory.
func peerJob(t *testing.T, flags, script string) *process {
	p := peerLock(t, testredis.StartAny(t))
	p.Args = append(strings.Fields("peer job --at-least 10m "+flags+" nightly -- sh -c"), script)
	p.Dir = t.TempDir()
	return p
}

func TestSIGTERMToAJobStopsItsDaemons(t *testing.T) {
	t.Parallel()
	p := peerJob(t, "", `setsid --fork sh -c 'echo $$ >daemon; exec sleep 600'; echo $$ >job; exec sleep 600`).start()
	daemon := awaitNumber(t, p.Dir+"/daemon")
	awaitNumber(t, p.Dir+"/job")
	_ = p.Process.Signal(syscall.SIGTERM)
	p.code()
	if isRunning(daemon) {
		_ = syscall.Kill(daemon, syscall.SIGKILL)
		t.Error("the daemon outlived peer job, want it stopped")
	}
}

func TestJobReadsTheTerminalAndStopsAtCtrlC(t *testing.T) {
	t.Parallel()
	s := openShell(t, testredis.StartAny(t))
	const job = `peer job --at-least 10m --at-most 6h nightly -- sh -c 'echo rea""dy >&2; read x; echo "got:$x" >&2; read x' >/dev/null` + "\n"
	s.enter(job)
	s.expect("ready")
	s.enter("hello\n")
	s.expect("got:hello")
	s.enter("\x03")
	s.expect("$ ")
	s.enter("echo code=$?\n")
	s.expect("code=130")
	s.enter(job)
	s.expect("COMMAND did not run, because the run of nightly on here was cut off (COMMAND got SIGINT)")
	s.enter("echo code=$?\n")
	s.expect("code=75")
}

// countingWorker logs each TERM that it gets, and exits once the file exit exists.
const countingWorker = `trap 'echo $0 >>terms' TERM; echo $$ >$0; until test -e exit; do sleep 0.01; done`

// A job takes a second lock. Each of its processes gets one TERM, in whichever group it runs.
func TestInnerLockPassesOnOneSIGTERM(t *testing.T) {
	t.Parallel()
	const script = `exec 2>/dev/null; setsid sh -c "$WORKER" child & setsid --fork sh -c "$WORKER" daemon; exec sh -c "$WORKER" main`
	for name, commands := range map[string]string{
		"lock in job":               "job --at-least 10m outer -- peer lock inner",
		"job in job":                "job --at-least 10m outer -- peer job --at-least 10m inner",
		"lock in elect":             "elect --stop-timeout 1m outer -- peer lock inner",
		"two locks in a timed lock": "lock --stop-timeout 1m outer -- peer lock middle -- peer lock inner",
	} {
		t.Run(name, func(t *testing.T) {
			if name != "lock in job" {
				slow.Test(t)
			}
			t.Parallel()
			p := peerLock(t, testredis.StartAny(t))
			p.Args = append(strings.Fields("peer "+commands+" -- sh -c"), script)
			p.Dir = t.TempDir()
			p.Env = append(p.Env, "WORKER="+countingWorker)
			p.start()
			want := []string{"child", "daemon", "main"}
			for _, worker := range want {
				awaitNumber(t, p.Dir+"/"+worker)
			}
			terms := func() []string {
				log, _ := os.ReadFile(p.Dir + "/terms")
				return slices.Sorted(strings.FieldsSeq(string(log)))
			}
			_ = p.Process.Signal(syscall.SIGTERM)
			testenv.Eventually(t, "every process has got TERM", func() bool { return slices.Equal(slices.Compact(terms()), want) })
			time.Sleep(500 * time.Millisecond) // a guard holds back a second TERM for up to 200 ms
			if err := os.WriteFile(p.Dir+"/exit", nil, 0o600); err != nil {
				t.Fatal(err)
			}
			if code := p.code(); code != 0 || !slices.Equal(terms(), want) {
				t.Errorf("exit status %d after TERM to %v, want 0 and %v", code, terms(), want)
			}
		})
	}
}

func TestStopSignalReachesOnlyTheMainProcessOfAJob(t *testing.T) {
	t.Parallel()
	const script = `exec 2>/dev/null; sh -c "$WORKER" child & trap 'echo main >>terms; touch exit; wait; exit' USR1; echo $$ >main; wait`
	p := peerJob(t, "--stop-signal USR1", script)
	p.Env = append(p.Env, "WORKER="+countingWorker)
	p.start()
	awaitNumber(t, p.Dir+"/child")
	awaitNumber(t, p.Dir+"/main")
	_ = p.Process.Signal(syscall.SIGTERM)
	p.code()
	if log, _ := os.ReadFile(p.Dir + "/terms"); string(log) != "main\n" {
		t.Errorf("signalled processes = %q, want only main", log)
	}
}

// A waiter learns that the run in front of it has finished, and how to repeat the job.
func TestWaiterIsToldThatTheRunHasFinished(t *testing.T) {
	t.Parallel()
	r := testredis.StartAny(t)
	a := startAgent(t, "a", func(c *agent.Config) { c.Redis.URL = "redis://" + r.Addr() })
	if code := peerLock(t, r, "--at-least", "1h", "nightly", "--", "false").run(); code != 1 {
		t.Fatalf("the first run exited with %d, want 1", code)
	}
	for _, route := range []string{"--redis=redis://" + r.Addr(), "--addr=" + a.HTTPAddr()} {
		s := openTerminal(t, peerLock(t, r, route, "nightly", "--", "true").Cmd)
		s.expect("(false), which has finished; ")
		p := peerLock(t, r, route, "--wait", "0", "nightly", "--", "true")
		if code := p.run(); code != 75 || !strings.Contains(p.errOut.String(), "has finished; to allow another run now, use `peer unlock --force nightly`") {
			t.Errorf("%s: exit status %d with %q, want 75 and the way to repeat the job", route, code, &p.errOut)
		}
	}
}
