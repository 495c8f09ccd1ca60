package locate

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/peerhq/peer/internal/base/hint"
)

// ShellCommand returns the shortest command with which the user can run the executable exe in a shell.
func ShellCommand(exe string) string {
	if strings.Contains(exe, "go-build") { // `go run` builds into its cache
		return "go run ./cmd/peer"
	}
	if found, err := exec.LookPath("peer"); err == nil && sameFile(found, exe) {
		return "peer"
	}
	if wd, err := os.Getwd(); err == nil {
		if rel, err := filepath.Rel(wd, exe); err == nil && !strings.HasPrefix(filepath.ToSlash(rel), "../..") {
			if !strings.HasPrefix(rel, ".") {
				rel = "." + string(filepath.Separator) + rel
			}
			return hint.Line("%s", rel)
		}
	}
	return hint.Line("%s", exe)
}

func sameFile(a, b string) bool {
	x, err1 := os.Stat(a)
	y, err2 := os.Stat(b)
	return err1 == nil && err2 == nil && os.SameFile(x, y)
}
