//go:build unix

package devcluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/peerhq/peer/testcluster/testenv"
)

func TestSocketSkipsUnusableDirectories(t *testing.T) {
	tooLong := filepath.Join(t.TempDir(), strings.Repeat("x", 110))
	if err := os.Mkdir(tooLong, 0o700); err != nil {
		t.Fatal(err)
	}
	if path, _ := socketUnder("/no/such/directory", tooLong); path != "" {
		t.Errorf("socketUnder(unusable directories) = %q, want no socket", path)
	}
	usable := testenv.ShortDir(t)
	path, remove := socketUnder(tooLong, usable)
	if !strings.HasPrefix(path, usable) {
		t.Errorf("socketUnder = %q, want a path in %s", path, usable)
	}
	remove()
	for _, dir := range []string{tooLong, usable} {
		if left, _ := os.ReadDir(dir); len(left) != 0 {
			t.Errorf("%s contains %v, want nothing", dir, left)
		}
	}
}
