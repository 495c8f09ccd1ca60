// Package access implements authorization for an agent's API: the identity of a
// request's caller, its permission level, and its quota of limited resources. It is
// independent of any protocol: a server identifies the caller and stores it in the
// request's context, and the code that enforces a rule reads it from there.
package access

import (
	"context"
	"os"
	"os/user"
	"slices"
	"strconv"
)

// A Level is the permission that a caller has or a request requires. Each level
// includes the lower ones.
type Level int

const (
	// Probe is for health probes of supervisors and load balancers. It never needs a token.
	Probe Level = iota - 1
	// Read allows queries and peer selection. It is the zero Level, so that a route without an
	// explicit level does not skip the token check.
	Read
	// Use allows taking locks, registering services, and changing the caller's own.
	Use
	// Operate allows changing the agent, the cluster, and other users' locks and
	// services.
	Operate
)

// String returns the name of l in the API.
func (l Level) String() string { return [...]string{"probe", "read", "use", "operate"}[l-Probe] }

// TokenFix is the advice for a caller whose user is not authorized: send the token.
const TokenFix = "send the agent's token, if it has one (http.token_file; peer: --token-file, PEER_HTTP_TOKEN_FILE)"

// Caller is the sender of a request.
type Caller struct {
	// HasUID is true when the kernel has reported UID and Groups, as it does for a unix
	// socket but not for TCP.
	HasUID bool
	UID    int
	Groups []int
	Level  Level
	// ContainerRoot is true for root in another PID namespace than the agent's, which need not be the host's administrator.
	ContainerRoot bool
}

// IsOperator reports whether the caller is an operator, who may change other users'
// resources.
func (c Caller) IsOperator() bool { return c.Level >= Operate }

// User returns the identity under which c takes slots from a Pool.
func (c Caller) User() User {
	u := User{UID: AnonymousUID, IsOperator: c.IsOperator()}
	if c.HasUID {
		u.UID = c.UID
	}
	return u
}

// String returns "user NAME", or "user UID" when the user has no name. It makes sense
// only for a caller that is identified (HasUID).
func (c Caller) String() string {
	if c.UID == -1 { // Windows has no user IDs
		return "the agent's user"
	}
	return "user " + c.Name()
}

// Name returns the name of the caller's user, or its UID if it has none.
func (c Caller) Name() string {
	uid := strconv.Itoa(c.UID)
	if u, err := user.LookupId(uid); err == nil {
		return u.Username
	}
	return uid
}

type callerKey struct{}

// WithCaller returns the context of a request from c.
func WithCaller(ctx context.Context, c Caller) context.Context {
	return context.WithValue(ctx, callerKey{}, c)
}

// CallerOf returns the caller of the request that ctx belongs to. Outside a request
// it is the agent's own process, which may do everything.
func CallerOf(ctx context.Context) Caller {
	if c, ok := ctx.Value(callerKey{}).(Caller); ok {
		return c
	}
	return Caller{HasUID: true, UID: os.Geteuid(), Level: Operate}
}

// Policy maps unix groups to levels. Root, the agent's own user and callers with the API token
// are operators, except that root in a container has the level Use.
type Policy struct {
	// OperatorGroup is the id of a group whose members are operators too.
	// Default: none.
	OperatorGroup *int
	// UserGroup is the id of the group whose members have the level Use.
	// Default: everybody.
	UserGroup *int
	// Open makes everybody an operator.
	Open bool
}

// LevelOf returns the level that c has without a token.
func (p Policy) LevelOf(c Caller) Level {
	in := func(group *int) bool { return group != nil && slices.Contains(c.Groups, *group) }
	switch {
	case p.Open, in(p.OperatorGroup):
		return Operate
	case c.ContainerRoot:
		return Use
	case c.HasUID && (c.UID == 0 || c.UID == os.Geteuid()):
		return Operate
	case p.UserGroup == nil || in(p.UserGroup):
		return Use
	}
	return Read
}
