// Package elect implements `peer elect`. It connects an elector, which decides when to campaign and when to yield, to
// a runner.Attempt for each lock that it wins, and to the signals of the process.
package elect

import (
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/runner"
	"github.com/peerhq/peer/internal/app/elector"
)

// Options are what `peer elect` adds to its runner.Spec.
type Options struct {
	Restart      bool // campaign again when COMMAND exits or the lock is lost
	IgnoresDrain bool // keep leading on a drained host
	Shards       int  // 0 elects a single leader
	OnHUP        runner.HUPAction

	PrefixOutput bool // prefix each line of COMMAND's output with the name of its lock
	ReadyAtStart bool // report readiness to systemd without waiting for COMMAND's READY=1

	Priority int                 // a higher priority displaces a lower one as leader
	Service  *api.ElectedService // if set, the leader or each shard is an instance of this service
	Check    *elector.Check      // if set, this process probes COMMAND to detect a hang
}
