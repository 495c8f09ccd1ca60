package testenv

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
)

const peerCommand = "github.com/peerhq/peer/cmd/peer"

// built caches the result of building the peer binary.
var built struct {
	once sync.Once
	dir  string
	path string
	err  error
}

// Binary returns the path of the peer binary. Unless PEER_TEST_BINARY names one, the first call
// builds it from this tree. A TestMain should call [RemoveBinary] at the end.
func Binary(t testing.TB) string {
	t.Helper()
	if path := os.Getenv("PEER_TEST_BINARY"); path != "" {
		return path
	}
	built.once.Do(func() {
		built.dir, built.err = os.MkdirTemp("", "peer-binary-")
		if built.err != nil {
			return
		}
		built.path = filepath.Join(built.dir, "peer")
		if runtime.GOOS == "windows" {
			built.path += ".exe"
		}
		readSources()
		out, err := exec.Command("go", "build", "-o", built.path, peerCommand).CombinedOutput()
		if err != nil {
			built.err = fmt.Errorf("build peer: %w\n%s", err, out)
		}
	})
	if built.err != nil {
		t.Fatal(built.err)
	}
	return built.path
}

// readSources walks the source directories of cmd/peer, so that go test records them as inputs of
// the test. The test binary does not import that code, so go test would otherwise reuse a cached
// result after the code has changed.
func readSources() {
	dir, _ := exec.Command("go", "list", "-f", "{{.Dir}}", peerCommand).Output() // the build reports errors
	filepath.WalkDir(strings.TrimSpace(string(dir)), func(string, fs.DirEntry, error) error { return nil })
}

// RemoveBinary deletes the binary that Binary has built, if any.
func RemoveBinary() {
	if built.dir != "" {
		os.RemoveAll(built.dir)
	}
}
