package testenv

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
	"testing"
)

// maxTempDir leaves room for a few more path elements within the 103 bytes that macOS allows for a
// socket. The default temporary directory on macOS takes about 50 bytes.
const maxTempDir = 32

// ShortDir is t.TempDir with a path that is short enough for a unix socket.
func ShortDir(t testing.TB) string {
	t.Helper()
	parent := os.TempDir()
	if len(parent) > maxTempDir && runtime.GOOS != "windows" {
		parent = "/tmp"
	}
	dir, err := os.MkdirTemp(parent, "peer-world-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

// Socket returns a value for an agent's http.socket setting: a new path, or "none" on Windows.
func Socket(t testing.TB) string {
	t.Helper()
	if runtime.GOOS == "windows" {
		return "none"
	}
	return filepath.Join(ShortDir(t), "peer.sock")
}

// StartProcess starts cmd and returns a channel that is closed when it has ended. On Linux it
// does not outlive this process, even if a timeout ends the test without its cleanup.
func StartProcess(cmd *exec.Cmd) (chan struct{}, error) {
	started := make(chan error)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		killWithParent(cmd)
		started <- cmd.Start()
		cmd.Wait()
	}()
	return ended, <-started
}

// Inside calls open in the named network namespace, or in the test's own if the name is
// empty. A socket stays in the namespace in which it was opened.
func Inside[T any](namespace string, open func() (T, error)) (socket T, err error) {
	if namespace == "" {
		return open()
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		err = enterNamespace(namespace)
		if err == nil {
			socket, err = open()
		}
	})
	wg.Wait()
	return socket, err
}
