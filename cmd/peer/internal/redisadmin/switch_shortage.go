package redisadmin

import (
	"fmt"
	"slices"
)

// describeShortage returns why locks would stop without this host, once the primary is on another. It returns
// "" if they would keep working, or if primary has not answered.
func (r report) describeShortage(primary node, want goal) string {
	if primary.err != nil {
		return ""
	}
	remaining := 0
	if _, isHere := r.localCopyOf(primary); !isHere {
		remaining++
	}
	for _, listed := range primary.replicas() {
		replica := r.servers[listed.Addr()]
		_, isHere := r.localCopyOf(replica)
		// The offset is 0 while a replica loads its data, but also for up to a second after it has reconnected.
		hasData := listed["offset"] != "0" || replica.isConnected()
		if !isHere && isReporting(listed) && hasData {
			remaining++
		}
	}
	if needed := max(want.servers/2, want.waitReplicas) + 1; remaining < needed {
		return fmt.Sprintf("locks would stop without this host: they need %d of the Redis servers, and the other hosts have %d in sync", needed, remaining)
	}
	hasSentinel := slices.ContainsFunc(r.hosts, func(h host) bool { return !h.isLocal && h.sentinel.view.Master != nil })
	if !hasSentinel {
		return "locks would stop without this host: no Sentinel on another host names the primary"
	}
	return ""
}
