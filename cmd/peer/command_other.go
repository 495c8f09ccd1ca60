//go:build !unix

package main

import (
	"fmt"
	"runtime"
	"syscall"
)

// The verbs that run a COMMAND must be able to stop it with all its descendants. Package
// guard can do that only on unix.

func runLock(inv *invocation) error  { return inv.refuseCommand() }
func runElect(inv *invocation) error { return inv.refuseCommand() }
func runWatch(inv *invocation) error { return inv.refuseCommand() }

func endBy(syscall.Signal, bool) {}

func (inv *invocation) refuseCommand() error {
	return withCode(exitNotRunnable, fmt.Errorf("%s: on %s peer cannot run a COMMAND, because it could not stop all processes that COMMAND starts: run peer in WSL, or do the same over HTTP, see `peer help http`", inv.verb.name, runtime.GOOS))
}
