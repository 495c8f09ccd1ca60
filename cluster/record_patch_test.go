package cluster_test

import (
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/testkit/memnet"
	"github.com/peerhq/peer/internal/testkit/slow"
)

// withServices configures a member with n typical services.
func withServices(n int) func(*cluster.Config) {
	return func(c *cluster.Config) { c.Services = cluster.UsualServices(n) }
}

// startWithServices starts members with the given number of services each, and waits until every
// member knows all services.
func startWithServices(w *world, members, services int) (ps []*peer) {
	for i := range members {
		ps = append(ps, w.start(fmt.Sprintf("p%02d", i), i, seeds(0), withServices(services)))
	}
	w.within(10*time.Second, "all members know all services", func() bool {
		return all(ps, func(p *peer) bool { return servicesKnown(p) == members*services })
	})
	return ps
}

// noisyTags returns n tags of 200 bytes that cannot be compressed.
func noisyTags(n int) map[string]string {
	tags := map[string]string{}
	random := rand.NewChaCha8([32]byte{})
	for i := range n {
		b := make([]byte, 100)
		_, _ = random.Read(b)
		tags[fmt.Sprint("tag-", i)] = hex.EncodeToString(b)
	}
	return tags
}

func servicesKnown(p *peer) (n int) {
	for _, m := range p.View().Members {
		n += len(m.Services)
	}
	return n
}

// failService marks p's first service as critical, and returns how long the change took to reach
// all of ps.
func failService(t *testing.T, w *world, ps []*peer, p *peer, limit time.Duration) time.Duration {
	t.Helper()
	services := slices.Clone(p.Self().Services)
	services[0].Health = "critical"
	if err := p.SetServices(services); err != nil {
		t.Fatal(err)
	}
	return w.within(limit, "all members know the change of health", func() bool { return seen(ps, p.cfg.Name, nil, services) })
}

// A health change reaches every member in a single network hop, without opening a connection,
// however large the record is.
func TestHealthChangeIsSentAsSmallPatch(t *testing.T) {
	for _, services := range []int{10, 300} {
		inWorld(t, func(t *testing.T, w *world) {
			ps := startWithServices(w, 5, services)
			time.Sleep(20 * time.Second)
			sent := func() (sum uint64) {
				for _, p := range ps {
					c := p.host.Counters()
					sum += c.PacketBytes + c.StreamBytes
				}
				return sum
			}
			before := sent()
			failService(t, w, ps, ps[1], 2*time.Millisecond)
			if each := (sent() - before) / 4; each > 600 {
				t.Errorf("with %d services the change took %d bytes for each member, want at most 600", services, each)
			}
		})
	}
}

// Two members that cannot reach each other get each other's changes through a third.
func TestChangeIsRelayedAroundBrokenLink(t *testing.T) {
	slow.WithoutRace(t)
	for _, services := range []int{1, 10, 300} {
		inWorld(t, func(t *testing.T, w *world) {
			ps := startWithServices(w, 5, services)
			w.net.Cut([]*memnet.Host{ps[3].host}, []*memnet.Host{ps[4].host})
			time.Sleep(20 * time.Second)
			failService(t, w, ps, ps[4], 10*time.Millisecond)
			tags := noisyTags(40)
			if err := ps[4].SetTags(tags); err != nil {
				t.Fatal(err)
			}
			w.within(time.Second, "all members know the tags", func() bool { return seen(ps, "p04", tags, ps[4].Self().Services) })
		})
	}
}

// A newcomer reports Joined only when it has all services, even if they take seconds to arrive.
func TestMemberReportsJoinedOnlyOnceItKnowsAllServices(t *testing.T) {
	slow.Simulation(t)
	inWorld(t, func(t *testing.T, w *world) {
		const members, services = 7, 300 // too many to fit in one table exchange
		startWithServices(w, members, services)
		time.Sleep(20 * time.Second)
		w.net.SetDefault(memnet.Link{Latency: 400 * time.Millisecond})
		late := w.start("late", members, seeds(0))
		w.within(20*time.Second, "the new member has joined", func() bool { return late.Stats().Joined })
		if got := servicesKnown(late); got != members*services {
			t.Errorf("the new member reported Joined with %d of %d services known, want all", got, members*services)
		}
	})
}
