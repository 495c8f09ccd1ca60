//go:build !unix

package cron

import (
	"context"
	"errors"
	"io"
	"os"

	"github.com/peerhq/peer/cmd/peer/internal/locker"
)

// inheritedFile is never called, because jobs run only on Unix.
func inheritedFile(int) *os.File { return nil }

func lockFile(*os.File) (unlock func()) { return func() {} }

func openSyslog() (io.WriteCloser, error) { return nil, errors.ErrUnsupported }

func openDeclarations(context.Context, locker.Connector) (locker.Locker, error) {
	return nil, errors.ErrUnsupported
}
