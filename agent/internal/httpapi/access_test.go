//go:build linux

package httpapi_test

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/access"
	"github.com/peerhq/peer/agent/internal/httpapi"
	"github.com/peerhq/peer/agent/internal/httpserver"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// An osUser is an operating-system user with its groups.
type osUser struct {
	uid    int
	groups []int
}

// dial connects to the Unix socket at path as this user. On Linux, credentials are per thread, and
// the server sees the credentials of the thread that dialled.
func (u osUser) dial(path string) (net.Conn, error) {
	type outcome struct {
		conn net.Conn
		err  error
	}
	done := make(chan outcome)
	go func() {
		runtime.LockOSThread() // never unlocked: the thread ends with the goroutine
		if os.Geteuid() == 0 {
			unix.Setgroups(u.groups) // unlike syscall.Setgroups, this affects only the calling thread
			if u.uid != 0 {
				unix.RawSyscall(unix.SYS_SETRESGID, uintptr(u.uid), uintptr(u.uid), uintptr(u.uid))
				unix.RawSyscall(unix.SYS_SETRESUID, uintptr(u.uid), uintptr(u.uid), uintptr(u.uid))
			}
		}
		c, err := net.Dial("unix", path)
		done <- outcome{c, err}
	}()
	o := <-done
	return o.conn, o.err
}

// Every route in the route table enforces its access level for each kind of caller, over TCP and
// the socket.
func TestEveryRouteEnforcesItsAccessLevel(t *testing.T) {
	if os.Geteuid() != 0 {
		testenv.Unavailable(t, "root", "other users cannot be played")
	}
	const operators, users = 4242, 4343
	group := func(id int) *int { return &id }
	tests := []struct {
		name   string
		token  string // the token that the agent requires
		access access.Policy
		by     *osUser // nil: over TCP
		shows  string  // the token that the client sends
		may    string  // the highest level allowed
		code   int     // status code of a rejected request
	}{
		{"tcp", "", access.Policy{}, nil, "", "use", 403},
		{"tcp with a token that nobody asked for", "", access.Policy{}, nil, "x", "use", 403},
		{"tcp, use narrowed", "", access.Policy{UserGroup: group(users)}, nil, "", "read", 403},
		{"tcp without the token", "s3cret", access.Policy{}, nil, "", "probe", 401},
		{"tcp with another token", "s3cret", access.Policy{}, nil, "x", "probe", 401},
		{"tcp with the token", "s3cret", access.Policy{UserGroup: group(users)}, nil, "s3cret", "operate", 0},
		{"tcp, open", "", access.Policy{Open: true}, nil, "", "operate", 0},
		{"root", "s3cret", access.Policy{}, &osUser{uid: 0}, "", "operate", 0},
		{"nobody", "s3cret", access.Policy{OperatorGroup: group(operators)}, &osUser{uid: 65534}, "", "use", 403},
		{"nobody with the token", "s3cret", access.Policy{}, &osUser{uid: 65534}, "s3cret", "operate", 0},
		{"nobody, use narrowed", "", access.Policy{UserGroup: group(users)}, &osUser{uid: 65534}, "", "read", 403},
		{"a member of the user group", "", access.Policy{UserGroup: group(users)}, &osUser{65534, []int{users}}, "", "use", 403},
		{"an operator by group", "", access.Policy{OperatorGroup: group(operators), UserGroup: group(users)}, &osUser{65534, []int{1, operators}}, "", "operate", 0},
		{"an operator by primary group", "", access.Policy{OperatorGroup: group(operators)}, &osUser{uid: operators}, "", "operate", 0},
	}
	levels := []string{"probe", "read", "use", "operate"}
	variable := regexp.MustCompile(`\{[^}]*\}`)
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			tcp, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			dir, err := os.MkdirTemp("", "door")
			if err != nil {
				t.Fatal(err)
			}
			defer os.RemoveAll(dir)
			path := filepath.Join(dir, "s")
			socket, err := net.Listen("unix", path)
			if err != nil {
				t.Fatal(err)
			}
			os.Chmod(dir, 0o755)
			os.Chmod(path, 0o666)
			s, err := httpapi.Start(httpserver.Config{TCP: tcp, Socket: socket, SocketPath: path, Policy: httpserver.Policy{Token: []byte(tt.token), Access: tt.access}}, toAgent(newFakeAgent()))
			if err != nil {
				t.Fatal(err)
			}
			defer s.Close(context.Background())
			client := &http.Client{Transport: &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
				if tt.by != nil {
					return tt.by.dial(path)
				}
				return net.Dial("tcp", tcp.Addr().String())
			}}}
			defer client.CloseIdleConnections()
			for pattern, level := range httpapi.RouteLevels() {
				method, target, _ := strings.Cut(pattern, " ")
				// Every route rejects this parameter, so the request has no side effects. Only the page knows its name.
				req, _ := http.NewRequest(method, "http://localhost"+variable.ReplaceAllString(target, "x")+"?span=nonsense", nil)
				req.Header.Set("Content-Type", "application/json")
				if tt.shows != "" {
					req.Header.Set("Authorization", "Bearer "+tt.shows)
				}
				if target == "/{$}" {
					req.URL.Path = "/"
				}
				resp, err := client.Do(req)
				if err != nil {
					t.Fatal(err)
				}
				var refusal api.Problem
				json.NewDecoder(resp.Body).Decode(&refusal)
				resp.Body.Close()
				want := http.StatusBadRequest
				if slices.Index(levels, level) > slices.Index(levels, tt.may) {
					want = tt.code
					lacksSocketHint := tt.by == nil && !strings.Contains(refusal.Fix, path)
					if !strings.Contains(refusal.Fix, "--token-file") || lacksSocketHint {
						t.Errorf("%s: fix = %q, want it to name --token-file and, over TCP, the socket", pattern, refusal.Fix)
					}
				}
				if resp.StatusCode != want {
					t.Errorf("%s (access level %s): status %d, want %d", pattern, level, resp.StatusCode, want)
				}
			}
		})
	}
}

// force=true requires an operator, even though the route itself does not. The response includes the
// socket path.
func TestForcedLockReleaseRequiresAnOperator(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s, err := httpapi.Start(httpserver.Config{TCP: l, SocketPath: "/run/peer/peer.sock"}, toAgent(newFakeAgent()))
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close(context.Background())
	for target, code := range map[string]int{"/v1/locks/x?force=true": 403, "/v1/locks/x": 400} {
		req, _ := http.NewRequest(http.MethodDelete, "http://"+l.Addr().String()+target, nil)
		req.Header.Set("Content-Type", "application/json")
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != code || resp.Header.Get("X-Peer-Socket") != "/run/peer/peer.sock" {
			t.Errorf("DELETE %s: status %d, X-Peer-Socket %q; want status %d and the socket path", target, resp.StatusCode, resp.Header.Get("X-Peer-Socket"), code)
		}
	}
}

// A caller is shown by user name, or by ID if it has no name. This assumes that the user nobody
// exists.
func TestCallerStringShowsUserNameOrID(t *testing.T) {
	for uid, want := range map[int]string{0: "user root", 65534: "user nobody", 61001: "user 61001"} {
		if got := (access.Caller{HasUID: true, UID: uid}).String(); got != want {
			t.Errorf("Caller.String() = %q, want %q", got, want)
		}
	}
}
