package backend

import (
	"context"
	"errors"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/lockclient/internal/failover"
)

// TryReplicas connects to each of addrs as it would to a new primary, and finds out without a write
// whether locks would work there. rights is a script that returns the commands which the user may not
// run. HasSentinels must be true.
func (b *Backend) TryReplicas(ctx context.Context, addrs []string, rights Command) []failover.Trial {
	needless, _ := b.Do(ctx, rights, 0).Value.(string) // locks work on the primary without these
	var trials []failover.Trial
	for _, addr := range addrs {
		trials = append(trials, failover.Trial{
			Addr: addr, Refusal: "this host gets no answer", Fix: "open that replica's port to this host",
		})
	}
	inParallel(ctx, b, trials, func(ctx context.Context, _ int, trial failover.Trial) failover.Trial {
		rdb := b.clientFor(trial.Addr)
		defer rdb.Close()
		return tryReplica(ctx, rdb, rights, strings.Fields(needless))
	})
	if ctx.Err() != nil { // the replicas have not had their time
		return nil
	}
	return trials
}

// FindStrays returns those of addrs at which a primary runs, other than the current one. HasSentinels must
// be true.
func (b *Backend) FindStrays(ctx context.Context, addrs []string) []string {
	current, _ := b.Info(ctx)
	strays := make([]string, len(addrs))
	inParallel(ctx, b, strays, func(ctx context.Context, i int, _ string) string {
		rdb := b.clientFor(addrs[i])
		defer rdb.Close()
		info := rdb.Info(ctx).Val()
		if current == "" || infoField(info, "role") != "master" || infoField(info, "run_id") == infoField(current, "run_id") {
			return ""
		}
		return addrs[i]
	})
	return slices.DeleteFunc(strays, func(addr string) bool { return addr == "" })
}

// clientFor returns a client with the primary's credentials for the server at addr.
func (b *Backend) clientFor(addr string) *redis.Client {
	opt := b.sentinels.serverOptions
	opt.Addr = addr
	opt.MaintNotificationsConfig = noNotifications()
	opt.Dialer = b.dialer.wrap(func(ctx context.Context, network, addr string) (net.Conn, error) {
		return b.dialer.open(ctx, target{network: network, addr: addr, server: addr, announcer: sentinelsAnnounce})
	})
	return redis.NewClient(&opt)
}

func tryReplica(ctx context.Context, rdb *redis.Client, rights Command, needless []string) failover.Trial {
	trial := failover.Trial{Addr: rdb.Options().Addr}
	denied := newAttempt(ctx, withSource(rights)...)
	info := newAttempt(ctx, "info")
	limits := newAttempt(ctx, "config", "get", "min-replicas-*")
	sendPipeline(ctx, rdb, denied, info, limits)
	if e, ok := errors.AsType[*Error](classifyError(trial.Addr, denied.Err())); ok {
		isPassing := e.Action == Retry || e.Action == Reconnect // it is loading, or has no link to its primary
		if !isPassing {
			trial.Refusal = e.Error()
			trial.Fix = e.Fix
		}
		if e.Cause == CausePassword || e.Cause == CausePermission {
			trial.Fix = usersFix
		}
		return trial
	}
	list, _ := denied.Text()
	missing := slices.DeleteFunc(strings.Fields(list), func(command string) bool { return slices.Contains(needless, command) })
	if len(missing) > 0 {
		trial.Refusal = "the Redis user may not run " + strings.Join(missing, ", ")
		trial.Fix = usersFix
		return trial
	}
	facts, _ := info.Text()
	trial.Refusal, trial.Fix = writeRefusal(facts)
	settings, _ := limits.StringSlice()
	trial.MinReplicas = minReplicas(facts, settings)
	return trial
}

const usersFix = "give the Redis user the same password and permissions on every server, because Redis does not replicate users"

// writeRefusal returns why a replica with this INFO would refuse writes as a primary.
func writeRefusal(info string) (refusal, fix string) {
	used, _ := strconv.ParseInt(infoField(info, "used_memory"), 10, 64)
	limit, _ := strconv.ParseInt(infoField(info, "maxmemory"), 10, 64)
	switch {
	case limit > 0 && used > limit && infoField(info, "maxmemory_policy") == "noeviction":
		return "the data exceeds `maxmemory`, which only a replica may ignore", "raise `maxmemory` on that replica"
	case infoField(info, "aof_last_write_status") == "err":
		return "Redis cannot write to its disk", "see that replica's log"
	}
	return "", ""
}

// minReplicas returns Trial.MinReplicas, given the reply to CONFIG GET.
func minReplicas(info string, settings []string) int {
	values := map[string]int{}
	for pair := range slices.Chunk(settings, 2) {
		values[pair[0]], _ = strconv.Atoi(pair[len(pair)-1])
	}
	sparesScripts := strings.HasPrefix(infoField(info, "redis_version"), "6.")
	if sparesScripts || values["min-replicas-max-lag"] == 0 {
		return 0
	}
	return values["min-replicas-to-write"]
}
