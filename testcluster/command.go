package testcluster

import (
	"errors"
	"os/exec"
	"strings"

	"github.com/peerhq/peer/internal/testkit/testenv"
)

// Run runs the peer command with these arguments on n's host until it ends. It returns
// its output and exit code, which is -1 if a signal killed it.
func (n *Node) Run(args ...string) (stdout, stderr string, code int) {
	n.w.Helper()
	var out, errOut strings.Builder
	cmd := n.Command(args...)
	cmd.Stdout = &out
	cmd.Stderr = &errOut
	err := cmd.Run()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		n.w.Fatalf("run peer %s: %v", strings.Join(args, " "), err)
	}
	return out.String(), errOut.String(), cmd.ProcessState.ExitCode()
}

// Command returns an unstarted peer command with these arguments that runs on n's host. It uses
// n's agent and the world's Redis. The test fails in a world without real processes.
func (n *Node) Command(args ...string) *exec.Cmd {
	n.w.Helper()
	h, ok := n.host.(*processHost)
	if !ok {
		n.w.Fatal("this world has no processes")
	}
	cmd := h.command(args...)
	cmd.Env = append(testenv.CleanEnv(), "PEER_HTTP_ADDR=unix://"+h.socket(), "PEER_CONFIG="+h.configFile())
	if n.w.Redis != nil {
		cmd.Env = append(cmd.Env, "PEER_REDIS_URL=redis://"+n.w.Redis.Addr())
	}
	return cmd
}
