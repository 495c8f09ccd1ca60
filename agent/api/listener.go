package api

import (
	"context"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/user"
	"slices"
	"strconv"
)

// EnvAgentUser is the environment variable with the name or id of a further user whose
// listener on loopback may get the token. See NewClient.
const EnvAgentUser = "PEER_HTTP_AGENT_USER"

// The users as which the packages and the container image run the agent.
const (
	packageUser = "peer"
	imageUID    = 65532
)

// dialTrusted returns a dialFunc for a client that sends a token in the clear. While the
// agent is down any user can listen at its port, so a connection on loopback is refused if
// its other end is known to belong to a user who may not have the token. file is the
// token's, or nil.
func dialTrusted(dial dialFunc, file fs.FileInfo) dialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		if network != "tcp" {
			return dial(ctx, network, addr)
		}
		c, uid, err := dialWithOwner(ctx, dial, addr)
		if err == nil && uid != unknownUID && !mayHaveToken(uid, file) && !isOutsideContainer(uid) {
			c.Close()
			return nil, &untrustedError{uid}
		}
		return c, err
	}
}

// unknownUID stands for an owner that the system does not tell.
const unknownUID = -1

// mayHaveToken reports whether the user uid can read the token anyway, or is one that root
// or the caller has chosen to run the agent.
func mayHaveToken(uid int, file fs.FileInfo) bool {
	if uid == 0 || uid == os.Geteuid() || uid == imageUID || file != nil && uid == owner(file) {
		return true
	}
	if dir, err := os.Stat(linuxSocketDir); err == nil && uid == owner(dir) {
		return true // only root can create it
	}
	id := strconv.Itoa(uid)
	named := os.Getenv(EnvAgentUser)
	u, err := user.LookupId(id)
	if err != nil {
		return named == id
	}
	if named == id || named == u.Username || u.Username == packageUser {
		return true
	}
	groups, _ := u.GroupIds() // after an error: none
	return file != nil && file.Mode()&0o040 != 0 && slices.Contains(groups, strconv.Itoa(group(file)))
}

// untrustedError means that the user uid listens at the agent's address.
type untrustedError struct{ uid int }

func (e *untrustedError) user() string {
	if u, err := user.LookupId(strconv.Itoa(e.uid)); err == nil {
		return u.Username
	}
	return strconv.Itoa(e.uid)
}

func (e *untrustedError) Error() string {
	return "user " + e.user() + " listens there, who is not known to run the agent"
}

func (e *untrustedError) fix() string {
	return fmt.Sprintf("if the agent does run as that user, set %s=%s; otherwise end that program (`ss -ltnp` shows it) and start the agent", EnvAgentUser, e.user())
}
