package cli

import (
	"fmt"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/redisadmin"
	"github.com/peerhq/peer/cmd/peer/internal/unit"
	"github.com/peerhq/peer/internal/base/warning"
)

// findingsOfRedisUnit returns a finding if this host is one of several in redis.url, and systemd would stop its
// Redis without a switch. The agent cannot check that, because it runs no commands.
func findingsOfRedisUnit(inv *invocation) []api.Finding {
	name := unit.RedisWithoutSwitch(inv)
	if name == "" {
		return nil
	}
	cfg, _, err := redisAdminConfig(inv)
	if err != nil { // the diagnosis reports invalid settings
		return nil
	}
	admin, err := redisadmin.New(cfg)
	if err != nil || !admin.IsOneOfSeveralHosts(inv) {
		return nil
	}
	return []api.Finding{{
		About: []string{"redis"}, Code: warning.RedisNoSwitch,
		Text: name + " stops without moving the primary off this host, so a reboot or an upgrade can lose writes and pause locks",
		Fix: fmt.Sprintf("run `mkdir -p /etc/systemd/system/%s.d && ln -sf /usr/lib/peer/redis-switch.conf /etc/systemd/system/%[1]s.d/ && "+
			"systemctl daemon-reload`", name),
	}}
}
