package unit

import (
	"context"
	"strings"
)

// redisUnits are the names that the packages of Redis and Valkey use.
var redisUnits = []string{"redis-server.service", "redis.service", "valkey-server.service", "valkey.service"}

// RedisWithoutSwitch returns the name of a running unit of Redis that would stop without `peer redis switch`, or "".
func RedisWithoutSwitch(ctx context.Context) string {
	return findUnitWithoutSwitch(show(ctx, append([]string{"--property=Id,ActiveState,ExecStop"}, redisUnits...)...))
}

// findUnitWithoutSwitch looks at the stop commands that systemd has loaded. So a copy of the drop-in counts, but
// a link that still needs `systemctl daemon-reload` does not.
func findUnitWithoutSwitch(shown string) string {
	for text := range strings.SplitSeq(shown, "\n\n") {
		if p := parseProperties(text); p["ActiveState"] == "active" && !strings.Contains(text, " redis switch") {
			return p["Id"]
		}
	}
	return ""
}
