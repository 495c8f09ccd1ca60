package locate

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/lockclient"
)

// vetoMaxAge is how long the agent's verdict is reused. The agent itself renews it about as often.
const vetoMaxAge = 2 * time.Second

// An agentVeto applies the agent's refusal of locks to a command that uses the same Redis directly. Only the
// agent can see that other hosts use another one.
type agentVeto struct {
	keyspace string // of the command
	ask      func(context.Context) api.Status

	mu      sync.Mutex
	status  api.Status
	askedAt time.Time
	// refusal is the verdict of the last status with the command's keyspace. An agent that is down, or that has
	// moved to another Redis, therefore lifts none.
	refusal error
}

// agentStatus returns a recent status of this host's agent, or the zero value if there is none.
func (v *agentVeto) agentStatus(ctx context.Context) api.Status {
	v.mu.Lock()
	defer v.mu.Unlock()
	if time.Since(v.askedAt) > v.maxAge() {
		v.status = v.ask(ctx)
		v.askedAt = time.Now()
		if backend := v.status.Locks.Backend; backend.Keyspace == v.keyspace {
			v.refusal = refusalOf(backend)
		}
	}
	return v.status
}

// agentName returns the name of this host's agent if that uses the same Redis, or else "". An agent that got its
// name from a flag or from its own environment would otherwise run this host's work under a second name.
func (v *agentVeto) agentName(ctx context.Context) string {
	status := v.agentStatus(ctx)
	if status.Locks.Backend.Keyspace != v.keyspace {
		return ""
	}
	return status.Node.Name
}

// maxAge returns how long the last status is reused. It is brief while requests wait for the first verdict.
func (v *agentVeto) maxAge() time.Duration {
	if v.status.Locks.Backend.Uncompared {
		return vetoMaxAge / 10
	}
	return vetoMaxAge
}

// reason is a lockclient.Config.Veto.
func (v *agentVeto) reason() error {
	agentKeyspace := v.agentStatus(context.Background()).Locks.Backend.Keyspace
	v.mu.Lock()
	defer v.mu.Unlock()
	hasMoved := agentKeyspace != "" && agentKeyspace != v.keyspace
	if v.refusal != nil && hasMoved {
		return fmt.Errorf("this host's agent has moved from %s to %s, so restart this command with the new settings", v.keyspace, agentKeyspace)
	}
	return v.refusal
}

func refusalOf(backend api.LockBackend) error {
	switch {
	case backend.Differs != "":
		return errors.New(backend.Differs)
	case backend.Uncompared:
		return lockclient.ErrUncompared
	}
	return nil
}
