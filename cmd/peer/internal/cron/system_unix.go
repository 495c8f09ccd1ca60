//go:build unix

package cron

import (
	"context"
	"os"
	"syscall"

	"github.com/peerhq/peer/cmd/peer/internal/locker"
	"github.com/peerhq/peer/lockclient"
)

// inheritedFile returns the descriptor fd, and keeps the job from inheriting it under that number.
func inheritedFile(fd int) *os.File {
	syscall.CloseOnExec(fd)
	return os.NewFile(uintptr(fd), "output")
}

func openDeclarations(ctx context.Context, connector locker.Connector) (declarations, error) {
	return locker.Open(ctx, connector, locker.Request{TTL: lockclient.DefaultTTL}, nil)
}
