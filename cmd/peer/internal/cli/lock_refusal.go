package cli

import (
	"context"
	"errors"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/cmd/peer/internal/locate"
	"github.com/peerhq/peer/lockclient"
)

// refusalCheckTimeout allows for a TLS connection, and a second for replicas to respond.
const refusalCheckTimeout = 3 * time.Second

// refusalAfterRestart returns why an agent of this binary would refuse locks with these settings, or nil. The
// running agent cannot tell, because it may be of an earlier release.
//
// It connects to Redis only if this host's agent already does, because settings are often validated on a
// machine that they are not meant for.
func refusalAfterRestart(inv *invocation, settings agent.RedisConfig) *lockclient.UnavailableError {
	cfg := settings.Client()
	if cfg.URL == "" || cfg.AllowTwoHolders {
		return nil
	}
	if isCluster := cfg.Servers() == 0; !isCluster {
		agentKeyspace, _ := inv.locator.AgentKeyspace(inv, locate.AgentStatusTimeout)
		if agentKeyspace != cfg.Keyspace() {
			return nil
		}
	}
	ctx, cancel := context.WithTimeout(inv, refusalCheckTimeout)
	defer cancel()
	refusal, _ := errors.AsType[*lockclient.UnavailableError](lockclient.CheckExclusive(ctx, cfg))
	return refusal
}
