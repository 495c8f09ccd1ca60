package redisadmin

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/redis/go-redis/v9"
)

// Even a paused primary pings its replicas. A ping that follows the promotion puts the other servers ahead of the
// successor, so that they need a full sync, and the term cannot be transferred. With the default period, that
// would happen in one switch of ten. A switch therefore suspends the pings, by adding suspendedPings to their
// period. Any later run can recognize such a period and restore it. Meanwhile, Sentinel's messages keep the
// replicas' connections alive.
const (
	pingPeriod     = "repl-ping-replica-period"
	suspendedPings = 1_717_000_000 // seconds; no operator would choose it, and Redis allows up to 2^31-1
	maxPingPeriod  = 1_000_000     // a longer period needs no suspension
)

// ownPingPeriod returns the period that the operator has chosen, or 0 if config does not have it.
func ownPingPeriod(config map[string]string) (seconds int, isSuspended bool) {
	seconds, _ = strconv.Atoi(config[pingPeriod])
	if seconds > suspendedPings && seconds < suspendedPings+maxPingPeriod {
		return seconds - suspendedPings, true
	}
	return seconds, false
}

// suspendPings does not save the change. If it fails, the switch only risks a pause.
func suspendPings(ctx context.Context, server *redis.Client) {
	if seconds, _ := ownPingPeriod(server.ConfigGet(ctx, pingPeriod).Val()); seconds > 0 && seconds < maxPingPeriod {
		_ = send(ctx, server, command{"CONFIG", "SET", pingPeriod, suspendedPings + seconds})
	}
}

// resumePings undoes suspendPings.
func resumePings(ctx context.Context, server *redis.Client) error {
	seconds, isSuspended := ownPingPeriod(server.ConfigGet(ctx, pingPeriod).Val())
	if !isSuspended {
		return nil
	}
	return send(ctx, server, command{"CONFIG", "SET", pingPeriod, seconds})
}

// repairPings plans the end of a suspension that a killed switch has left behind. It saves the period, because
// Sentinel has saved the other one if it demoted that server.
func (p *plan) repairPings(r report) {
	for _, addr := range slices.Sorted(maps.Keys(r.servers)) {
		n := r.servers[addr]
		if _, isSuspended := ownPingPeriod(n.config); !isSuspended {
			continue
		}
		p.changes = append(p.changes, Change{
			Server: n.label, Summary: "restore " + pingPeriod + " after an interrupted switch",
			apply: func(ctx context.Context, a *Admin) ([]string, error) {
				server, err := a.connectTo(ctx, n)
				if err != nil {
					return nil, err
				}
				defer server.Close()
				if err := resumePings(ctx, server); err != nil {
					return nil, fmt.Errorf("%s: failed to restore %s: %w; run this command as an administrator", n.label, pingPeriod, err)
				}
				if err := server.ConfigRewrite(ctx).Err(); err != nil {
					return []string{fmt.Sprintf("%s has not saved %s (%v): check that line in its configuration", n.label, pingPeriod, err)}, nil
				}
				return nil, nil
			},
		})
		return // the same server may be listed at two addresses
	}
}
