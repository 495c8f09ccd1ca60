//go:build !unix

package cron

import (
	"context"
	"errors"
	"os"

	"github.com/peerhq/peer/cmd/peer/internal/locker"
)

// inheritedFile is never called, because jobs run only on Unix.
func inheritedFile(int) *os.File { return nil }

func openDeclarations(context.Context, locker.Connector) (declarations, error) {
	return nil, errors.ErrUnsupported
}
