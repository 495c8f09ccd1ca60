//go:build !unix

package runner

import (
	"context"
	"fmt"
	"runtime"
	"syscall"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/locker"
)

// These stubs refuse to run a COMMAND, because package guard can stop a process with all its
// descendants only on Unix.

// Lock refuses to run on this system.
func Lock(_ context.Context, _ locker.Connector, s *Spec) error { return CheckSystem(s.Out.Name) }

// DieBySignal does nothing on this system.
func DieBySignal(syscall.Signal, bool) {}

// CheckSystem returns an error that says why the peer command called name is unavailable.
func CheckSystem(name string) error {
	return exit.WithCode(exit.NotRunnable,
		fmt.Errorf(
			"%s: not available on %s, where peer cannot stop all the processes that COMMAND starts; run peer in WSL, or use the HTTP API (see `peer help http`)",
			name, runtime.GOOS))
}
