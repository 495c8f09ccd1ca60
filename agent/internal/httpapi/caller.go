package httpapi

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/user"
	"slices"
	"strconv"
	"syscall"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/shares"
)

// Caller is the user that sends a request, if the agent knows it.
type Caller struct {
	// Known is true when the kernel has reported the user, as it does for a unix
	// socket but not for TCP.
	Known  bool
	UID    int
	groups []int
	level  level
}

// Operates reports whether the caller is an operator: it may change what belongs to
// others.
func (c Caller) Operates() bool { return c.level >= levelOperate }

// User returns c as it takes a share of what the agent has a limited number of.
func (c Caller) User() shares.User {
	u := shares.User{UID: shares.Anonymous, Operates: c.Operates()}
	if c.Known {
		u.UID = c.UID
	}
	return u
}

// String returns "user NAME", or "user UID" when the user has no name. It makes sense
// only for a caller that is Known.
func (c Caller) String() string {
	uid := strconv.Itoa(c.UID)
	if u, err := user.LookupId(uid); err == nil {
		return "user " + u.Username
	}
	return "user " + uid
}

type callerKey struct{}

// CallerOf returns the caller of the request that ctx belongs to. Outside a request
// it is the agent's own process, which may do everything.
func CallerOf(ctx context.Context) Caller {
	if c, ok := ctx.Value(callerKey{}).(Caller); ok {
		return c
	}
	return Caller{Known: true, UID: os.Geteuid(), level: levelOperate}
}

// callerOn returns the user at the other end of nc.
func callerOn(nc net.Conn) Caller {
	switch nc := nc.(type) {
	case *net.TCPConn:
		return Caller{}
	case *net.UnixConn:
		return peerOf(nc)
	}
	// A connection that is no socket (net.Pipe) stays within this process.
	return Caller{Known: true, UID: os.Geteuid()}
}

// control calls f with the file descriptor of c, if c is open and has one.
func control(c net.Conn, f func(fd int)) {
	if sc, ok := c.(syscall.Conn); ok {
		if raw, err := sc.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { f(int(fd)) })
		}
	}
}

// Access says which groups may do what. Root, the agent's own user and callers with
// the token are always operators.
type Access struct {
	// OperatorGroup is the id of a group whose members are operators too.
	// Default: none.
	OperatorGroup *int
	// UserGroup is the id of the group whose members may use routes of levelUse.
	// Default: everybody.
	UserGroup *int
	// Open makes everybody an operator.
	Open bool
}

// levelOf returns what c may do without a token.
func (a Access) levelOf(c Caller) level {
	in := func(group *int) bool { return group != nil && slices.Contains(c.groups, *group) }
	switch {
	case a.Open, c.Known && (c.UID == 0 || c.UID == os.Geteuid() || in(a.OperatorGroup)):
		return levelOperate
	case a.UserGroup == nil || in(a.UserGroup):
		return levelUse
	}
	return levelRead
}

// TokenFix tells a caller that the socket's user does not authorise to use the token.
const TokenFix = "send the agent's token, if it has one (http.token_file; peer: --token-file, PEER_HTTP_TOKEN_FILE)"

// want returns nil if the caller of r has level l. Otherwise it returns a problem that
// says so; what describes the request.
func (s *Server) want(r *http.Request, l level, what string) *api.Problem {
	c := CallerOf(r.Context())
	if c.level >= l {
		return nil
	}
	group := "access.operator_group"
	if l == levelUse {
		group += " or access.user_group" // which is not enough for ?force=true
	}
	if s.tokenOf(r) != "" {
		if len(s.policy.Load().token) > 0 {
			what += "; the request's token is not the agent's"
		} else {
			what += "; the request has a token, but the agent has none set"
		}
	}
	whom := "as root, as the agent's own user or as a member of its " + group
	if c.Known {
		return api.NewProblem(http.StatusForbidden, api.KindNotAllowed,
			fmt.Sprintf("%s may not do this: %s", c, what),
			"ask "+whom+"; or "+TokenFix)
	}
	fix := "give the agent a unix socket (http.socket) and ask there "
	if s.cfg.SocketPath != "" {
		fix = "ask at the agent's unix socket, " + s.cfg.SocketPath + ", "
	}
	return api.NewProblem(http.StatusForbidden, api.KindNotAllowed,
		"a request over TCP does not say which user sends it, and this needs a user with permission: "+what,
		fix+whom+"; or set http.token_file and send the token (peer: --token-file, PEER_HTTP_TOKEN_FILE)")
}
