//go:build unix

package api_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

func TestSocketDirsWithoutHomeOrRuntimeDir(t *testing.T) {
	t.Setenv("XDG_RUNTIME_DIR", "")
	t.Setenv("HOME", "")
	for _, format := range []string{"/tmp/peer-uid%d", "/run/user/%d/peer"} {
		if want := fmt.Sprintf(format, os.Geteuid()); !slices.Contains(api.SocketDirs(), want) {
			t.Errorf("SocketDirs() = %v, want it to include %s", api.SocketDirs(), want)
		}
	}
}

func TestSocketInAnotherUsersDirectoryIsIgnored(t *testing.T) {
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
			parent := testenv.ShortDir(t)
			t.Setenv("XDG_RUNTIME_DIR", parent)
			for _, name := range []string{"peer", fmt.Sprintf("peer-uid%d", os.Geteuid())} {
				dir := filepath.Join(parent, name)
				if err := os.Mkdir(dir, 0o755); err != nil {
					t.Fatal(err)
				}
				if err := tt.change(dir); err != nil {
					t.Skip(err) // only root can change a directory's owner
				}
				dialled := false
				c, _ := api.NewClient("unix://"+filepath.Join(dir, "s"), api.WithDialer(func(context.Context, string, string) (net.Conn, error) {
					dialled = true
					return nil, io.EOF
				}))
				_, _ = c.Live(t.Context())
				if dialled != tt.trusted {
					t.Errorf("%s: client dialled the socket = %v, want %v", name, dialled, tt.trusted)
				}
			}
			if listed := slices.Contains(api.SocketDirs(), filepath.Join(parent, "peer")); listed != tt.trusted {
				t.Errorf("SocketDirs() includes the socket's directory = %v, want %v", listed, tt.trusted)
			}
		})
	}
}

// The client finds a socket in a nonstandard directory through the agent's response header.
func TestLocalClientFollowsTheSocketHeader(t *testing.T) {
	const socket = "/elsewhere/peer.sock"
	tcp := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set(api.SocketHeader, socket)
		w.WriteHeader(http.StatusForbidden)
	}))
	defer tcp.Close()
	unix := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, "%q", r.Host)
	}))
	defer unix.Close()
	c, err := api.NewClient("", api.WithDialer(func(_ context.Context, _, addr string) (net.Conn, error) {
		if s := map[string]*httptest.Server{api.DefaultAddr: tcp, socket: unix}[addr]; s != nil {
			return net.Dial("tcp", s.Listener.Addr().String())
		}
		return nil, syscall.ENOENT
	}))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if got, err := c.Raw(t.Context(), http.MethodPut, "/v1/drain", nil, nil); err != nil || string(got) != `"`+api.DefaultAddr+`"` {
		t.Errorf("PUT /v1/drain = %s, %v; want the socket's server to echo the host %s", got, err, api.DefaultAddr)
	}
}

// The agent stops, and another program may have its port.
func TestClientThatHasUsedASocketNeverDialsThePort(t *testing.T) {
	t.Setenv("XDG_RUNTIME_DIR", testenv.ShortDir(t))
	ownSocket := filepath.Join(os.Getenv("XDG_RUNTIME_DIR"), "peer", "peer.sock")
	if err := os.Mkdir(filepath.Dir(ownSocket), 0o700); err != nil {
		t.Fatal(err)
	}
	for _, socket := range []string{ownSocket, "/elsewhere/peer.sock"} {
		agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Connection", "close") }))
		port := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Connection", "close")
			w.Header().Set(api.SocketHeader, socket)
			w.WriteHeader(http.StatusForbidden)
		}))
		defer port.Close()
		c, _ := api.NewClient("", api.WithDialer(func(_ context.Context, _, addr string) (net.Conn, error) {
			if s := map[string]*httptest.Server{api.DefaultAddr: port, socket: agent}[addr]; s != nil {
				return net.Dial("tcp", s.Listener.Addr().String())
			}
			return nil, syscall.EACCES
		}))
		if _, err := c.Raw(t.Context(), http.MethodPost, "/v1/locks/demo", nil, nil); err != nil {
			t.Fatal(err)
		}
		agent.Close()
		_, err := c.Raw(t.Context(), http.MethodPost, "/v1/locks/demo", nil, nil)
		if !errors.Is(err, syscall.ECONNREFUSED) || !strings.Contains(err.Error(), socket) {
			t.Errorf("after the agent has stopped, a request = %v, want a refused connection to %s", err, socket)
		}
	}
}
