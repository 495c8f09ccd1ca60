// Package exit defines the exit codes of peer, and the errors that carry them.
package exit

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"syscall"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/lockclient"
)

// The exit codes. COMMAND is the user's program that `peer lock`, `peer elect` or `peer watch` runs
// as a child process. These commands may also exit with COMMAND's own exit code.
const (
	OK          = 0
	Failed      = 1   // any error without a more specific code
	Negative    = 2   // the answer is no: no match, not ready
	Usage       = 64  // the command line is wrong
	Unavailable = 69  // the agent or Redis cannot be reached
	Timeout     = 75  // the lock was not obtained in time
	LockLost    = 76  // the lock was lost while COMMAND ran
	Refused     = 77  // access is denied, or the agent refuses the operation
	Config      = 78  // the configuration is wrong
	Overran     = 124 // COMMAND was stopped at --at-most, or its background processes were; timeout(1) uses the same code
	NotRunnable = 126 // COMMAND cannot be executed
	NotFound    = 127 // COMMAND does not exist
	Signal      = 128 // the signal's number is added to this
)

// Descriptions describes each exit code for the help.
var Descriptions = map[int]string{
	OK:          "success",
	Failed:      "failure",
	Negative:    "negative result: nothing matches, or not ready",
	Usage:       "invalid command line",
	Unavailable: "the agent or Redis cannot be reached",
	Timeout:     "timed out: for example, the lock was not acquired",
	LockLost:    "the lock was lost while COMMAND ran; COMMAND was stopped",
	Refused:     "refused: for example, a token, a password or a permission is missing",
	Config:      "invalid configuration",
	Overran:     "COMMAND was stopped at --at-most, or its background processes did not finish",
	NotRunnable: "COMMAND cannot be executed",
	NotFound:    "COMMAND was not found",
	Signal:      "terminated by signal n",
}

// Error is an error with an exit code. If Err is nil, nothing is printed.
type Error struct {
	Code         int
	Err          error
	Signal       syscall.Signal // the signal with which this process should end, or 0
	FromKeyboard bool           // Signal came from ^C or ^\, and only the child got it
}

func (e *Error) Error() string {
	if e.Err == nil {
		return fmt.Sprintf("exit %d", e.Code)
	}
	return e.Err.Error()
}

func (e *Error) Unwrap() error { return e.Err }

// WithCode returns an error that wraps err and carries the exit code. With a nil err nothing is printed.
func WithCode(code int, err error) error { return &Error{Code: code, Err: err} }

// BySignal returns the error with which a command exits after it has received the signal s.
func BySignal(s os.Signal) error {
	sig := s.(syscall.Signal)
	return &Error{Code: Signal + int(sig), Signal: sig}
}

// CodeOf returns the exit code for err, and whether to exit without printing err.
func CodeOf(err error) (code int, quiet bool) {
	if ec, ok := errors.AsType[*Error](err); ok {
		return ec.Code, ec.Err == nil
	}
	var unreachable *api.UnreachableError
	var problem *api.Problem
	switch {
	case errors.As(err, &unreachable):
		return Unavailable, false
	case errors.As(err, &problem):
		return codeOfProblem(problem), false
	}
	return Failed, false
}

func codeOfProblem(p *api.Problem) int {
	if u, ok := lockinfo.UnavailableOf(p); ok {
		return CodeOfRedis(u)
	}
	switch p.Kind() {
	case api.KindNoPeers, api.KindNoMatch, api.KindNoMember, api.KindNoLock, api.KindNoService, api.KindNotJoined, api.KindNoOwner, api.KindNoElection:
		return Negative
	case api.KindRedis, api.KindTooManyLeases, api.KindStopping:
		return Unavailable
	case api.KindNoRedis, api.KindBadSettings, api.KindSlotsDiffer:
		return Config
	case api.KindLiving: // the member to forget is still alive
		return Refused
	}
	switch p.Status {
	case http.StatusUnauthorized, http.StatusForbidden, http.StatusMisdirectedRequest:
		return Refused
	case http.StatusBadRequest:
		return Usage
	}
	return Failed
}

// CodeOfRedis returns the exit code for a failure to reach or use Redis.
func CodeOfRedis(u *lockclient.UnavailableError) int {
	switch u.Cause {
	case lockclient.CausePassword, lockclient.CausePermission:
		return Refused
	}
	return Unavailable
}

// UsageError is an error in the command line. It is printed with the usage of the command.
type UsageError string

func (e UsageError) Error() string { return string(e) }

// Usagef formats a UsageError.
func Usagef(text string, a ...any) error { return UsageError(fmt.Sprintf(text, a...)) }
