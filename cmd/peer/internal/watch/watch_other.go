//go:build !unix

package watch

import (
	"context"

	"github.com/peerhq/peer/cmd/peer/internal/locker"
	"github.com/peerhq/peer/cmd/peer/internal/runner"
)

// Run refuses to run on this system.
func Run(_ context.Context, _ locker.Connector, spec *runner.Spec, _ Options) error {
	return runner.CheckSystem(spec.Out.Name)
}
