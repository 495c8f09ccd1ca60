//go:build unix

package runner

import (
	"fmt"
	"strings"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
)

// retryable reports whether to try again after err, which came from COMMAND if it ran, and otherwise
// from the wait for its lock. It returns false for errors that a person must fix, and after ^C.
func retryable(err error, ran bool) bool {
	code, byCommand := exit.CodeOf(err)
	if !ran {
		return code == exit.Unavailable || code == exit.Refused
	}
	cannotRun := !byCommand && (code == exit.NotRunnable || code == exit.NotFound)
	return !interruptedAtTerminal(err) && !cannotRun
}

// retryReason returns the reason to run COMMAND again, for a note.
func (j *Job) retryReason(err error) string {
	if err == nil {
		return "COMMAND ended with 0"
	}
	if code, byCommand := exit.CodeOf(err); byCommand {
		return fmt.Sprintf("COMMAND ended with %d", code)
	}
	return strings.TrimPrefix(err.Error(), j.Out.Name+": ") // a note begins with the name
}
