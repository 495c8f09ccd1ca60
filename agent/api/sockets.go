package api

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"
)

// SocketHeader is the header of every answer over TCP with the path of the agent's unix
// socket.
const SocketHeader = "X-Peer-Socket"

// SocketDirs returns the default directories for the unix socket of this host's agent,
// peer.sock: first that of the system, then that of the user, for an agent that may not
// write to the first. There are none on Windows, where a socket does not report the user
// of its peer.
func SocketDirs() []string {
	if runtime.GOOS == "windows" {
		return nil
	}
	dirs := []string{"/run/peer"}
	user := os.Getenv("XDG_RUNTIME_DIR")
	if runtime.GOOS != "linux" {
		dirs[0] = "/var/run/peer"
		if user == "" && runtime.GOOS == "darwin" {
			user = os.Getenv("TMPDIR") // on macOS it belongs to the user
		}
	}
	if filepath.IsAbs(user) {
		dirs = append(dirs, filepath.Join(user, "peer"))
	}
	return dirs
}

// dialFunc has the type of net.Dialer.DialContext.
type dialFunc func(ctx context.Context, network, addr string) (net.Conn, error)

// dialSocket connects to the unix socket at path. While more clients connect than the system
// queues for the agent, it tries again, for up to dialTimeout.
func dialSocket(ctx context.Context, dial dialFunc, path string) (net.Conn, error) {
	for end := time.Now().Add(dialTimeout); ; time.Sleep(5 * time.Millisecond) {
		c, err := dial(ctx, "unix", path)
		if !errors.Is(err, syscall.EAGAIN) || ctx.Err() != nil || time.Now().After(end) {
			return c, err
		}
	}
}

// dialLocal connects to the agent of this host: at the first default unix socket that
// accepts, or else at DefaultAddr.
func dialLocal(dial dialFunc) dialFunc {
	return func(ctx context.Context, _, _ string) (net.Conn, error) {
		for _, dir := range SocketDirs() {
			if c, err := dialSocket(ctx, dial, filepath.Join(dir, "peer.sock")); err == nil {
				return c, nil
			}
		}
		return dial(ctx, "tcp", DefaultAddr)
	}
}

// retryAtSocket repeats a request that the agent has refused over TCP at the agent's unix
// socket, where it knows the user. The Host header keeps the TCP address, so that another
// agent at that socket refuses it. It returns nil if there is nothing to retry or the
// retry fails.
func (c *Client) retryAtSocket(refused *http.Response) *http.Response {
	path, req := refused.Header.Get(SocketHeader), refused.Request
	switch refused.StatusCode {
	case http.StatusForbidden:
	case http.StatusUnauthorized:
		if c.token.get() != "" && !c.spare {
			return nil // tell the caller that its token is wrong
		}
	default:
		return nil
	}
	// An address without a port or with a path belongs to a proxy.
	base := c.addr.base
	if !strings.HasPrefix(path, "/") || !isLoopback(base.Hostname()) || base.Port() == "" || base.Path != "" {
		return nil
	}
	again := req.Clone(req.Context())
	again.URL.Scheme = "http"
	if req.GetBody != nil {
		body, err := req.GetBody()
		if err != nil {
			return nil
		}
		again.Body = body
	}
	resp, err := (&http.Transport{
		DialContext:       func(ctx context.Context, _, _ string) (net.Conn, error) { return dialSocket(ctx, c.dial, path) },
		DisableKeepAlives: true,
	}).RoundTrip(again)
	if err != nil {
		return nil
	}
	if resp.StatusCode == http.StatusMisdirectedRequest {
		resp.Body.Close()
		return nil
	}
	return resp
}

func isLoopback(host string) bool {
	ip, err := netip.ParseAddr(host)
	return strings.EqualFold(host, "localhost") || err == nil && ip.IsLoopback()
}
