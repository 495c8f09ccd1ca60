//go:build !unix

package runner

import (
	"context"
	"fmt"
	"runtime"
	"syscall"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
)

// These stubs refuse to run a COMMAND, because package guard can stop a process with all its
// descendants only on Unix.

// A recorder writes the history of runs. No COMMAND runs here, so it has nothing to record.
type recorder struct{}

// Lock refuses to run on this system.
func Lock(_ context.Context, _ Connector, j *Job) error { return j.refuse() }

// Elect refuses to run on this system.
func Elect(_ context.Context, _ Connector, j *Job, _ ElectOptions) error { return j.refuse() }

// Watch refuses to run on this system.
func Watch(_ context.Context, _ Connector, j *Job, _ WatchOptions) error { return j.refuse() }

// DieBySignal does nothing on this system.
func DieBySignal(syscall.Signal, bool) {}

func (j *Job) refuse() error {
	return exit.WithCode(exit.NotRunnable, fmt.Errorf("%s: on %s peer cannot run a COMMAND, because it could not stop all processes that COMMAND starts: run peer in WSL, or do the same over HTTP, see `peer help http`", j.Out.Name, runtime.GOOS))
}
