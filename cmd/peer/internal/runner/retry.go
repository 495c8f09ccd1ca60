//go:build unix

package runner

import (
	"fmt"
	"strings"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
)

// retryable reports whether to try again after err. If ran is true, err comes from running COMMAND,
// and otherwise from waiting for its lock. It returns false for errors that the user must fix, and
// after ^C.
func retryable(err error, ran bool) bool {
	code, byCommand := exit.CodeOf(err)
	if !ran {
		return code == exit.Unavailable || code == exit.Refused
	}
	cannotRun := !byCommand && (code == exit.NotRunnable || code == exit.NotFound)
	return !interruptedAtTerminal(err) && !cannotRun
}

// retryReason describes err, the reason for a retry, for a message to the user.
func (j *Job) retryReason(err error) string {
	if err == nil {
		return "COMMAND ended with 0"
	}
	if code, byCommand := exit.CodeOf(err); byCommand {
		return fmt.Sprintf("COMMAND ended with %d", code)
	}
	return strings.TrimPrefix(err.Error(), j.Out.Name+": ") // Out.Note adds this prefix itself
}
