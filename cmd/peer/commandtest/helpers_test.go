package commandtest

import (
	"flag"
	"os"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/cli"
	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
)

var update = flag.Bool("update", false, "write golden files anew")

// runInProcess runs a peer command in the test's process.
func runInProcess(t testing.TB, env []string, args ...string) (code int, stdout, stderr string) {
	var out, errOut strings.Builder
	env = append([]string{"PEER_CONFIG=" + os.DevNull}, env...)
	code = cli.Run(t.Context(), cmdline.Process{Stdin: strings.NewReader(""), Stdout: &out, Stderr: &errOut, Environ: env}, args)
	return code, out.String(), errOut.String()
}

func agentClient(t testing.TB, a *agent.Agent) *api.Client {
	t.Helper()
	c, err := api.NewClient(a.HTTPAddr())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}
