//go:build unix

package api

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
)

func TestSocketDirsWithoutASession(t *testing.T) {
	t.Setenv("XDG_RUNTIME_DIR", "")
	t.Setenv("HOME", "")
	for _, format := range []string{"/tmp/peer-uid%d", "/run/user/%d/peer"} {
		if want := fmt.Sprintf(format, os.Geteuid()); !slices.Contains(SocketDirs(), want) {
			t.Errorf("got %v, want %s among them", SocketDirs(), want)
		}
	}
}

func TestNoSocketInAnotherUsersDirectory(t *testing.T) {
	for _, tt := range []struct {
		name    string
		change  func(dir string) error
		trusted bool
	}{
		{"own", func(string) error { return nil }, true},
		{"open to all", func(dir string) error { return os.Chmod(dir, 0o777) }, false},
		{"open to a group", func(dir string) error { return os.Chmod(dir, 0o775) }, false},
		{"link", func(dir string) error { _ = os.Remove(dir); return os.Symlink(t.TempDir(), dir) }, false},
		{"another owner", func(dir string) error { return os.Chown(dir, os.Geteuid()+1, -1) }, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			parent := t.TempDir()
			t.Setenv("XDG_RUNTIME_DIR", parent)
			for _, name := range []string{"peer", fmt.Sprintf(userDirName, os.Geteuid())} {
				dir := filepath.Join(parent, name)
				if err := os.Mkdir(dir, 0o755); err != nil {
					t.Fatal(err)
				}
				if err := tt.change(dir); err != nil {
					t.Skip(err) // only root may give a directory away
				}
				dialled := false
				_, _ = dialSocket(t.Context(), func(context.Context, string, string) (net.Conn, error) {
					dialled = true
					return nil, io.EOF
				}, filepath.Join(dir, "peer.sock"))
				if dialled != tt.trusted {
					t.Errorf("%s: dialled %v, want %v", name, dialled, tt.trusted)
				}
			}
			if listed := slices.Contains(SocketDirs(), filepath.Join(parent, "peer")); listed != tt.trusted {
				t.Errorf("listed %v, want %v", listed, tt.trusted)
			}
		})
	}
}

// The agent's socket is in a directory that this process cannot know.
func TestLocalClientFollowsTheSocketHeader(t *testing.T) {
	const socket = "/elsewhere/peer.sock"
	tcp := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set(SocketHeader, socket)
		w.WriteHeader(http.StatusForbidden)
	}))
	defer tcp.Close()
	unix := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, "%q", r.Host)
	}))
	defer unix.Close()
	c, err := NewClient("", WithDialer(func(_ context.Context, _, addr string) (net.Conn, error) {
		if s := map[string]*httptest.Server{DefaultAddr: tcp, socket: unix}[addr]; s != nil {
			return net.Dial("tcp", s.Listener.Addr().String())
		}
		return nil, syscall.ENOENT
	}))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if got, err := c.Raw(t.Context(), http.MethodPut, "/v1/drain", nil, nil); err != nil || string(got) != `"`+DefaultAddr+`"` {
		t.Errorf("got %s, %v, want the socket's answer to a request for %s", got, err, DefaultAddr)
	}
}
