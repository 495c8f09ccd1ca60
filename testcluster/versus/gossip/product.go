//go:build linux

package main

import (
	"context"
	"os/exec"
)

// The states of a member, as peer names them.
const (
	alive   = "alive"
	suspect = "suspect"
	failed  = "failed"
	left    = "left"
)

// seen is one member as an agent sees it. Only a member that is alive is in rotation.
type seen struct{ Name, Host, State string }

// view is one agent's list of members.
type view []seen

// spec says how one agent is started.
type spec struct {
	Name  string
	Host  string // its address; every agent has one of its own
	Seed  string // the address to join through, or none
	Data  string // directory that outlives the process, or none
	Key   string // gossip key in base64, or none
	Debug bool   // log everything
}

const (
	gossipPort = "7946"
	apiPort    = "7980"
	rpcPort    = "7373"
)

// product is one of the agents that are measured.
type product interface {
	name() string
	command(s spec) (*exec.Cmd, error)
	watch(s spec) viewer
	// failedMark returns the text that identifies a log line about a failed member.
	failedMark() string
	// aliveMark returns the text that identifies a state change that puts a member in rotation.
	aliveMark() string
	// change returns a pattern for log lines about a member's state change. The first group is the
	// member's name.
	change() string
}

// viewer reads the view of one agent. It belongs to one goroutine at a time.
type viewer interface {
	// view returns the latest view, limited to one member if the parameter "of" is set. If the product
	// supports blocking reads and fresh is false, view waits up to a second for a change.
	view(ctx context.Context, of string, fresh bool) (view, error)
	// count returns how many members are alive, at less cost than view.
	count(ctx context.Context) (int, error)
	// waits says whether view waits for changes.
	waits() bool
	// close ends the connections; the viewer stays usable.
	close()
}
