package main

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/lockclient"
)

// cutVar is set in the environment of a COMMAND if PEER_REDIS_URL has lost its password
// there. Then the agent takes locks for it, see redis.
const cutVar = "PEER_REDIS_URL_CUT"

// redis starts a client for direct access to the Redis, after set has changed its
// configuration. The client is nil if an agent must take locks instead: the one that the
// user names, or that of this host if no Redis is configured, if this process has not got
// its password, or if the agent still uses another one.
func (inv *invocation) redis(set func(*lockclient.Config)) (*lockclient.Client, error) {
	own := inv.namesRedis()
	if !own && inv.namesAgent() {
		return nil, nil
	}
	all, err := inv.settings()
	inv.warnOf(all.Warnings("redis", "name"))
	if err != nil {
		return nil, err
	}
	needed := func() string {
		keyspace, _ := inv.agentKeyspace(agentNeededWithin)
		return keyspace
	}
	if all.Redis.URL == "" {
		if prefix := inv.env("PEER_REDIS_PREFIX"); prefix != "" && !strings.HasSuffix(needed(), "/"+prefix) {
			return nil, withCode(exitConfig, fmt.Errorf("%s: no agent here uses the prefix %q: unset PEER_REDIS_PREFIX, or give --redis too", inv.verb.name, prefix))
		}
		return nil, nil
	}
	cfg := all.Redis.Client()
	chosen := inv.namesKeyspace()
	if cut := inv.env(cutVar) != "" && !inv.has("redis"); cut || !chosen {
		theirs, name := inv.agentKeyspace(agentAnswersWithin)
		same := theirs == cfg.Keyspace()
		moved := !same && name == nameOr(all.Name) // other agents of this host have other locks
		if theirs != "" && (cut && same || !chosen && moved) {
			return nil, nil
		}
	}
	cfg.Node = all.Name
	set(&cfg)
	client, err := lockclient.Start(cfg)
	if err == nil {
		return client, nil
	}
	if !own && errors.Is(err, fs.ErrPermission) && (!chosen || needed() == cfg.Keyspace()) {
		return nil, nil
	}
	return nil, withCode(exitConfig, fmt.Errorf("%s: %w", inv.verb.name, err))
}

// namesRedis reports whether the user has chosen a Redis, not that of an agent.
func (inv *invocation) namesRedis() bool {
	return inv.has("redis") || inv.env("PEER_REDIS_URL") != "" && !inv.has("addr")
}

// namesKeyspace reports whether the user has chosen where the locks are. That must not
// depend on whether an agent answers: two calls could hold one lock in two places.
func (inv *invocation) namesKeyspace() bool {
	return inv.namesRedis() || inv.has("config") && inv.flag("config") != defaultConfig || inv.env("PEER_REDIS_PREFIX") != ""
}

// namesAgent reports whether the user has chosen an agent.
func (inv *invocation) namesAgent() bool { return inv.has("addr") || inv.envAddr() != "" }

// agentAnswersWithin bounds the question to the agent before a lock is taken directly. An
// agent that hangs must not prevent that, and one on a busy host must still be heard.
// agentNeededWithin applies where only the agent can take the lock.
const (
	agentAnswersWithin = time.Second
	agentNeededWithin  = 10 * time.Second
)

// agentKeyspace returns where the agent of this host has its locks, and its name. Both are ""
// if it does not say. That is elsewhere than in the configuration file if this has changed
// since the agent started. Until it restarts, all users of this host must use its locks. An
// agent at a TCP port counts only if the user names it.
func (inv *invocation) agentKeyspace(within time.Duration) (keyspace, name string) {
	opts := []api.Option{api.WithTimeout(within)}
	if !inv.namesAgent() {
		opts = append(opts, api.WithDialer(dialUnixOnly))
	}
	c, err := inv.client(opts...)
	if err != nil {
		return "", ""
	}
	defer c.Close()
	s, err := c.Status(inv)
	if err != nil {
		return "", ""
	}
	return s.Locks.Backend.Keyspace, s.Node.Name
}
