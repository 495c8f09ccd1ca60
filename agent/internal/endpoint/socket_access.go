package endpoint

import (
	"fmt"
	"path/filepath"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/access"
	"github.com/peerhq/peer/internal/base/warning"
)

// ClosedSocketWarnings warns if a directory keeps the members of an access group from the socket. They
// then connect over TCP, where the agent cannot identify them. The agent leaves the directory alone,
// because opening it would grant access that nobody asked for.
func ClosedSocketWarnings(policy access.Policy, socket string) []api.Warning {
	if socket == "" {
		return nil
	}
	for _, gid := range []*int{policy.UserGroup, policy.OperatorGroup} {
		if gid == nil {
			continue
		}
		if dir := closedAncestor(socket, *gid); dir != "" {
			return []api.Warning{{
				Code: warning.SocketClosed,
				Text: fmt.Sprintf("the members of an access group may not enter %s, so they cannot reach the agent's socket and get none of the group's rights", dir),
				Fix:  "let them enter that directory, or set http.socket to a path that they can reach",
			}}
		}
	}
	return nil
}

// closedAncestor returns a directory above path that the group gid may not enter, or "".
func closedAncestor(path string, gid int) string {
	path, err := filepath.Abs(path)
	if err == nil {
		path, err = filepath.EvalSymlinks(path)
	}
	if err != nil { // the agent is about to replace a socket that was removed
		return ""
	}
	for path != filepath.Dir(path) {
		path = filepath.Dir(path)
		if !groupMayEnter(path, gid) {
			return path
		}
	}
	return ""
}
