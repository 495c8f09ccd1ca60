package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/peerhq/peer/internal/base/neterr"
	"github.com/peerhq/peer/internal/base/restart"
)

// SocketHeader is the header of every answer over TCP with the path of the agent's unix
// socket.
const SocketHeader = "X-Peer-Socket"

// linuxSocketDir is the directory of the system's agent on Linux.
const linuxSocketDir = "/run/peer"

// userDirName is the name of a user's directory in a place that all users share.
const userDirName = "peer-uid%d"

// SocketDirs returns the default directories for the unix socket of this host's agent,
// peer.sock: first the system's directory, then the user's, for an agent that may not
// write to the first. It omits directories that another user controls. There are none
// on Windows, where a socket does not report the user of its peer.
func SocketDirs() []string {
	system := "/var/run/peer"
	switch runtime.GOOS {
	case "windows":
		return nil
	case "linux":
		system = linuxSocketDir
	}
	return append([]string{system}, slices.DeleteFunc(userDirs(), func(dir string) bool {
		return errors.Is(checkSocketDir(dir), errForeignDir)
	})...)
}

func defaultSockets() (paths []string) {
	for _, dir := range SocketDirs() {
		paths = append(paths, filepath.Join(dir, "peer.sock"))
	}
	return paths
}

// userDirs returns the directories for the socket of this user's agent. The first depends on
// XDG_RUNTIME_DIR. The others are also found under su, sudo and cron, where that variable is
// not set.
func userDirs() (dirs []string) {
	add := func(parent, name string) {
		if dir := filepath.Join(parent, name); filepath.IsAbs(parent) && dir != linuxSocketDir && !slices.Contains(dirs, dir) {
			dirs = append(dirs, dir)
		}
	}
	add(os.Getenv("XDG_RUNTIME_DIR"), "peer")
	if runtime.GOOS == "darwin" {
		add(os.Getenv("TMPDIR"), "peer") // on macOS it belongs to the user
	}
	name := fmt.Sprintf(userDirName, os.Geteuid())
	add("/tmp", name)
	if runtime.GOOS == "linux" {
		add("/dev/shm", name) // writable in a container with a read-only root
	}
	host, _ := os.Hostname() // a home may be shared by many hosts
	add(os.Getenv("HOME"), ".peer-"+host)
	add(fmt.Sprintf("/run/user/%d", os.Geteuid()), "peer") // for an agent that had XDG_RUNTIME_DIR
	return dirs
}

var errForeignDir = errors.New("another user controls the socket's directory, and could pose as the agent")

// checkSocketDir checks dir if it is a user's default socket directory. It returns an error if
// dir is missing, or if another user could have put a socket into it. Other directories were
// chosen explicitly, and are not checked.
func checkSocketDir(dir string) error {
	var wantUID int
	_, err := fmt.Sscanf(filepath.Base(dir), userDirName, &wantUID)
	shared := err == nil && filepath.Base(dir) == fmt.Sprintf(userDirName, wantUID)
	if !shared {
		wantUID = os.Geteuid()
		if !slices.Contains(userDirs(), dir) {
			return nil
		}
	}
	fi, err := os.Lstat(dir)
	if err != nil {
		return err
	}
	if parent, err := os.Stat(filepath.Dir(dir)); err == nil && wantUID == 0 && !shared {
		wantUID = owner(parent) // sudo has kept the environment of its caller
	}
	writableByOthers := fi.Mode()&0o022 != 0
	foreignOwner := owner(fi) != wantUID && owner(fi) != 0
	if !fi.IsDir() || writableByOthers || foreignOwner {
		return errForeignDir
	}
	return nil
}

// dialFunc has the type of net.Dialer.DialContext.
type dialFunc func(ctx context.Context, network, addr string) (net.Conn, error)

// dialSocket connects to the unix socket at path. While the listener's backlog is full
// (EAGAIN), it retries for up to dialTimeout.
func dialSocket(ctx context.Context, dial dialFunc, path string) (net.Conn, error) {
	if err := checkSocketDir(filepath.Dir(path)); err != nil {
		return nil, &net.OpError{Op: "dial", Net: "unix", Err: err}
	}
	for end := time.Now().Add(dialTimeout); ; time.Sleep(5 * time.Millisecond) {
		c, err := dial(ctx, "unix", path)
		if !errors.Is(err, syscall.EAGAIN) || ctx.Err() != nil || time.Now().After(end) {
			return c, err
		}
	}
}

// A localDialer connects to the agent of this host.
type localDialer struct {
	dial       dialFunc
	usedSocket atomic.Pointer[string] // where the agent was last reached; nil if never at a socket
}

// dialContext connects to the first unix socket that accepts, or else to DefaultAddr. It leaves that port
// alone while the system's agent is stopped, and for good once it has used a socket. Any program may
// have the port, and would receive the client's leases.
func (d *localDialer) dialContext(ctx context.Context, _, _ string) (net.Conn, error) {
	paths := defaultSockets()
	used := d.usedSocket.Load()
	if used != nil && !slices.Contains(paths, *used) {
		paths = append(paths, *used)
	}
	denied := ""
	var stopped error
	for i, path := range paths {
		c, err := dialSocket(ctx, d.dial, path)
		if err == nil {
			d.usedSocket.Store(&path)
			return c, nil
		}
		isSystemSocket := i == 0
		wasUsed := used != nil && *used == path
		switch {
		case wasUsed && !restart.NoListener(err):
			stopped = err
		case wasUsed, isSystemSocket && restart.IsStopped(path, err):
			stopped = &stoppedError{socket: path, err: err}
		}
		// A directory that cannot be inspected, as in another user's HOME, is no sign of an agent.
		if neterr.DeniedSocket(err) && checkSocketDir(filepath.Dir(path)) == nil {
			denied = cmp.Or(denied, path)
		}
	}
	if stopped != nil {
		return nil, stopped
	}
	c, err := d.dial(ctx, "tcp", DefaultAddr)
	if err != nil && denied != "" {
		return nil, &neterr.DeniedSocketError{Path: denied, PortErr: err}
	}
	return c, err
}

// retryAtSocket repeats a request that the agent has refused over TCP, this time at the
// agent's unix socket, where the kernel identifies the user. The Host header keeps the
// TCP address, so that a different agent at that socket refuses the request. It returns
// nil if there is nothing to retry or the retry fails.
func (c *Client) retryAtSocket(refused *http.Response) *http.Response {
	path := refused.Header.Get(SocketHeader)
	req := refused.Request
	switch refused.StatusCode {
	case http.StatusForbidden:
	case http.StatusUnauthorized:
		if c.token.get() != "" && !c.spare {
			return nil // the caller has chosen this token, and should learn that it is wrong
		}
	default:
		return nil
	}
	base := c.addr.base
	retry := req.Clone(req.Context())
	if c.addr.local { // the default address was used, but the agent's socket is in none of our SocketDirs
		base.Host = DefaultAddr
		retry.Host = DefaultAddr
	}
	// An address without a port or with a path belongs to a proxy.
	if !strings.HasPrefix(path, "/") || !isLoopback(base.Hostname()) || base.Port() == "" || base.Path != "" {
		return nil
	}
	retry.URL.Scheme = "http"
	if req.GetBody != nil {
		body, err := req.GetBody()
		if err != nil {
			return nil
		}
		retry.Body = body
	}
	resp, err := (&http.Transport{
		DialContext:       func(ctx context.Context, _, _ string) (net.Conn, error) { return dialSocket(ctx, c.dial, path) },
		DisableKeepAlives: true,
	}).RoundTrip(retry)
	if err != nil {
		return nil
	}
	if resp.StatusCode == http.StatusMisdirectedRequest {
		resp.Body.Close()
		return nil
	}
	// After other requests, the client may still have leases from the port, which only the port can resume.
	if c.addr.local && strings.HasPrefix(req.URL.Path, lockPath("")) {
		c.local.usedSocket.Store(&path)
	}
	return resp
}

func isLoopback(host string) bool {
	ip, err := netip.ParseAddr(host)
	loopbackIP := err == nil && ip.IsLoopback()
	return loopbackIP || strings.EqualFold(host, "localhost")
}
