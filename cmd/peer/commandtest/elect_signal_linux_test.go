package commandtest

import (
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/app/jobs"
	"github.com/peerhq/peer/internal/app/jobs/recorder"
	"github.com/peerhq/peer/internal/ledger"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// stubbornFamily is a main process and a child in another session, which both log their signals to
// $0 and never exit. The kernel keeps $0.lock locked until the last of their processes has ended.
const stubbornFamily = `exec 9>"$0.lock" 2>/dev/null; flock 9
	loop='trap "echo $1 TERM >>$0" TERM; trap "echo $1 USR1 >>$0" USR1; echo ready >>$0; while :; do sleep 0.02; done'
	setsid sh -c "$loop" "$0" child & exec sh -c "$loop" "$0" main`

// Each fault strikes while only the main process has been asked to stop. The standby has its own
// connection to Redis, and must find every process of the old leader gone.
func TestNoProcessOutlivesTheLockDuringAStopWithStopSignal(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	for name, c := range map[string]struct {
		fault   func(leader *process, toRedis *tcpProxy)
		terms   int
		code    int
		message string
	}{
		"Redis is cut off": {func(_ *process, w *tcpProxy) { w.cut() }, 0, exit.LockLost, "it had not exited after USR1 by the time the lock ended"},
		"peer is killed":   {func(p *process, _ *tcpProxy) { _ = p.Process.Kill() }, 2, 128 + 9, "did not end in time after TERM"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := testredis.StartAny(t)
			toRedis := newTCPProxy(t, r.Addr())
			log := newLineLog(t)
			leader := peerElect(t, nil, "--redis=redis://"+toRedis.addr, "--ttl=6s", "--stop-timeout=1h", "--stop-signal=usr1",
				"chief", "--", "sh", "-c", stubbornFamily, log.path).realTimeouts().start()
			testenv.Eventually(t, "both processes run", fileEquals(t, log.path, "ready\nready\n"))
			standby := peerElect(t, r, "chief", "--", "flock", "-n", log.path+".lock", "true").start()
			_ = leader.Process.Signal(syscall.SIGTERM)
			testenv.Eventually(t, "the main process gets USR1", fileEquals(t, log.path, "ready\nready\nmain USR1\n"))

			c.fault(leader, toRedis)
			if standby.code() != 0 {
				t.Errorf("the standby: exit status %d, want 0, which means that the old processes are gone: %s", standby.code(), &standby.errOut)
			}
			if leader.code() != c.code || !leader.stderrContains(c.message)() {
				t.Errorf("the leader: exit status %d, want %d and %q: %s", leader.code(), c.code, c.message, &leader.errOut)
			}
			if signals, _ := os.ReadFile(log.path); strings.Count(string(signals), "TERM") != c.terms {
				t.Errorf("the log is %q, want %d processes to get TERM", signals, c.terms)
			}
		})
	}
}

// peer starts with SIGINT and SIGHUP ignored, as after `nohup peer elect … &` in a script.
func TestDeathByTheStopSignalLooksLikeOneBySIGTERM(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	for _, signal := range []string{"", "TERM", "INT", "SIGQUIT", "hup", "USR2"} {
		t.Run(signal, func(t *testing.T) {
			t.Parallel()
			r := testredis.StartAny(t)
			log := newLineLog(t)
			p := peerElect(t, r, "--stop-timeout=1h")
			if signal != "" {
				p.Args = append(p.Args, "--stop-signal", signal)
			}
			p.Args = append(p.Args, "chief", "--", "sh", "-c", `ulimit -c 0; echo ready >"$0"; exec sleep 60`, log.path)
			p.Args = append([]string{"sh", "-c", `trap '' INT HUP; exec "$@"`, "sh"}, p.Args...)
			p.Path = "/bin/sh"
			p.start()
			testenv.Eventually(t, "COMMAND runs", fileEquals(t, log.path, "ready\n"))
			_ = p.Process.Signal(syscall.SIGTERM)
			p.code()
			if got := p.ProcessState.String(); got != "signal: terminated" {
				t.Errorf("peer elect ended with %q, want a death by SIGTERM: %s", got, &p.errOut)
			}
			runs, _, err := jobs.Ledger(lockClient(t, r)).History(t.Context(), ledger.HistoryQuery{Name: "chief"})
			if err != nil || len(runs) != 1 {
				t.Fatalf("the history = %+v, %v, want one run", runs, err)
			}
			run := runs[0]
			if run.ExitCode != 143 || run.StopCause != ledger.StopSignal || recorder.Interrupted(run) {
				t.Errorf("the run = %+v, want exit status 143 after a request to stop that is not Ctrl-C", run)
			}
		})
	}
}
