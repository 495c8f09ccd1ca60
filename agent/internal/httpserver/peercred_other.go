//go:build !linux && !darwin && !freebsd

package httpserver

import (
	"net"

	"github.com/peerhq/peer/agent/internal/access"
)

// peerCredentials returns an unknown caller: this system does not report the user of a socket's
// peer. Requests that require operator access must therefore carry the agent's HTTP token.
func peerCredentials(*net.UnixConn) access.Caller { return access.Caller{} }
