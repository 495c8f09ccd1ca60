package e2e

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/shard"
	"github.com/peerhq/peer/internal/app/elector/rules"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/testcluster"
)

const shardTTL = 3 * time.Second

// balancedAfterStart is the time limit for candidates that start together. A shard that has bounced
// between them moves within a second after the delay, and awaitBalanced then watches it for 300 ms.
const balancedAfterStart = rules.FirstYieldDelay + 2*time.Second

// shardCluster runs candidates for the shards of "work", and records the owners of each shard.
type shardCluster struct {
	*World
	shards  int
	members map[*Node]*candidate
	work    func(n *Node, s shard.Shard) error // Run returns any error from work
	edit    func(n *Node, cfg *shard.Config)   // may change a candidate's configuration

	mu      sync.Mutex
	history [][]*holdSpan
}

type candidate struct {
	*shard.Group
	locks *lockclient.Client
}

func newShardCluster(w *World, shards, hosts int) (*shardCluster, []*Node) {
	w.StartRedis()
	nodes := w.StartMany(hosts)
	w.Whole(nodes, 10*time.Second)
	f := &shardCluster{World: w, shards: shards, members: map[*Node]*candidate{}, history: make([][]*holdSpan, shards)}
	w.Cleanup(f.check)
	return f, nodes
}

func (f *shardCluster) try(n *Node, shards int) error {
	locks := lockClient(f.World, lockclient.Config{TTL: shardTTL, Dial: n.Dial})
	cfg := shard.Config{
		Name: "work", Shards: shards, Agent: n.Client(), Locks: shard.InRedis(locks),
		Run: func(ctx context.Context, s shard.Shard) (err error) {
			b := &holdSpan{by: n.Name, fence: s.Fence, from: time.Now()}
			f.mu.Lock()
			f.history[s.Index] = append(f.history[s.Index], b)
			work := f.work
			f.mu.Unlock()
			if work != nil {
				err = work(n, s)
			}
			if err == nil {
				<-ctx.Done()
			}
			f.mu.Lock()
			defer f.mu.Unlock()
			b.till = time.Now()
			return err
		},
	}
	if f.edit != nil {
		f.edit(n, &cfg)
	}
	g, err := shard.Start(f.Context(), cfg)
	if err == nil {
		f.members[n] = &candidate{g, locks}
		f.Cleanup(func() { locks.Abandon(); g.Close() })
	}
	return err
}

func (f *shardCluster) startCandidates(nodes ...*Node) {
	f.Helper()
	for _, n := range nodes {
		if err := f.try(n, f.shards); err != nil {
			f.Fatal(err)
		}
	}
}

// crash ends the candidate on n without releasing its locks.
func (f *shardCluster) crash(n *Node) {
	f.members[n].locks.Abandon()
	f.members[n].Close()
	delete(f.members, n)
}

// check fails the test if a shard had two owners at once, or its fencing token decreased.
func (f *shardCluster) check() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for s, h := range f.history {
		for i := 1; i < len(h); i++ {
			a := h[i-1]
			b := h[i]
			overlap := a.till.IsZero() || b.from.Before(a.till)
			fenceReused := b.fence == a.fence && b.by != a.by
			if overlap || b.fence < a.fence || fenceReused {
				f.Errorf("shard %d was owned by %+v and then by %+v, want no overlap, and a higher fence for each new owner", s, *a, *b)
			}
		}
	}
}

// awaitBalanced waits until the shards are stable and evenly spread over nodes. It returns the
// number of moves since the given time, and the longest time that a moving shard had no owner.
func (f *shardCluster) awaitBalanced(since time.Time, nodes []*Node, within time.Duration) (moves int, gap time.Duration) {
	f.Helper()
	f.Eventually(within, "the shards are spread evenly", func() error {
		f.mu.Lock()
		defer f.mu.Unlock()
		counts := map[string]int{}
		for s, h := range f.history {
			if len(h) == 0 || !h[len(h)-1].till.IsZero() || time.Since(h[len(h)-1].from) < 300*ms {
				return fmt.Errorf("shard %d has no steady owner", s)
			}
			counts[h[len(h)-1].by]++
		}
		for _, n := range nodes {
			if c := counts[n.Name]; c < f.shards/len(nodes) || c > (f.shards+len(nodes)-1)/len(nodes) {
				return fmt.Errorf("got %v", counts)
			}
			delete(counts, n.Name)
		}
		if len(counts) > 0 {
			return fmt.Errorf("also owned by %v", counts)
		}
		return nil
	})
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, h := range f.history {
		for i := 1; i < len(h); i++ {
			if !h[i].from.Before(since) {
				moves++
				gap = max(gap, h[i].from.Sub(h[i-1].till))
			}
		}
	}
	return moves, gap
}

// Each change moves few shards, and leaves none without an owner for long.
func TestFewShardsMoveWhenCandidatesChange(t *testing.T) {
	for _, size := range []struct{ shards, hosts int }{{12, 4}, {64, 5}, {1000, 30}} {
		t.Run(fmt.Sprintf("shards=%d,hosts=%d", size.shards, size.hosts), func(t *testing.T) {
			if size.hosts > 5 && !long() {
				t.Skip("takes minutes: PEER_TEST_TIER=long")
			} else if size.hosts > 4 {
				slow.Simulation(t)
			}
			testcluster.Virtual(t, func(w *World) {
				f, nodes := newShardCluster(w, size.shards, size.hosts)
				last := nodes[size.hosts-1]
				share := (size.shards + size.hosts - 1) / size.hosts
				rest := testcluster.Without(nodes, last)
				f.startCandidates(rest...)
				f.awaitBalanced(time.Now(), rest, balancedAfterStart)
				for _, step := range []struct {
					what  string
					do    func()
					after []*Node
					gap   time.Duration
				}{
					{"join", func() { f.startCandidates(last) }, nodes, 100 * ms},
					{"drain", func() { noError(w, last.Client().Drain(w.Context(), "", "test")) }, rest, 100 * ms},
					{"undrain", func() { noError(w, last.Client().Undrain(w.Context(), "")) }, nodes, 100 * ms},
					{"stop", func() { noError(w, f.members[last].Close()) }, rest, 100 * ms},
					{"start", func() { f.startCandidates(last) }, nodes, 100 * ms},
					{"power loss", func() { last.PowerOff(); f.crash(last) }, rest, shardTTL + 100*ms},
				} {
					start := time.Now()
					step.do()
					moves, gap := f.awaitBalanced(start, step.after, step.gap+2*time.Second)
					w.Logf("%s: %d moves, at most %v without an owner, even after %v", step.what, moves, gap, time.Since(start)-300*ms)
					if moves < size.shards/size.hosts || moves > share+share/4 || gap > step.gap {
						w.Errorf("%s: %d shards moved and a shard had no owner for %v, want about %d moves and at most %v", step.what, moves, gap, share, step.gap)
					}
				}
				for i := range 20 { // every candidate must report the recorded owner
					key := strconv.Itoa(i)
					h := f.history[api.ShardOf(key, size.shards)]
					if o, ok := f.members[rest[i%len(rest)]].Owner(key); !ok || o.Node != h[len(h)-1].by || o.Fence != h[len(h)-1].fence {
						w.Errorf("the owner of %s is %+v, want %+v", key, o, *h[len(h)-1])
					}
				}
			})
		})
	}
}

// The number of idle Redis commands and the time to rebalance grow at most linearly with the number
// of shards.
func TestShardsScaleLinearly(t *testing.T) {
	slow.Simulation(t)
	var commands [2]int
	var took [2]time.Duration
	for i, shards := range []int{6, 60} {
		testcluster.Virtual(t, func(w *World) {
			f, nodes := newShardCluster(w, shards, 3)
			f.startCandidates(nodes[:2]...)
			f.awaitBalanced(time.Now(), nodes[:2], balancedAfterStart)
			start := time.Now()
			f.startCandidates(nodes[2])
			f.awaitBalanced(start, nodes, 5*time.Second)
			took[i] = time.Since(start) - 300*ms
			redis := w.Redis.(*testredis.Simulated).Mini()
			before := redis.CommandCount()
			w.Sleep(2 * shardTTL)
			commands[i] = redis.CommandCount() - before
		})
	}
	t.Logf("idle commands %v, rebalanced after %v", commands, took)
	if commands[0] == 0 || commands[1] > 11*commands[0] || took[1] > 10*took[0] { // renewals have jitter
		t.Error("the cost grows more than linearly with the number of shards")
	}
}

func noError(w *World, err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

// Gossip never revokes a lock, so a flapping host's shards move away and back at most once.
func TestShardsStayOnAFlappingHost(t *testing.T) {
	slow.Simulation(t)
	testcluster.Virtual(t, func(w *World) {
		f, nodes := newShardCluster(w, 8, 4)
		f.startCandidates(nodes...)
		f.awaitBalanced(time.Now(), nodes, balancedAfterStart)
		start := time.Now()
		for range 3 {
			w.Cut(nodes[:1], nodes[1:])
			w.Sleep(4 * time.Second)
			w.Heal()
			w.Sleep(2 * time.Second)
		}
		w.Whole(nodes, 3*time.Minute)
		if moves, _ := f.awaitBalanced(start, nodes, 5*time.Second); moves > 4 {
			w.Errorf("shards moved %d times, want at most the flapping host's two shards to move away and back", moves)
		}
	})
}

// A shard that fails on only one host moves to another.
func TestShardsLeaveAFailingHost(t *testing.T) {
	slow.Simulation(t)
	testcluster.Virtual(t, func(w *World) {
		f, nodes := newShardCluster(w, 2, 2)
		starts := 0
		f.work = func(n *Node, _ shard.Shard) error {
			if n != nodes[0] {
				return nil
			}
			f.mu.Lock()
			defer f.mu.Unlock()
			starts++
			return errors.New("no disk")
		}
		f.startCandidates(nodes...)
		w.Sleep(time.Minute)
		_, gap := f.awaitBalanced(time.Now().Add(-50*time.Second), nodes[1:], time.Second)
		if starts < 4 || starts > 25 || gap > 100*ms {
			w.Errorf("the failing worker started %d times in a minute (want 4 to 25), and a shard had no owner for %v (want at most 100ms)", starts, gap)
		}
	})
}

// When workers keep failing on two of three hosts, as after a bad release, all shards move to the
// third host. Both failing hosts report the reason.
func TestShardsLeaveTwoFailingHosts(t *testing.T) {
	testcluster.Virtual(t, func(w *World) {
		f, nodes := newShardCluster(w, 6, 3)
		var log strings.Builder
		logger := hclog.New(&hclog.LoggerOptions{Output: &log})
		f.edit = func(_ *Node, cfg *shard.Config) { cfg.Logger = logger }
		f.work = func(n *Node, _ shard.Shard) error {
			if n == nodes[0] {
				return nil
			}
			time.Sleep(time.Second)
			return errors.New("no disk")
		}
		f.startCandidates(nodes...)
		w.Sleep(5 * time.Second)
		f.awaitBalanced(time.Now(), nodes[:1], 3*time.Second)
		set, err := nodes[0].Client().ShardSet(w.Context(), "work")
		noError(w, err)
		for _, host := range set.Hosts[1:] {
			if host.Ineligible != api.IneligibleFailing || !strings.Contains(host.Reason, "no disk") {
				w.Errorf("ShardSet lists the host %+v, want IneligibleFailing with the reason \"no disk\"", host)
			}
		}
		for _, n := range nodes {
			noError(w, f.members[n].Close())
		}
		if n := strings.Count(log.String(), "gets work only if no other host can do it: its workers keep failing"); n != 2 {
			w.Errorf("%d candidates say that they fail, want 2:\n%s", n, &log)
		}
	})
}

// A shard whose check stops passing moves after FailoverAfter. The other shard on that host stays
// in place.
func TestShardsFailOverWhenTheyHang(t *testing.T) {
	testcluster.Virtual(t, func(w *World) {
		f, nodes := newShardCluster(w, 4, 2)
		var hung atomic.Int64
		hung.Store(-1)
		f.edit = func(n *Node, cfg *shard.Config) {
			cfg.FailoverAfter = 3 * time.Second
			cfg.Check = func(ctx context.Context, i int) error {
				if n == nodes[0] && int64(i) == hung.Load() {
					<-ctx.Done()
				}
				return ctx.Err()
			}
		}
		f.startCandidates(nodes...)
		f.awaitBalanced(time.Now(), nodes, balancedAfterStart)
		last := func(i int) holdSpan {
			f.mu.Lock()
			defer f.mu.Unlock()
			return *f.history[i][len(f.history[i])-1]
		}
		victim := 0
		for last(victim).by != nodes[0].Name {
			victim++
		}
		start := time.Now()
		hung.Store(int64(victim))
		w.Sleep(5 * time.Second)
		for i := range f.shards {
			b := last(i)
			after := b.from.Sub(start)
			if i == victim && (b.by != nodes[1].Name || after < 2*time.Second || after > 3100*ms) {
				w.Errorf("the hung shard restarted on %s after %v, want it on the other host after 2s to 3.1s", b.by, after)
			}
			if i != victim && after > 0 {
				w.Errorf("the healthy shard %d was restarted", i)
			}
		}
	})
}

func TestConflictingShardCountIsRejected(t *testing.T) {
	testcluster.Virtual(t, func(w *World) {
		f, nodes := newShardCluster(w, 4, 2)
		f.startCandidates(nodes[0])
		f.awaitBalanced(time.Now(), nodes[:1], time.Second)
		start := time.Now()
		if err := f.try(nodes[1], 3); !errors.Is(err, shard.ErrShardCount) {
			w.Errorf("joining with a different shard count = %v, want ErrShardCount", err)
		}
		if err := f.try(nodes[1], api.MaxShards+1); err == nil {
			w.Error("too many shards are accepted")
		}
		w.Cut(nodes[:1], nodes[1:])
		w.Sleep(3 * time.Second)
		noError(w, f.try(nodes[1], 3))
		w.Sleep(3 * shardTTL)
		f.mu.Lock()
		for s, h := range f.history {
			if len(h) != 1 {
				w.Errorf("shard %d was started %d times during the partition, want 1", s, len(h))
			}
		}
		f.mu.Unlock()
		w.Heal()
		select {
		case <-f.members[nodes[1]].Done():
		case <-time.After(time.Minute):
		}
		if err := f.members[nodes[1]].Close(); !errors.Is(err, shard.ErrShardCount) {
			w.Errorf("Close of the younger candidate after the partition = %v, want ErrShardCount", err)
		}
		if moves, _ := f.awaitBalanced(start, nodes[:1], time.Second); moves != 0 {
			w.Errorf("%d shards moved, want 0", moves)
		}
	})
}

// Under random partitions, pauses, restarts and Redis outages, no shard ever has two owners, and
// every shard ends up with one.
func TestShardNeverHasTwoOwnersUnderRandomFaults(t *testing.T) {
	slow.Simulation(t)
	for seed := range uint64(3) {
		testcluster.Virtual(t, func(w *World) {
			rng := rand.New(rand.NewPCG(seed, 0))
			f, nodes := newShardCluster(w, 10, 5)
			f.startCandidates(nodes...)
			for range 12 {
				rng.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
				n := nodes[0]
				during := time.Duration(rng.Int64N(int64(2 * shardTTL)))
				faults := map[string][2]func(){
					"partition": {func() { w.Cut(nodes[:2], nodes[2:]) }, w.Heal},
					"cable":     {func() { w.Net().Isolate(n.Host()) }, w.Heal},
					"pause":     {n.Pause, n.Resume},
					"stall":     {w.Redis.Stall, w.Redis.Heal},
					"refusal":   {w.Redis.Cut, w.Redis.Heal},
					"restart":   {func() { n.Kill(); f.crash(n) }, func() { n.Restart(nil); w.Whole(nodes, 10*time.Minute); f.startCandidates(n) }},
				}
				fault := faults[slices.Sorted(maps.Keys(faults))[rng.IntN(len(faults))]]
				fault[0]()
				w.Sleep(during)
				fault[1]()
				w.Sleep(time.Duration(rng.Int64N(int64(time.Second))))
			}
			w.Whole(nodes, 10*time.Minute)
			moves, _ := f.awaitBalanced(time.Time{}, nodes, 10*time.Second)
			w.Logf("seed %d: %d moves", seed, moves)
		})
	}
}
