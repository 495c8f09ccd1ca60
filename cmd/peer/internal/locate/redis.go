package locate

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/environ"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/lockclient"
)

// Redis starts a client for direct access to Redis; configure may adjust its configuration first.
//
// The client is nil, without an error, if locks must be taken through an agent instead. That is the
// case if the user has chosen an agent explicitly, if no Redis is configured, if this process lacks
// the password, or if this host's agent still uses a different Redis from the one in the
// configuration file.
func (l *Locator) Redis(ctx context.Context, configure func(*lockclient.Config)) (*lockclient.Client, error) {
	explicitRedis := l.hasExplicitRedis()
	if !explicitRedis && l.HasExplicitAgent() {
		return nil, nil
	}
	settings, err := l.LockSettings()
	l.Out.Warn(settings.Warnings("redis", "name"))
	if err != nil {
		return nil, err
	}
	if settings.Redis.URL == "" {
		return nil, l.checkAgentPrefix(ctx)
	}
	waitForAgentKeyspace := func() string {
		keyspace, _ := l.AgentKeyspace(ctx, agentRequiredTimeout)
		return keyspace
	}
	cfg := settings.Redis.Client()
	veto := &agentVeto{keyspace: cfg.Keyspace(), ask: func(ctx context.Context) api.Status { return l.hostStatus(ctx, AgentStatusTimeout) }}
	cfg.Veto = veto.reason
	explicitKeyspace := l.HasExplicitKeyspace()
	passwordRemoved := l.Environ.Get(environ.PasswordRemovedVar) != "" && l.Flags["redis"] == nil
	if passwordRemoved || !explicitKeyspace {
		status := veto.agentStatus(ctx)
		agentKeyspace := status.Locks.Backend.Keyspace
		same := agentKeyspace == cfg.Keyspace()
		agentHasPassword := passwordRemoved && same
		// A different keyspace shows an edited configuration file only if this is the file's own
		// agent. Other agents may run on this host, so the name must match too.
		configChanged := !explicitKeyspace && !same && status.Node.Name == nameOrHostname(settings.Name)
		useAgent := agentHasPassword || configChanged
		if agentKeyspace != "" && useAgent {
			return nil, nil
		}
	}
	cfg.Node = settings.Name
	if cfg.Node == "" {
		cfg.Node = veto.agentName(ctx)
	}
	configure(&cfg)
	client, err := lockclient.Start(cfg)
	if err == nil {
		return client, nil
	}
	// If this user lacks permission to read a file with a Redis secret, use the agent, which can
	// read it.
	secretUnreadable := !explicitRedis && errors.Is(err, fs.ErrPermission)
	if secretUnreadable && (!explicitKeyspace || waitForAgentKeyspace() == cfg.Keyspace()) {
		return nil, nil
	}
	return nil, exit.WithCode(exit.Config, fmt.Errorf("%s: %w", l.Out.Name, err))
}

// checkAgentPrefix returns an error if PEER_REDIS_PREFIX is set, and the agent does not confirm that it
// uses that prefix. The error wraps any failure to ask the agent, so that a caller can wait for it.
func (l *Locator) checkAgentPrefix(ctx context.Context) error {
	prefix := l.Environ.Get("PEER_REDIS_PREFIX")
	if prefix == "" {
		return nil
	}
	status, err := l.agentStatus(ctx, api.WithTimeout(agentRequiredTimeout)) // also over TCP, where the lock would be taken
	if err == nil && strings.HasSuffix(status.Locks.Backend.Keyspace, "/"+prefix) {
		return nil
	}
	if err != nil {
		return exit.WithCode(exit.Config, fmt.Errorf("%s: no agent here uses the prefix %q: start the agent, or pass --redis too (%w)", l.Out.Name, prefix, err))
	}
	return exit.WithCode(exit.Config, fmt.Errorf("%s: no agent here uses the prefix %q: unset PEER_REDIS_PREFIX, or pass --redis too", l.Out.Name, prefix))
}

// hasExplicitRedis reports whether the user has chosen a Redis server, by flag or environment variable.
func (l *Locator) hasExplicitRedis() bool {
	byEnv := l.Environ.Get("PEER_REDIS_URL") != "" && l.Addr == ""
	return l.Flags["redis"] != nil || byEnv
}

// InheritsMajority reports whether the user has chosen a Redis in a place that overrides the source of
// redis.majority_of. The setting still applies, because that may be the same Redis under another address.
func (l *Locator) InheritsMajority() bool {
	onlyURLInEnv := l.hasExplicitRedis() && l.Environ.Get("PEER_REDIS_MAJORITY_OF") == ""
	return l.Flags["redis"] != nil || onlyURLInEnv
}

// HasExplicitKeyspace reports whether the user has chosen the keyspace (Redis and key prefix) of the locks.
// The result must not depend on whether an agent answers: otherwise two commands could hold the
// same lock in two keyspaces.
func (l *Locator) HasExplicitKeyspace() bool {
	customConfig := l.ConfigFile != "" && l.ConfigFile != DefaultConfigFile
	return l.hasExplicitRedis() || customConfig || l.Environ.Get("PEER_REDIS_PREFIX") != ""
}

// HasExplicitAgent reports whether the user has chosen an agent.
func (l *Locator) HasExplicitAgent() bool { return l.Addr != "" || l.envAddr() != "" }

const (
	// AgentStatusTimeout bounds the status request to the agent before a lock is taken directly in
	// Redis. A hung agent must not prevent the lock, but a busy one must have time to answer.
	AgentStatusTimeout = time.Second
	// agentRequiredTimeout bounds the same request when only the agent can take the lock.
	agentRequiredTimeout = 10 * time.Second
)

// AgentKeyspace returns the lock keyspace and the name of this host's agent, or two empty strings if
// the agent does not answer. The keyspace differs from the configuration file if the file was edited
// after the agent started; until the agent restarts, all commands on this host must use the agent's
// keyspace.
func (l *Locator) AgentKeyspace(ctx context.Context, timeout time.Duration) (keyspace, name string) {
	s := l.hostStatus(ctx, timeout)
	return s.Locks.Backend.Keyspace, s.Node.Name
}

// HostGoesLast reports whether this host leaves a job to the others at first: its agent says that it is drained, or does
// not answer although only the configuration file names a Redis, as on a retired host. Whoever names a Redis for the
// command need not have an agent, and a job that locks through the agent cannot start without it.
func (l *Locator) HostGoesLast(ctx context.Context) bool {
	node := l.hostStatus(ctx, AgentStatusTimeout).Node
	if node.Name != "" || l.hasExplicitRedis() || l.HasExplicitAgent() {
		return node.Draining
	}
	settings, _ := l.LockSettings() // Redis reports an error
	return settings.Redis.URL != ""
}

// hostStatus returns the brief status of this host's agent, or the zero value if it does not answer. Any local
// user can listen at a TCP port, so TCP is used only if the user has chosen the agent explicitly.
func (l *Locator) hostStatus(ctx context.Context, timeout time.Duration) api.Status {
	opts := []api.Option{api.WithTimeout(timeout)}
	if !l.HasExplicitAgent() {
		opts = append(opts, api.WithDialer(dialUnixOnly))
	}
	s, err := l.agentStatus(ctx, opts...)
	if err != nil {
		return api.Status{}
	}
	return s
}

func (l *Locator) agentStatus(ctx context.Context, opts ...api.Option) (api.Status, error) {
	c, err := l.Client(opts...)
	if err != nil {
		return api.Status{}, err
	}
	defer c.Close()
	return c.BriefStatus(ctx)
}
