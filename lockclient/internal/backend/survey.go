package backend

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/internal/base/redisconn"
	"github.com/peerhq/peer/lockclient/internal/failover"
)

// surveyTimeout bounds each round of a survey. It is twice what a TLS connection to another continent
// takes, and three rounds fit into the ten seconds that the doctor has for Redis.
const surveyTimeout = 2500 * time.Millisecond

// HasSentinels reports whether the URL lists Sentinels.
func (b *Backend) HasSentinels() bool { return b.sentinels != nil }

// Primary returns the address that the Sentinels have named, or else Addr. hint is empty, or follows
// any advice about that server.
func (b *Backend) Primary() (addr, hint string) {
	if b.sentinels == nil {
		return b.Addr, ""
	}
	addr = b.sentinels.describe()
	return addr, loopbackHint(addr)
}

// Survey asks the Sentinels in the URL what they know, and then any others that those report as up.
// HasSentinels must be true.
func (b *Backend) Survey(ctx context.Context) failover.Survey {
	s := b.sentinels
	out := failover.Survey{Name: s.name, NeedsManualSetup: s.needsManualSetup}
	for _, node := range s.listed {
		out.Sentinels = append(out.Sentinels, failover.Sentinel{Addr: node.rdb.Options().Addr, Listed: true})
	}
	inParallel(ctx, b, out.Sentinels, func(ctx context.Context, i int, answer failover.Sentinel) failover.Sentinel {
		return s.ask(ctx, s.listed[i].rdb, answer)
	})
	listed := len(out.Sentinels)
	for _, asked := range out.Sentinels[:listed] {
		for _, other := range asked.Others {
			isNew := !slices.ContainsFunc(out.Sentinels, func(s failover.Sentinel) bool { return out.Same(s.Addr, other.Addr()) })
			if isNew && other.IsUp() && len(out.Sentinels) < listed+maxDiscovered {
				out.Sentinels = append(out.Sentinels, failover.Sentinel{Addr: other.Addr()})
			}
		}
	}
	inParallel(ctx, b, out.Sentinels[listed:], func(ctx context.Context, _ int, answer failover.Sentinel) failover.Sentinel {
		rdb := s.newClient(answer.Addr)
		defer rdb.Close()
		return s.ask(ctx, rdb, answer)
	})
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	primary, _ := s.findPrimary(ctx) // a new client may not have chosen one yet
	out.Primary = primary.addr
	return out
}

// inParallel replaces each item with the result of f, unless that takes longer than surveyTimeout.
// go-redis does not end a read with its context, so a slow f finishes in the background.
func inParallel[T any](ctx context.Context, b *Backend, items []T, f func(ctx context.Context, i int, item T) T) {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	type result struct {
		index int
		item  T
	}
	results := make(chan result, len(items))
	for i, item := range items {
		b.tasks.Go(func() { results <- result{i, f(ctx, i, item)} })
	}
	for range items {
		select {
		case r := <-results:
			items[r.index] = r.item
		case <-ctx.Done():
			return
		}
	}
}

// ask completes answer, which has only an address, with what that Sentinel says.
func (s *sentinels) ask(ctx context.Context, rdb *redis.Client, answer failover.Sentinel) failover.Sentinel {
	view, _ := redisconn.AskSentinel(ctx, rdb, s.name) // what is missing is unknown
	answer.Primary = view.Primary
	answer.Unmonitored = view.Unmonitored
	answer.Master = view.Master
	answer.Others = view.Others
	answer.Replicas = view.Replicas
	answer.IPs = s.b.singleIPs(ctx, answer.Hosts())
	return answer
}

// singleIPs returns the address of each of hosts that is a name with only one. It leaves half of a
// round's time, so that slow DNS does not cost a Sentinel its answer.
func (b *Backend) singleIPs(ctx context.Context, hosts []string) map[string]string {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout/2)
	defer cancel()
	found := map[string]string{}
	for _, host := range hosts {
		_, notIP := netip.ParseAddr(host)
		if host == "" || notIP == nil || b.cfg.Lookup == nil {
			continue
		}
		if ips, _ := b.dialer.lookup(ctx, host); len(ips) == 1 {
			found[host] = ips[0].String()
		}
	}
	return found
}
