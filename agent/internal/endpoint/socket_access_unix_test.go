//go:build unix

package endpoint

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent/internal/access"
)

func TestDirectoryThatKeepsAGroupFromTheSocketIsNamed(t *testing.T) {
	dir, err := os.MkdirTemp("/tmp", "closed") // the test's own directory may lie below a private one
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	socket := filepath.Join(dir, "peer.sock")
	if err := os.WriteFile(socket, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Chown(dir, -1, os.Getgid()); err != nil {
		t.Fatal(err)
	}
	own, other := new(os.Getgid()), new(os.Getgid()+1)
	for name, tt := range map[string]struct {
		mode   os.FileMode
		groups access.Policy
		warns  bool
	}{
		"no access group":           {0o700, access.Policy{}, false},
		"umask 022":                 {0o755, access.Policy{UserGroup: other}, false},
		"umask 027":                 {0o750, access.Policy{UserGroup: other}, true},
		"the directory's own group": {0o750, access.Policy{UserGroup: own}, false},
		"only one of two groups":    {0o750, access.Policy{UserGroup: own, OperatorGroup: other}, true},
		"a login's directory":       {0o700, access.Policy{OperatorGroup: own}, true},
	} {
		if err := os.Chmod(dir, tt.mode); err != nil {
			t.Fatal(err)
		}
		got := ClosedSocketWarnings(tt.groups, socket)
		if named := len(got) == 1 && strings.Contains(got[0].Text, dir+","); named != tt.warns || len(got) > 0 && !named {
			t.Errorf("%s: warnings = %+v, want one that names %s: %v", name, got, dir, tt.warns)
		}
	}
}
