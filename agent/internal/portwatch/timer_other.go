//go:build !linux

package portwatch

import (
	"context"
	"time"
)

// A timer does nothing here, because ports are watched only on Linux.
type timer struct{}

func (*timer) trySleep(context.Context, time.Duration) {}

func (*timer) close() {}
