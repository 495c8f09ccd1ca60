package agent_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// Root calls from a PID namespace of its own, as in a container that has mounted the socket.
func TestRootInAContainerNeedsTheGroupOrTheTokenToOperate(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		testenv.Unavailable(t, "root", "a PID namespace cannot be created")
	}
	curl, err := exec.LookPath("curl")
	if err != nil {
		testenv.Unavailable(t, "curl", err.Error())
	}
	const token = "a token of at least sixteen bytes"
	tokenFile := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(tokenFile, []byte(token), 0o600); err != nil {
		t.Fatal(err)
	}
	a := start(t, func(c *agent.Config) {
		c.Access.OperatorGroup = "61001"
		c.HTTP.TokenFile = tokenFile
	})
	readSettings := []string{"http://peer/v1/config"}
	for _, tt := range []struct {
		name       string
		cloneFlags uintptr
		groups     []uint32
		args       []string
		want       string
	}{
		{"the host's root", 0, nil, readSettings, "status 200"},
		{"a container's root", syscall.CLONE_NEWPID, nil, readSettings, "root in a container may not do this"},
		{"with the group", syscall.CLONE_NEWPID, []uint32{61001}, readSettings, "status 200"},
		{"with the token", syscall.CLONE_NEWPID, nil, append([]string{"--oauth2-bearer", token}, readSettings...), "status 200"},
		{"a registration", syscall.CLONE_NEWPID, nil, []string{"-X", "PUT", "-d", `{"port":80}`, "http://peer/v1/services/web"}, "status 200"},
	} {
		cmd := exec.Command(curl, append([]string{"-s", "-w", "status %{http_code}", "--unix-socket", a.Socket()}, tt.args...)...)
		cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: tt.cloneFlags, Credential: &syscall.Credential{Groups: tt.groups}}
		out, err := cmd.Output()
		if os.IsPermission(err) {
			testenv.Unavailable(t, "namespaces", err.Error())
		}
		if err != nil || !strings.Contains(string(out), tt.want) {
			t.Errorf("%s: the response = %s, %v; want %q", tt.name, out, err, tt.want)
		}
	}
}
