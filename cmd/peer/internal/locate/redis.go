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

// Redis starts a client for direct access to the Redis, after set has changed its
// configuration. The client is nil if an agent must take locks instead: the one that the
// user names, or that of this host if no Redis is configured, if this process has not got
// its password, or if the agent still uses another one.
func (l *Locator) Redis(ctx context.Context, configure func(*lockclient.Config)) (*lockclient.Client, error) {
	explicitRedis := l.namesRedis()
	if !explicitRedis && l.NamesAgent() {
		return nil, nil
	}
	settings, err := l.Settings()
	l.Out.Warn(settings.Warnings("redis", "name"))
	if err != nil {
		return nil, err
	}
	waitForAgentKeyspace := func() string {
		keyspace, _ := l.AgentKeyspace(ctx, agentRequiredTimeout)
		return keyspace
	}
	if settings.Redis.URL == "" {
		if prefix := l.Environ.Get("PEER_REDIS_PREFIX"); prefix != "" && !strings.HasSuffix(waitForAgentKeyspace(), "/"+prefix) {
			return nil, exit.With(exit.Config, fmt.Errorf("%s: no agent here uses the prefix %q: unset PEER_REDIS_PREFIX, or give --redis too", l.Out.Name, prefix))
		}
		return nil, nil
	}
	cfg := settings.Redis.Client()
	explicitKeyspace := l.NamesKeyspace()
	if cut := l.Environ.Get(environ.CutVar) != "" && l.Flags["redis"] == nil; cut || !explicitKeyspace {
		theirs, name := l.AgentKeyspace(ctx, AgentAnswersWithin)
		same := theirs == cfg.Keyspace()
		moved := !same && name == nameOrHostname(settings.Name) // other agents of this host have other locks
		if theirs != "" && (cut && same || !explicitKeyspace && moved) {
			return nil, nil
		}
	}
	cfg.Node = settings.Name
	configure(&cfg)
	client, err := lockclient.Start(cfg)
	if err == nil {
		return client, nil
	}
	if !explicitRedis && errors.Is(err, fs.ErrPermission) && (!explicitKeyspace || waitForAgentKeyspace() == cfg.Keyspace()) {
		return nil, nil
	}
	return nil, exit.With(exit.Config, fmt.Errorf("%s: %w", l.Out.Name, err))
}

// namesRedis reports whether the user has chosen a Redis, not that of an agent.
func (l *Locator) namesRedis() bool {
	return l.Flags["redis"] != nil || l.Environ.Get("PEER_REDIS_URL") != "" && l.Addr == ""
}

// NamesKeyspace reports whether the user has chosen where the locks are. That must not
// depend on whether an agent answers: two calls could hold one lock in two places.
func (l *Locator) NamesKeyspace() bool {
	return l.namesRedis() || l.Config != "" && l.Config != DefaultConfig || l.Environ.Get("PEER_REDIS_PREFIX") != ""
}

// NamesAgent reports whether the user has chosen an agent.
func (l *Locator) NamesAgent() bool { return l.Addr != "" || l.envAddr() != "" }

// AgentAnswersWithin bounds the question to the agent before a lock is taken directly. An
// agent that hangs must not prevent that, and one on a busy host must still be heard.
// agentNeededWithin applies where only the agent can take the lock.
const (
	AgentAnswersWithin   = time.Second
	agentRequiredTimeout = 10 * time.Second
)

// AgentKeyspace returns where the agent of this host has its locks, and its name. Both are ""
// if it does not say. That is elsewhere than in the configuration file if this has changed
// since the agent started. Until it restarts, all users of this host must use its locks. An
// agent at a TCP port counts only if the user names it.
func (l *Locator) AgentKeyspace(ctx context.Context, timeout time.Duration) (keyspace, name string) {
	opts := []api.Option{api.WithTimeout(timeout)}
	if !l.NamesAgent() {
		opts = append(opts, api.WithDialer(dialUnixOnly))
	}
	c, err := l.Client(opts...)
	if err != nil {
		return "", ""
	}
	defer c.Close()
	s, err := c.Status(ctx)
	if err != nil {
		return "", ""
	}
	return s.Locks.Backend.Keyspace, s.Node.Name
}
