package cli

import (
	"errors"
	"net"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/locate"
	"github.com/peerhq/peer/lockclient"
)

// askAgentOrRedis returns the result of askAgent or of askRedis, so that `peer locks` and `peer history` see the
// locks that `peer lock` takes. It prefers the agent. It connects to Redis if the user has chosen a keyspace
// (Redis server and key prefix) that is not the agent's, or if this host's agent is down.
func askAgentOrRedis[T any](inv *invocation, askAgent func() (T, error), askRedis func(*lockclient.Client) (T, error)) (T, error) {
	if inv.locator.HasExplicitKeyspace() {
		return askChosenKeyspace(inv, askAgent, askRedis)
	}
	result, agentErr := askAgent()
	if !isOwnAgentDown(inv, agentErr) {
		return result, agentErr
	}
	client, _ := inv.locator.Redis(inv, func(*lockclient.Config) {}) // without usable settings, the missing agent is the fault
	if client == nil {
		return result, agentErr
	}
	defer client.Close()
	inv.Note("the agent is unreachable, so this command connects to Redis directly")
	return askRedis(client)
}

func askChosenKeyspace[T any](inv *invocation, askAgent func() (T, error), askRedis func(*lockclient.Client) (T, error)) (result T, err error) {
	var keyspace string
	client, err := inv.locator.Redis(inv, func(c *lockclient.Config) { keyspace = c.Keyspace() })
	if err != nil {
		return result, err
	}
	if client == nil {
		return askAgent()
	}
	defer client.Close()
	if agentKeyspace, _ := inv.locator.AgentKeyspace(inv, locate.AgentStatusTimeout); agentKeyspace == keyspace {
		return askAgent()
	}
	result, err = askRedis(client)
	if isAccessDenied(err) && agentUsesKeyspace(inv, keyspace) {
		return askAgent()
	}
	return result, err
}

// isOwnAgentDown reports whether err means that this host's agent could not be dialled, and so has not received the
// request. An agent that the user has chosen may use another Redis than this host does.
func isOwnAgentDown(inv *invocation, err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "dial" && !inv.locator.HasExplicitAgent()
}

// isAccessDenied reports whether Redis rejected the password, or the user lacks a permission.
func isAccessDenied(err error) bool {
	u, ok := errors.AsType[*lockclient.UnavailableError](err)
	return ok && exit.CodeOfRedis(u) == exit.Refused
}

// agentUsesKeyspace reports whether the agent keeps its locks in keyspace. Locator.AgentKeyspace
// avoids TCP ports, at which any local user can listen. This function accepts that risk, because
// the answer only decides where locks are listed, not where they are taken.
func agentUsesKeyspace(inv *invocation, keyspace string) bool {
	c, err := inv.locator.Client()
	if err != nil {
		return false
	}
	defer c.Close()
	status, err := c.Status(inv)
	return err == nil && status.Locks.Backend.Keyspace == keyspace
}
