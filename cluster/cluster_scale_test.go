package cluster_test

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/testkit/memnet"
	"github.com/peerhq/peer/internal/testkit/slow"
)

func long() bool { return slow.LongEnabled() }

// TestScaleKeepsConvergenceTimeAndTrafficWithinLimits runs joins, changes and failures in clusters of increasing size, in virtual time, with
// ten services per host and 1 ms links. The runs with 512 and 1,000 members skip the partition.
// They take minutes and several gigabytes, so they run only on demand:
//
//	PEER_TEST_TIER=long go test -run TestScale -v -timeout 2h ./cluster
func TestScaleKeepsConvergenceTimeAndTrafficWithinLimits(t *testing.T) {
	slow.LargeSimulation(t)
	sizes := []int{8, 32, 72} // above 64, changes are relayed instead of sent to all
	if long() {
		sizes = []int{8, 32, 128, 512, 1000}
	}
	for _, n := range sizes {
		t.Run(fmt.Sprint(n), func(t *testing.T) { inWorld(t, func(t *testing.T, w *world) { scale(t, w, n) }) })
	}
}

// maxRecordCopies limits the total number of records with services across all views, because all
// members share one process. With more than 256 members, only the first hosts run services.
const maxRecordCopies = 1 << 16

// idleBytes bounds the bytes per second that an idle peer sends, headers included, at any cluster
// size.
const idleBytes = 1200

// backlogDuration returns an upper bound on how long memberlist keeps gossiping after n members
// start at once. Each member rebroadcasts each new member twice per decimal digit of n. Gossip,
// pings and acks carry 26 such messages per second (measured with 512 members); the bound assumes
// 22.
func backlogDuration(n int) time.Duration {
	repeats := 2 * int(math.Ceil(math.Log10(float64(n+1))))
	return time.Duration(n*repeats) * time.Second / 22
}

// idle measures the peers' traffic while nothing changes. It first waits for memberlist's startup
// backlog to drain.
func idle(t *testing.T, ps []*peer) {
	sent := func() (sum uint64) {
		for _, p := range ps {
			c := p.host.Counters()
			sum += c.PacketBytes + 42*c.Packets + c.StreamBytes
		}
		return sum
	}
	measure := func(d time.Duration) (bytesPerSecond float64) {
		before := sent()
		time.Sleep(d)
		return float64(sent()-before) / d.Seconds() / float64(len(ps))
	}
	const step = 15 * time.Second
	var draining []int
	for left := max(time.Minute, backlogDuration(len(ps))); left > 0; left -= step {
		draining = append(draining, int(measure(step)))
	}
	t.Logf("after the start, in steps of %v, each sends %v bytes a second", step, draining)
	rate := measure(3 * time.Minute)
	t.Logf("idle, each sends %.0f bytes a second", rate)
	if rate > idleBytes {
		t.Errorf("each idle member sends %.0f bytes a second, want at most %d", rate, idleBytes)
	}
}

func scale(t *testing.T, w *world, n int) {
	wide := time.Duration(max(1, n/128)) // allow more time for gossip above 128 members
	var ps []*peer
	offered := 0
	for i := range n {
		services := 10
		if i*n >= maxRecordCopies {
			services = 0
		}
		offered += services
		ps = append(ps, w.start(fmt.Sprintf("p%03d", i), i, seeds(0), withServices(services)))
	}
	took := w.within(wide*5*time.Second, "all members see each other", func() bool {
		return all(ps, func(p *peer) bool { return p.View().Count(cluster.Alive) == n })
	})
	t.Logf("%d started at once: all saw all after %v", n, took)
	time.Sleep(15 * time.Second)
	if n <= 32 || long() {
		idle(t, ps)
	}

	ps = append(ps, w.start("late", n, seeds(n/2), withServices(10)))
	unaware := func() (some int) {
		for _, o := range ps {
			if stateOf(o, "late") != "alive" {
				some++
			}
		}
		return some
	}
	limit := 100 * time.Millisecond
	passed := 0
	if n > 17 { // too many to contact directly, so the rest learn by gossip
		limit = wide * time.Second
		passed = 1
	}
	took = w.within(limit, "at most one member is unaware of the new member", func() bool { return unaware() <= passed })
	// Members that missed the gossip catch up within a few acks.
	took += w.within(10*time.Second, "every member knows the new member", func() bool { return unaware() == 0 })
	t.Logf("one joined: all saw it after %v", took)
	late := ps[n]
	took += w.within(5*time.Second, "the new member has joined", func() bool { return late.Stats().Joined })
	if got := servicesKnown(late); got != offered+10 {
		t.Errorf("the new member reported Joined with %d of %d services known, want all", got, offered+10)
	}
	t.Logf("it knew all services after %v", took)
	settle()

	t.Logf("a change of health: in every view after %v", failService(t, w, ps, ps[1], 100*time.Millisecond))
	settle()

	// lose applies a fault to the victim, and returns how long the first and the last of the other
	// members took to remove it from rotation.
	lose := func(victim int, limit time.Duration, how func(*memnet.Host)) (first, last time.Duration) {
		v := ps[victim]
		ps = slices.Delete(ps, victim, victim+1)
		how(v.host)
		start := time.Now()
		out := func(o *peer) bool { return gone(o, v.cfg.Name) }
		w.within(limit, "the lost member is out of rotation in one view", func() bool { return slices.ContainsFunc(ps, out) })
		first = time.Since(start)
		w.within(limit-first, "the lost member is out of rotation in every view", func() bool { return all(ps, out) })
		return first, time.Since(start)
	}
	first, last := lose(n/3, 100*time.Millisecond, (*memnet.Host).Crash)
	t.Logf("one killed: out of the first view after %v, of every view after %v", first, last)
	settle()
	first, last = lose(2*n/3, 2*time.Second, (*memnet.Host).PowerOff)
	t.Logf("one silent: out of the first view after %v, of every view after %v", first, last)
	time.Sleep(30 * time.Second)
	if b := falseAccusations(ps, fmt.Sprintf("p%03d", n/3), fmt.Sprintf("p%03d", 2*n/3), fmt.Sprintf("p%03d", 2*n/3+1)); len(b) > 0 {
		t.Errorf("%d views changed unexpectedly, want none; first change: %s", len(b), b[0])
	}
	if n > 128 {
		return
	}

	var a, b []*memnet.Host
	for i, p := range ps {
		if i%2 == 0 {
			a = append(a, p.host)
		} else {
			b = append(b, p.host)
		}
	}
	w.net.Cut(a, b)
	time.Sleep(time.Minute)
	w.net.Heal()
	took = w.within(wide*3*time.Second, "the cluster converges again", func() bool {
		return all(ps, func(p *peer) bool { return p.View().Count(cluster.Alive) == len(ps) })
	})
	t.Logf("cut in halves for a minute: whole %v after", took)
}
