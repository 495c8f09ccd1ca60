package commandtest

import (
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// When it runs as PID 1 in a container, each command reaps orphans, exits on SIGTERM, and reports
// its usual exit status.
func TestPID1ReapsOrphansAndExitsOnTERM(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	if err := exec.Command("unshare", "--pid", "--fork", "--mount-proc", "true").Run(); err != nil {
		testenv.Unavailable(t, "namespaces", err.Error())
	}
	r := testredis.StartAny(t)
	a := startAgent(t, "a", func(c *agent.Config) { c.Redis.URL = "redis://" + r.Addr() })
	const work = `trap 'exit 7' TERM; echo runs >&2; while :; do sleep 0.05; done`
	for name, tt := range map[string]struct {
		args  []string
		ready string
		code  int
	}{
		"agent": {[]string{"agent", "--name=one", "--bind=127.0.0.1:0", "--http=127.0.0.1:0", "--socket=none"}, "agent is up", 0},
		"lock":  {[]string{"lock", "job", "--", "sh", "-c", work}, "runs", 7},
		"elect": {[]string{"elect", "--restart", "leader", "--", "sh", "-c", work}, "runs\n", 7},
		"watch": {[]string{"watch", "--addr=unix://" + a.Socket(), "--members", "--", "sh", "-c", work}, "runs", 128 + int(syscall.SIGTERM)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := peerLock(t, r)
			p.Cmd.Path, _ = exec.LookPath("unshare")
			p.Args = append([]string{"unshare", "--pid", "--fork", "--kill-child", "--mount-proc", "peer"}, tt.args...)
			p.Env = append(p.Env, "PEER_HTTP_ADDR=")
			p.start()
			testenv.Eventually(t, "peer is ready", func() bool { return strings.Contains(p.errOut.String(), tt.ready) })
			one := childrenOf(p.Process.Pid)[0]
			own := len(childrenOf(one))

			// Leave orphans in the namespace, as a `docker exec` shell might. They need a session of their own: in the
			// tests' process group, their exit makes the kernel resume the servers that other tests have frozen.
			shell := exec.Command("nsenter", "--pid", "--target", fmt.Sprint(one), "sh", "-c", "sleep 0.1 & sleep 0.1 &")
			shell.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
			if out, err := shell.CombinedOutput(); err != nil {
				t.Fatal(err, string(out))
			}
			testenv.Eventually(t, "the orphans are reaped", func() bool { return len(childrenOf(one)) == own })
			_ = syscall.Kill(one, syscall.SIGTERM)
			if code := p.code(); code != tt.code {
				t.Errorf("peer as PID 1 after SIGTERM: exit status %d, want %d: %s", code, tt.code, &p.errOut)
			}
		})
	}
}
