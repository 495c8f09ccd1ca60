package commandtest

import (
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// The agent's user owns data_dir, and cannot read the private directory in which Ansible keeps its copy.
func TestStrictValidationIgnoresOnlyThePermissionsOfACopy(t *testing.T) {
	slow.Test(t)
	nobody, err := user.Lookup("nobody")
	if err != nil || os.Geteuid() != 0 {
		testenv.Unavailable(t, "root", "it needs root and the user nobody")
	}
	dataDir, private := t.TempDir(), t.TempDir()
	uid, _ := strconv.Atoi(nobody.Uid)
	if err := os.Chown(dataDir, uid, -1); err != nil {
		t.Fatal(err)
	}
	write := func(name, content string) string {
		path := filepath.Join(private, name)
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	for settings, want := range map[string]int{
		"":           0,
		"name: None": 78,
		"redis: {url: redis://h, password_file: " + write("redis.key", "secret") + "}": 78,
	} {
		cmd := exec.Command("peer", "config", "validate", "--strict", "--config", write("source", fmt.Sprintf("data_dir: %s\n%s\n", dataDir, settings)))
		out, _ := cmd.CombinedOutput()
		if got := cmd.ProcessState.ExitCode(); got != want || !strings.Contains(string(out), "user nobody cannot read") {
			t.Errorf("with %q: exit status = %d, want %d and a warning about the permissions:\n%s", settings, got, want, out)
		}
	}
}
