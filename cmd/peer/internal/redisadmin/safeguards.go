package redisadmin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/redis/go-redis/v9"
)

// A switch changes two settings of the primary while it runs. They are its safeguards.
//
// The primary must have a replica in order to accept writes. Once it has been replaced, its replicas follow the
// successor, so it refuses writes even if this process has died and the pause has run out. Until then it has its
// replicas, and works as usual.
//
// The primary also stops pinging its replicas, which it would do even in the pause. A ping that follows the
// promotion puts the other servers ahead of the successor, so that they need a full sync, and the term cannot be
// transferred. Meanwhile, Sentinel's messages keep the replicas' connections alive.
//
// A switch removes both safeguards before it saves the server's settings. If it is killed, its guard does; see
// Recover. If both are killed, the safeguards stay, and Sentinel saves them when it demotes the server. So the ping
// period records what any other process must undo: it is the operator's period plus a mark.
const (
	pingPeriod  = "repl-ping-replica-period"
	minReplicas = "min-replicas-to-write"
	maxLagName  = "min-replicas-max-lag"
	// replicationSettings matches these three. Redis 6 accepts only one pattern.
	replicationSettings = "*repl*"

	// The marks are in seconds. No operator would choose such a period, and Redis allows up to 2^31-1.
	markPingsOnly = 1_717_000_000 // minReplicas is the operator's
	markBoth      = markPingsOnly + maxPingPeriod
	maxPingPeriod = 1_000_000
)

// splitPingPeriod returns the period that the operator has chosen, and the mark. Each is 0 if config lacks it.
func splitPingPeriod(config map[string]string) (seconds, mark int) {
	seconds, _ = strconv.Atoi(config[pingPeriod])
	for _, mark := range []int{markPingsOnly, markBoth} {
		if seconds > mark && seconds < mark+maxPingPeriod {
			return seconds - mark, mark
		}
	}
	return seconds, 0
}

// addSafeguards returns an error if the server would keep accepting writes without a replica.
func addSafeguards(ctx context.Context, server *redis.Client) error {
	config, err := server.ConfigGet(ctx, replicationSettings).Result()
	if err != nil {
		return err
	}
	seconds, mark := splitPingPeriod(config)
	switch {
	case seconds == 0 || seconds >= maxPingPeriod:
		return fmt.Errorf("its %s is %q", pingPeriod, config[pingPeriod])
	case config[minReplicas] == "0":
		err = send(ctx, server, command{"CONFIG", "SET", pingPeriod, markBoth + seconds}, command{"CONFIG", "SET", minReplicas, 1})
	case mark == 0:
		err = send(ctx, server, command{"CONFIG", "SET", pingPeriod, markPingsOnly + seconds})
	}
	if err == nil && config[maxLagName] == "0" {
		return errors.New("its " + maxLagName + " is 0")
	}
	return err
}

// removeSafeguards undoes addSafeguards, whichever run has called it.
func removeSafeguards(ctx context.Context, server *redis.Client) error {
	seconds, mark := splitPingPeriod(server.ConfigGet(ctx, replicationSettings).Val())
	restorePings := command{"CONFIG", "SET", pingPeriod, seconds}
	switch mark {
	case markBoth:
		return send(ctx, server, command{"CONFIG", "SET", minReplicas, 0}, restorePings)
	case markPingsOnly:
		return send(ctx, server, restorePings)
	}
	return nil
}

// removeLeftSafeguards plans the removal of the safeguards that a killed switch has left behind. A server that
// has been replaced by primary needs them until it is a replica.
func (p *plan) removeLeftSafeguards(r report, primary node) {
	for _, addr := range slices.Sorted(maps.Keys(r.servers)) {
		n := r.servers[addr]
		isReplaced := n.isPrimary() && n.info["run_id"] != primary.info["run_id"]
		if _, mark := splitPingPeriod(n.config); mark == 0 || isReplaced {
			continue
		}
		p.changes = append(p.changes, plannedChange{
			Server: n.label, Summary: "restore its settings after an interrupted switch",
			apply: func(ctx context.Context, a *admin) ([]string, error) { return a.restoreSettings(ctx, n) },
		})
		return // the same server may be listed at two addresses
	}
}

// restoreSettings removes the safeguards of n, also from its configuration file.
func (a *admin) restoreSettings(ctx context.Context, n node) (warnings []string, err error) {
	server, err := a.connectTo(ctx, n)
	if err != nil {
		return nil, err
	}
	defer server.Close()
	const names = pingPeriod + " and " + minReplicas
	if err := removeSafeguards(ctx, server); err != nil {
		return nil, fmt.Errorf("%s: failed to restore %s: %w; run this command as an administrator", n.label, names, err)
	}
	if err := server.ConfigRewrite(ctx).Err(); err != nil {
		return []string{fmt.Sprintf("%s has not saved %s (%v): check those lines in its configuration", n.label, names, err)}, nil
	}
	return nil, nil
}
