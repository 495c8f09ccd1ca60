package httpserver

import (
	"context"
	"fmt"
	"net"
	"os"
	"runtime"
	"syscall"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/access"
)

// callerOn returns the operating-system user at the other end of nc. The user of a TCP
// connection is unknown.
func callerOn(nc net.Conn) access.Caller {
	switch nc := nc.(type) {
	case *net.TCPConn:
		return access.Caller{}
	case *net.UnixConn:
		return peerCredentials(nc)
	}
	// A connection that is not a socket (net.Pipe) comes from this process.
	return access.Caller{HasUID: true, UID: os.Geteuid()}
}

// withFD calls f with the file descriptor of c, if c is open and has one.
func withFD(c net.Conn, f func(fd int)) {
	if sc, ok := c.(syscall.Conn); ok {
		if raw, err := sc.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { f(int(fd)) })
		}
	}
}

// wrongTokenKey is the context key of a string that explains why the request's token was not
// accepted.
type wrongTokenKey struct{}

// RequireLevel returns nil if the caller of ctx's request has at least access level l. Otherwise it
// returns an *api.Problem that explains how to get permission. action describes the request in that
// error. The server itself enforces each route's level; RequireLevel is for handlers that need a
// higher level for some requests.
func RequireLevel(ctx context.Context, l access.Level, action string) error {
	c := access.CallerOf(ctx)
	if c.Level >= l {
		return nil
	}
	s := ServerOf(ctx)
	group := "access.operator_group"
	if l == access.Use {
		group += " or access.user_group" // user_group grants Use, but not Operate
	}
	if note, ok := ctx.Value(wrongTokenKey{}).(string); ok {
		action += "; " + note
	}
	if c.ContainerRoot {
		return api.KindNotAllowed.Problem("root in a container may not do this, and neither may root outside the agent's own container: "+action,
			"run it where the agent runs, on the host or with `docker exec` or `kubectl exec`; or pass the id of the agent's "+group+
				" to the container's --group-add; or "+access.TokenFix)
	}
	allowedUsers := "as root, as the agent's own user or as a member of its " + group
	if c.HasUID {
		return api.KindNotAllowed.Problem(
			fmt.Sprintf("%s may not do this: %s", c, action),
			"try again "+allowedUsers+"; or "+access.TokenFix)
	}
	fix := "set http.token_file and send the token (peer: --token-file, PEER_HTTP_TOKEN_FILE)"
	switch {
	case s.cfg.TCPOnly:
		fix = "set http.token_file and send the token (Consul's clients: CONSUL_HTTP_TOKEN)"
	case s.cfg.SocketPath != "":
		fix = "connect to the agent's unix socket, " + s.cfg.SocketPath + ", " + allowedUsers + "; or " + fix
	case runtime.GOOS != "windows": // where a socket does not identify the user
		fix = "give the agent a unix socket (http.socket) and connect to it " + allowedUsers + "; or " + fix
	}
	return api.KindNotAllowed.Problem(
		"the agent cannot identify the user behind a request over TCP, and this action requires permission: "+action, fix)
}
