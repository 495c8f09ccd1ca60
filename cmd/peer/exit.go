package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"syscall"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/lockclient"
)

// The exit codes. `peer lock` may also exit with that of COMMAND.
const (
	exitOK          = 0
	exitError       = 1   // it did not work
	exitNo          = 2   // the answer is no: no match, not ready
	exitUsage       = 64  // the command line is wrong
	exitUnavailable = 69  // the agent or the Redis cannot be reached
	exitTimeout     = 75  // the lock was not obtained in time
	exitLost        = 76  // the lock was lost while COMMAND ran
	exitRefused     = 77  // for example, a right is missing
	exitConfig      = 78  // the configuration is wrong
	exitNotRunnable = 126 // COMMAND cannot be executed
	exitNotFound    = 127 // COMMAND does not exist
	exitSignal      = 128 // plus the signal
)

var exitTexts = map[int]string{
	exitOK:          "it worked",
	exitError:       "it did not work",
	exitNo:          "the answer is no: nothing matches, or not ready",
	exitUsage:       "the command line is wrong",
	exitUnavailable: "the agent or the shared Redis cannot be reached",
	exitTimeout:     "the lock was not obtained in time",
	exitLost:        "the lock was lost while COMMAND ran; COMMAND was stopped",
	exitRefused:     "refused: for example, a token, a password or a right is missing",
	exitConfig:      "the configuration is wrong",
	exitNotRunnable: "COMMAND cannot be executed",
	exitNotFound:    "COMMAND was not found",
	exitSignal:      "ended by signal n",
}

// exitCode is an error with an exit code. If err is nil, nothing is printed.
type exitCode struct {
	code   int
	err    error
	signal syscall.Signal // that ends this process, or 0, see endBy
	typed  bool           // signal came from the terminal, but only to COMMAND
}

func (e *exitCode) Error() string {
	if e.err == nil {
		return fmt.Sprintf("exit %d", e.code)
	}
	return e.err.Error()
}

func (e *exitCode) Unwrap() error { return e.err }

func withCode(code int, err error) error { return &exitCode{code: code, err: err} }

// bySignal returns the error of a process that s asked to end.
func bySignal(s os.Signal) error {
	sig := s.(syscall.Signal)
	return &exitCode{code: exitSignal + int(sig), signal: sig}
}

// usageError is a mistake in the command line. verb is nil if the verb itself is wrong.
type usageError struct {
	verb *verb
	text string
}

func (e *usageError) Error() string { return e.text }

// exit prints err and returns the exit code.
func (p *program) exit(err error) int {
	if err == nil {
		return exitOK
	}
	var ue *usageError
	if errors.As(err, &ue) {
		p.printUsage(ue)
		return exitUsage
	}
	code, quiet := codeOf(err)
	if !quiet {
		p.printError(err)
	}
	var ec *exitCode
	if errors.As(err, &ec) {
		endBy(ec.signal, ec.typed)
	}
	return code
}

func codeOf(err error) (code int, quiet bool) {
	var ec *exitCode
	if errors.As(err, &ec) {
		return ec.code, ec.err == nil
	}
	var unreachable *api.UnreachableError
	var problem *api.Problem
	switch {
	case errors.As(err, &unreachable):
		return exitUnavailable, false
	case errors.As(err, &problem):
		return codeOfProblem(problem), false
	case errors.Is(err, context.Canceled):
		return exitError, false
	}
	return exitError, false
}

func codeOfProblem(p *api.Problem) int {
	switch p.Kind() {
	case api.KindNoPeers, api.KindNoMatch, api.KindNoMember, api.KindNoLock, api.KindNoService, api.KindNotJoined:
		return exitNo
	case api.KindRedis, api.KindTooManyLeases, api.KindStopping:
		return exitUnavailable
	case api.KindNoRedis, api.KindBadSettings:
		return exitConfig
	case api.KindLiving:
		return exitRefused
	}
	switch p.Status {
	case http.StatusUnauthorized, http.StatusForbidden, http.StatusMisdirectedRequest:
		return exitRefused
	case http.StatusBadRequest:
		return exitUsage
	}
	return exitError
}

func codeOfRedis(u *lockclient.UnavailableError) int {
	switch u.Cause {
	case lockclient.CausePassword, lockclient.CausePermission:
		return exitRefused
	}
	return exitUnavailable
}

// printError prints each line of err, and below it the fix if there is one.
func (p *program) printError(err error) {
	for line := range strings.Lines(clean(err.Error())) {
		fmt.Fprintf(p.stderr, "peer: %s\n", strings.TrimSuffix(line, "\n"))
	}
	var problem *api.Problem
	if errors.As(err, &problem) && problem.Fix != "" {
		fmt.Fprintf(p.stderr, "  fix: %s\n", clean(problem.Fix))
	}
	var unreachable *api.UnreachableError
	if hint := p.unreadHint(); hint != "" && errors.As(err, &unreachable) {
		fmt.Fprintf(p.stderr, "  %s\n", clean(hint))
	}
}

// unreadHint says why the agent's address may be another one, or nothing.
func (p *program) unreadHint() string {
	p.finding.Lock()
	defer p.finding.Unlock()
	if p.unread == nil {
		return ""
	}
	why, _, _ := strings.Cut(p.unread.Error(), "\n")
	return "the settings may name another agent, but: " + why
}

func (p *program) printUsage(e *usageError) {
	if e.verb == nil {
		fmt.Fprintf(p.stderr, "peer: %s\nusage: peer VERB [FLAGS] [ARGUMENTS]\n`peer help` lists the verbs.\n", clean(e.text))
		return
	}
	path := e.verb.path()
	fmt.Fprintf(p.stderr, "%s: %s\nusage: %s %s\n`peer help %s` tells more.\n",
		path, clean(e.text), path, e.verb.form, e.verb.parent+e.verb.name)
}
