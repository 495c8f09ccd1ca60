package httpserver

import (
	"context"
	"os"
)

// ClientPID returns the ID of the process that made the call with the context ctx, or 0 if it is
// unknown. A call that did not come over a connection was made by the program that embeds the agent.
func ClientPID(ctx context.Context) int {
	c, ok := ctx.Value(connKey{}).(*Conn)
	switch {
	case !ok:
		return os.Getpid()
	case !c.IsUnixSocket():
		return 0
	}
	return peerPID(c.Conn)
}
