//go:build !unix

package testenv

import (
	"errors"
	"os"
)

// Suspend fails, because this system has no SIGSTOP.
func Suspend(*os.Process) error { return errors.ErrUnsupported }

// Resume fails, because this system has no SIGCONT.
func Resume(*os.Process) error { return errors.ErrUnsupported }
