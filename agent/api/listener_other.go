//go:build !linux

package api

import (
	"context"
	"net"
)

// dialWithOwner connects to addr. This system does not report the owner of the other end.
func dialWithOwner(ctx context.Context, dial dialFunc, addr string) (net.Conn, int, error) {
	c, err := dial(ctx, "tcp", addr)
	return c, unknownUID, err
}

// isOutsideContainer reports whether a uid may belong to a user outside this process's
// container. This system cannot tell.
func isOutsideContainer(int) bool { return true }
