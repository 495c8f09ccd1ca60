package unit

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/internal/base/sandbox"
)

// packaged returns the properties of the packaged unit with dropIn appended.
func packaged(t *testing.T, dropIn string) properties {
	text, err := os.ReadFile("../../packaging/systemd/peer.service")
	if err != nil {
		t.Fatal(err)
	}
	return parseProperties(string(text) + dropIn)
}

func TestPathsBlockedByTheSandboxAreReported(t *testing.T) {
	e := agent.Effective{Files: []string{"/etc/peer/peer.yaml", "/var/lib/peer/gossip.key"}}
	e.Config.DataDir = "/var/lib/peer"
	e.Config.HTTP.Socket = agent.SocketAuto
	if got := packaged(t, "").pathProblems(e); got != nil {
		t.Errorf("pathProblems for the package's own paths = %q, want none", got)
	}
	e.Files = []string{"/run/user/4242/key"}
	e.Config.DataDir = "/nosuch/peer"
	e.Config.HTTP.Socket = "/tmp/peer.sock"
	want := []string{sandbox.ProtectHomeHint("/run/user/4242/key"), sandbox.ProtectSystemHint("/nosuch/peer"), sandbox.PrivateTmpHint("/tmp")}
	if got := packaged(t, "").pathProblems(e); !slices.Equal(got, want) {
		t.Errorf("pathProblems = %q, want %q", got, want)
	}
	if got := packaged(t, "ProtectHome=read-only\nPrivateTmp=no\nReadWritePaths=-/nosuch /tmp\n").pathProblems(e); got != nil {
		t.Errorf("pathProblems with the suggested fixes = %q, want none", got)
	}
}

func TestPrivilegedMetricsPortIsReported(t *testing.T) {
	c := agent.DefaultConfig()
	c.Metrics.Addr = "0.0.0.0:81"
	if got := packaged(t, "").portProblems(c, 1024); len(got) != 1 {
		t.Errorf("portProblems = %q, want one for %s", got, c.Metrics.Addr)
	}
}

func TestPrivilegedPortNeedsTwoUnitSettings(t *testing.T) {
	const ambient, bounding = "AmbientCapabilities=cap_net_bind_service\n", "CapabilityBoundingSet=cap_net_bind_service\n"
	c := agent.DefaultConfig()
	c.DNS.Addr = "127.0.0.1:53"
	for dropIn, want := range map[string]int{"": 1, ambient: 1, bounding: 1, ambient + bounding: 0} {
		if got := packaged(t, dropIn).portProblems(c, 1024); len(got) != want {
			t.Errorf("%q: portProblems = %q, want %d problems", dropIn, got, want)
		}
	}
}

// publicTempDir returns a new directory whose parents every user may enter. TMPDIR is the last choice,
// because it may be private.
func publicTempDir(t *testing.T) string {
	t.Helper()
	parents := []string{"/tmp", "/var/tmp", "/dev/shm", os.TempDir()}
	for _, parent := range parents {
		dir, err := os.MkdirTemp(parent, "peer")
		if err == nil {
			t.Cleanup(func() { os.RemoveAll(dir) })
			return dir
		}
	}
	t.Fatalf("cannot create a directory in any of %v", parents)
	return ""
}

func TestUnreadableFilesAreReported(t *testing.T) {
	dir := publicTempDir(t)
	key := filepath.Join(dir, "key")
	if err := os.WriteFile(key, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	otherUser := account{name: "peer", uid: os.Geteuid() + 1}
	member := otherUser
	member.groups = []string{fmt.Sprint(os.Getegid())}
	for _, tt := range []struct {
		who      account
		dir, key os.FileMode
		want     string
	}{
		{otherUser, 0o755, 0o640, "chown peer " + key},
		{member, 0o750, 0o600, "chown peer " + key},
		{member, 0o750, 0o640, ""},
		{otherUser, 0o750, 0o644, "let peer enter " + dir},
	} {
		for path, mode := range map[string]os.FileMode{dir: tt.dir, key: tt.key} {
			if err := os.Chmod(path, mode); err != nil {
				t.Fatal(err)
			}
		}
		got := strings.Join(tt.who.unreadableFiles([]string{key}), "")
		if !strings.HasSuffix(got, tt.want) || (got == "") != (tt.want == "") {
			t.Errorf("%+v: unreadableFiles = %q, want the suffix %q", tt, got, tt.want)
		}
	}
}
