package api_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// The user IDs for these tests. Most systems have a daemon user, and a group with the same ID.
const daemonUID, otherUID = 1, 54321

// asUser calls f as the user uid, so that this user owns the sockets that f opens or accepts.
func asUser(uid int, f func()) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	_ = syscall.Setfsuid(uid) // affects only this thread
	defer func() { _ = syscall.Setfsuid(0) }()
	f()
}

func needOtherUsers(t *testing.T) {
	t.Helper()
	if os.Chown(t.TempDir(), otherUID, otherUID) != nil {
		testenv.Unavailable(t, "root", "only root can play other users")
	}
}

// A fakeListener is a server at the agent's address.
type fakeListener struct {
	listen, dial    string // hosts; default: 127.0.0.1
	owner, acceptor int
	late            bool // accept only after the client has checked the listener
	control         func(fd int) error
}

// receivesToken reports whether a client created with opts sends its token to the server. It also
// returns the client's error.
func (s fakeListener) receivesToken(t *testing.T, opts ...api.Option) (bool, error) {
	t.Helper()
	if s.listen == "" {
		s.listen = "127.0.0.1"
		s.dial = "127.0.0.1"
	}
	config := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) (err error) {
		if s.control != nil {
			_ = c.Control(func(fd uintptr) { err = s.control(int(fd)) })
		}
		return err
	}}
	var l net.Listener
	var err error
	asUser(s.owner, func() { l, err = config.Listen(t.Context(), "tcp", net.JoinHostPort(s.listen, "0")) })
	if err != nil && s.listen == "::1" {
		t.Skip("no IPv6:", err)
	} else if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	accepted := make(chan struct{})
	got := make(chan bool, 1)
	serve := func() {
		var c net.Conn
		var err error
		asUser(s.acceptor, func() { c, err = l.Accept() })
		close(accepted)
		if err != nil {
			got <- false
			return
		}
		defer c.Close()
		r, err := http.ReadRequest(bufio.NewReader(c))
		got <- err == nil && r.Header.Get("Authorization") == "Bearer s3cret"
		_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}")
	}
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		if s.late {
			return &hookedConn{Conn: c, f: sync.OnceFunc(func() { go serve() })}, nil
		}
		go serve()
		<-accepted
		return c, nil
	}
	_, port, _ := net.SplitHostPort(l.Addr().String())
	c, err := api.NewClient(net.JoinHostPort(s.dial, port), append(opts, api.WithDialer(dial), api.WithTimeout(0))...)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_, err = c.Tags(t.Context())
	return <-got, err
}

// hookedConn calls f before it writes or closes.
type hookedConn struct {
	net.Conn
	f func()
}

func (c *hookedConn) Write(b []byte) (int, error) { c.f(); return c.Conn.Write(b) }
func (c *hookedConn) Close() error                { c.f(); return c.Conn.Close() }

// keepProcessOfUser keeps a process running as uid. Inside a container, the client assumes that a
// user with no visible process belongs to another container.
func keepProcessOfUser(t *testing.T, uid int) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sleep", "600")
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(uid), Gid: uint32(uid)}}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })
}

func TestTokenGoesOnlyToTheAgent(t *testing.T) {
	needOtherUsers(t)
	keepProcessOfUser(t, otherUID)
	keepProcessOfUser(t, daemonUID)
	file := func(uid, gid int, mode os.FileMode) []api.Option {
		path := filepath.Join(t.TempDir(), "token")
		if err := errors.Join(os.WriteFile(path, []byte("s3cret"), 0o600), os.Chown(path, uid, gid), os.Chmod(path, mode)); err != nil {
			t.Fatal(err)
		}
		opts, err := api.Credentials{TokenFile: path}.Options()
		if err != nil {
			t.Fatal(err)
		}
		return opts
	}
	by := func(uid int) fakeListener { return fakeListener{owner: uid, acceptor: uid} }
	at := func(listen, dial string) fakeListener {
		return fakeListener{listen: listen, dial: dial, owner: otherUID, acceptor: otherUID}
	}
	late := func(uid int, control func(int) error) fakeListener {
		return fakeListener{owner: uid, acceptor: uid, late: true, control: control}
	}
	deferAccept := func(fd int) error { return syscall.SetsockoptInt(fd, syscall.IPPROTO_TCP, syscall.TCP_DEFER_ACCEPT, 1) }
	token := []api.Option{api.WithToken("s3cret")}
	for _, c := range []struct {
		name   string
		server fakeListener
		opts   []api.Option
		named  string // the user that the environment names
		want   bool
	}{
		{"root, as for docker-proxy", by(0), token, "", true},
		{"root, before it accepts", late(0, nil), token, "", true},
		{"root, which accepts once there is data", late(0, deferAccept), token, "", true},
		{"a proxy of root with workers of another user", fakeListener{acceptor: otherUID}, token, "", true},
		{"the user of the image", by(65532), token, "", true},
		{"the file's owner", by(otherUID), file(otherUID, 0, 0o600), "", true},
		{"the file's owner, for a spare token", by(otherUID), append(file(otherUID, 0, 0o600), api.WithSpareToken("s3cret")), "", true},
		{"the file's group", by(daemonUID), file(0, daemonUID, 0o640), "", true},
		{"a user named by id", by(otherUID), token, strconv.Itoa(otherUID), true},
		{"a user named by name", by(daemonUID), token, nameOf(t, daemonUID), true},

		{"another user", by(otherUID), token, "", false},
		{"another user than the named one", by(otherUID), token, "1", false},
		{"another user, for a spare token", by(otherUID), []api.Option{api.WithSpareToken("s3cret")}, "", false},
		{"the file's group, which may not read it", by(daemonUID), file(0, daemonUID, 0o600), "", false},
		{"not the file's group", by(daemonUID), file(0, otherUID, 0o644), "", false},
		{"the owner of another token's file", by(otherUID), append(file(otherUID, 0, 0o600), token...), "", false},
		{"before it accepts", late(otherUID, nil), token, "", false},
		{"accepts once there is data", late(otherUID, deferAccept), token, "", false},
		{"bound to the device", late(otherUID, func(fd int) error { return syscall.BindToDevice(fd, "lo") }), token, "", false},
		{"dialled as localhost", at("127.0.0.1", "localhost"), token, "", false},
		{"dialled as 0.0.0.0", at("127.0.0.1", "0.0.0.0"), token, "", false},
		{"on IPv6", at("::1", "::1"), token, "", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Setenv(api.EnvAgentUser, c.named)
			got, err := c.server.receivesToken(t, c.opts...)
			if got != c.want || (err == nil) != c.want {
				t.Fatalf("token sent to the server = %v, want %v; request error = %v, want an error only if the token is withheld", got, c.want, err)
			}
			if fix := api.EnvAgentUser + "=" + nameOf(t, c.server.owner); err != nil && !(errors.As(err, new(*api.UnreachableError)) && strings.Contains(err.Error(), fix)) {
				t.Errorf("error = %v, want an *UnreachableError containing %s", err, fix)
			}
		})
	}
	if _, err := by(otherUID).receivesToken(t); err != nil {
		t.Errorf("a request without a token failed: %v", err)
	}
}

func nameOf(t *testing.T, uid int) string {
	t.Helper()
	if u, err := user.LookupId(strconv.Itoa(uid)); err == nil {
		return u.Username
	}
	return strconv.Itoa(uid)
}

// Another user accepts the connection, and then the agent takes over the port. The client must not
// send the token on that connection.
func TestTokenIsNotSentAfterPortChangesOwner(t *testing.T) {
	needOtherUsers(t)
	keepProcessOfUser(t, otherUID)
	var first net.Listener
	var err error
	asUser(otherUID, func() { first, err = net.Listen("tcp", "127.0.0.1:0") })
	if err != nil {
		t.Fatal(err)
	}
	defer first.Close()
	c, err := api.NewClient(first.Addr().String(), api.WithToken("s3cret"), api.WithDialer(func(_ context.Context, network, addr string) (net.Conn, error) {
		c, err := net.Dial(network, addr)
		if err != nil {
			return nil, err
		}
		var kept net.Conn
		asUser(otherUID, func() { kept, err = first.Accept() })
		if err != nil {
			return nil, err
		}
		t.Cleanup(func() { kept.Close() })
		first.Close()
		agent, err := net.Listen(network, addr)
		if err != nil {
			return nil, err
		}
		t.Cleanup(func() { agent.Close() })
		return c, nil
	}))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Tags(t.Context()); err == nil || !strings.Contains(err.Error(), "the token was not sent") {
		t.Errorf("Tags = %v, want an error that the token was not sent", err)
	}
}

// Inside a container, the client sends its token to a sidecar, but not to a different user in the
// same container.
func TestTokenInAContainerIsSentToSidecarButNotToOtherUsers(t *testing.T) {
	if os.Getpid() != 1 {
		needOtherUsers(t)
		container := []string{"--pid", "--fork", "--mount-proc"}
		if out, err := exec.Command("unshare", append(container, "true")...).CombinedOutput(); err != nil {
			testenv.Unavailable(t, "root", fmt.Sprintf("unshare: %v: %s", err, out))
		}
		if out, err := exec.Command("unshare", append(container, os.Args[0], "-test.run=^"+t.Name()+"$")...).CombinedOutput(); err != nil {
			t.Fatalf("the test failed inside the container: %v: %s", err, out)
		}
		return
	}
	server := fakeListener{owner: otherUID, acceptor: otherUID}
	if got, err := server.receivesToken(t, api.WithToken("s3cret")); !got {
		t.Errorf("a sidecar did not get the token: %v", err)
	}
	keepProcessOfUser(t, otherUID)
	if got, _ := server.receivesToken(t, api.WithToken("s3cret")); got {
		t.Error("another user of the container got the token")
	}
}
