package commandtest

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// An application has registered shop over TCP. Only the registration that takes the name from it is
// warned of, and the warning's advice gives the name back.
func TestRegistrationThatClaimsAnOwnerlessServiceWarns(t *testing.T) {
	t.Parallel()
	socket := filepath.Join(testenv.ShortDir(t), "peer.sock")
	a := startAgent(t, "a", func(c *agent.Config) { c.HTTP.Socket = socket })
	tcp, unix := a.HTTPAddr(), "unix://"+socket
	for _, step := range []struct {
		addr, command string
		warns         bool
	}{
		{tcp, "register shop --id shop-1 --port 8080", false},
		{tcp, "register shop --id shop-2 --port 8081", false},
		{unix, "register mail --port 25", false},
		{unix, "register shop --id canary --port 8082", true},
		{unix, "register shop --id canary --port 8083", false},
		{unix, "deregister canary", false},
		{tcp, "register shop --id canary --port 8082", false},
		{tcp, "deregister shop-1", false},
	} {
		out, err := exec.Command("peer", strings.Fields("services "+step.command+" --addr "+step.addr)...).CombinedOutput()
		if warned := strings.Contains(string(out), "registered shop-1, shop-2 over TCP"); err != nil || warned != step.warns {
			t.Errorf("%s at %s: %v, and it printed %q; want success, and a warning: %v", step.command, step.addr, err, out, step.warns)
		}
	}
}
