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

// EnvAgentUser is the environment variable with the name or uid of an additional user who may
// run the agent. A client sends its token to a loopback port only if a trusted user listens
// there. See NewClient.
const EnvAgentUser = "PEER_HTTP_AGENT_USER"

// The OS packages and the container image run the agent as these users.
const (
	packageUser = "peer"
	imageUID    = 65532
)

// dialTrusted returns a dialFunc for a client that sends a token in the clear. While
// the agent is down, any user can listen on its port. So a loopback connection is
// refused if its other end is known to belong to a user who may not have the token.
// file describes the token file, or is nil.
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

// unknownUID means that the system does not report the owner of a socket.
const unknownUID = -1

// mayHaveToken reports whether the user uid may receive the token: the user can read the token
// file anyway, or is a known user of the agent (packageUser, imageUID, EnvAgentUser, or the
// owner of linuxSocketDir).
func mayHaveToken(uid int, file fs.FileInfo) bool {
	ownsFile := file != nil && uid == owner(file)
	if uid == 0 || uid == os.Geteuid() || uid == imageUID || ownsFile {
		return true
	}
	if dir, err := os.Stat(linuxSocketDir); err == nil && uid == owner(dir) {
		return true // only root can create that directory, so root has chosen this user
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
	groups, _ := u.GroupIds() // empty after an error
	groupReadable := file != nil && file.Mode()&0o040 != 0
	return groupReadable && slices.Contains(groups, strconv.Itoa(group(file)))
}

// untrustedError reports that the agent's address is served by uid, a user who is not
// trusted with the token.
type untrustedError struct{ uid int }

func (e *untrustedError) user() string {
	if u, err := user.LookupId(strconv.Itoa(e.uid)); err == nil {
		return u.Username
	}
	return strconv.Itoa(e.uid)
}

func (e *untrustedError) Error() string {
	return "user " + e.user() + " listens there, but is not known to run the agent"
}

func (e *untrustedError) fix() string {
	return fmt.Sprintf("if the agent does run as that user, set %s=%s; otherwise stop that program (`ss -ltnp` shows it) and start the agent",
		EnvAgentUser, e.user())
}
