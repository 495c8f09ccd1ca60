package commandtest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// startContainedAgent starts an agent without a configured name, in PID and UTS namespaces of its own. It returns a
// function that runs a shell command beside the agent, and the environment with which others reach it.
func startContainedAgent(t *testing.T) (inside func(command string) string, env []string) {
	if os.Geteuid() != 0 {
		testenv.Unavailable(t, "root", "namespaces cannot be created")
	}
	nsenter := requireTool(t, "nsenter")
	socket := filepath.Join(testenv.ShortDir(t), "s")
	env = []string{"PEER_HTTP_ADDR=unix://" + socket}
	cmd := exec.CommandContext(t.Context(), "peer", "agent", "--config", putFile(t, t.TempDir(), "peer.yaml", "data_dir: none\n"),
		"--bind", "127.0.0.1:0", "--gossip-insecure", "--http", "none", "--socket", socket)
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID | syscall.CLONE_NEWUTS}
	if err := cmd.Start(); err != nil {
		testenv.Unavailable(t, "namespaces", err.Error())
	}
	t.Cleanup(func() { _ = cmd.Wait() })
	testenv.Eventually(t, "the agent is ready", func() bool { code, _, _ := runInProcess(t, env, "health", "--ready"); return code == exit.OK })
	return func(command string) string {
		shell := exec.Command(nsenter, "--target", fmt.Sprint(cmd.Process.Pid), "--pid", "--uts", "sh", "-c", command+`; echo "status $?"`)
		shell.Env = append(os.Environ(), env...)
		out, _ := shell.CombinedOutput()
		return string(out)
	}, env
}

func TestRootIsAnOperatorOnlyInTheAgentsOwnContainer(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	inside, env := startContainedAgent(t)
	if code, _, stderr := runInProcess(t, env, "drain"); code != exit.Refused || !strings.Contains(stderr, "docker exec") {
		t.Errorf("peer drain from outside: exit status %d and %q, want a refusal that names the way in", code, stderr)
	}
	if out := inside("peer drain"); !strings.Contains(out, "status 0") {
		t.Errorf("peer drain beside the agent: %s, want status 0", out)
	}
}

func TestReloadMentionsANewHostnameAndSucceeds(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	inside, _ := startContainedAgent(t)
	name, _ := os.Hostname()
	out := inside("echo renamed >/proc/sys/kernel/hostname && peer reload")
	if !strings.Contains(out, "the hostname is now renamed, but the agent keeps the name "+name) || !strings.Contains(out, "status 0") {
		t.Errorf("peer reload: %s, want a note about the name and status 0", out)
	}
}
