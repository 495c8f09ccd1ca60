package servertest_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// contendedTTL is short, because each fault of the primary costs that long. A stall of a busy machine
// may end a lease, which the checks allow.
const contendedTTL = 1500 * time.Millisecond

// contendedLocks has the number of holders that each lock allows.
var contendedLocks = map[string]int{"lock": 1, "semaphore": 2}

// A holdSpan is the time in which a worker could rely on a lock.
type holdSpan struct {
	lock, worker        string
	fence               uint64
	asked, granted, end time.Time
}

func (s holdSpan) String() string {
	const layout = "15:04:05.000"
	return fmt.Sprintf("%s from %s to %s with the fence %d", s.worker, s.granted.Format(layout), s.end.Format(layout), s.fence)
}

// A contest is a trio with Sentinels, and workers on each host that compete for contendedLocks.
type contest struct {
	*trio
	random  testenv.Rand
	workers []string

	mu    sync.Mutex
	spans []*holdSpan
}

// An access returns the configurations of the clients on h: one with a URL, and one with its own client.
type access func(d *trio, h *redisHost) []lockclient.Config

func throughSentinels(d *trio, h *redisHost) []lockclient.Config {
	addrs := []string{d.hosts[0].sentinelAddr, d.hosts[1].sentinelAddr, d.hosts[2].sentinelAddr}
	return []lockclient.Config{
		{URL: "redis+sentinel://" + strings.Join(addrs, ",") + "/main", Dial: h.Dial},
		h.withClient(redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "main", SentinelAddrs: addrs, Dialer: h.Dial})),
	}
}

// throughHAProxy starts a proxy on h, so a host that is cut off keeps using its own Redis.
func throughHAProxy(d *trio, h *redisHost) []lockclient.Config {
	settings := fmt.Sprintf("  source %s\n  timeout connect 1s\n  timeout check 1s\n  option tcp-check\n", h.IP)
	var servers []string
	for _, server := range d.hosts {
		servers = append(servers, server.addr+" check")
	}
	addr, _ := runHAProxy(d.t, settings, servers)
	return []lockclient.Config{connections[0].config(h, addr), connections[1].config(h, addr)}
}

// runContest injects faults in that order, and checks what the workers held. stream selects the random
// numbers.
func runContest(t *testing.T, stream int, via access, faults iter.Seq[redisFault]) {
	c := &contest{trio: startTrio(t), random: testenv.NewRand(stream)}
	c.startSentinels()
	ctx, stop := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer func() { // a run that is stuck may have had an overlap too
		stop()
		wg.Wait()
		c.check()
	}()
	for _, h := range c.hosts {
		for i, cfg := range via(c.trio, h) {
			client := h.startClient(cfg, contendedTTL)
			for _, lock := range []string{"lock", "semaphore"} {
				worker := fmt.Sprintf("%v/%s/%s", h, connections[i].name, lock)
				c.workers = append(c.workers, worker)
				random := testenv.NewRand(100*stream + len(c.workers))
				wg.Go(func() { c.work(ctx, client, holdSpan{lock: lock, worker: worker}, random) })
			}
		}
	}
	c.hosts[0].skipPause()
	c.awaitGrants()
	for fault := range faults {
		primary := c.awaitConverged()
		replicas := c.replicasOf(primary)
		first := c.random.IntN(2)
		roles := roles{primary: primary, chosen: replicas[first], other: replicas[1-first]}
		t.Logf("%s: %s (the primary is %v, the chosen replica %v)", time.Now().Format("15:04:05.000"), fault.name, primary, roles.chosen)
		fault.inject(c, roles)
	}
	c.awaitConverged()
	repaired := time.Now()
	for _, worker := range c.workers {
		awaitServers(t, worker+" gets its lock after the last fault", func() bool {
			return c.count(func(s *holdSpan) bool { return s.worker == worker && s.granted.After(repaired) }) > 0
		})
	}
}

// work acquires and releases the lock of template until ctx is done.
func (c *contest) work(ctx context.Context, client *lockclient.Client, template holdSpan, random testenv.Rand) {
	var opts []lockclient.Option
	if slots := contendedLocks[template.lock]; slots > 1 {
		opts = append(opts, lockclient.Slots(slots))
	}
	for ctx.Err() == nil {
		span := template
		span.asked = time.Now()
		l, err := client.Acquire(ctx, span.lock, opts...)
		if err != nil {
			if !errors.As(err, new(*lockclient.UnavailableError)) && ctx.Err() == nil {
				c.t.Errorf("%s: Acquire = %v, want a lock or an *UnavailableError", span.worker, err)
			}
			pause(ctx, contendedTTL/10)
			continue
		}
		span.granted = time.Now()
		span.fence = l.Fence()
		c.mu.Lock()
		c.spans = append(c.spans, &span)
		c.mu.Unlock()

		length := random.Duration(contendedTTL / 20)
		if random.IntN(8) == 0 { // some holds need renewals
			length = random.Duration(contendedTTL)
		}
		pause(ctx, length)
		// A worker that is told of a loss may take until its deadline to stop, so that time counts too.
		span.end = time.Now()
		if !l.Valid() {
			span.end = l.Deadline()
		}
		_ = l.Release(ctx) // fails during many of the faults
	}
}

func (c *contest) count(match func(*holdSpan) bool) (n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.spans {
		if match(s) {
			n++
		}
	}
	return n
}

// awaitGrants waits until each lock has been granted a few more times. A fence is the time of its grant
// in µs, so a grant that is already on its way does not count.
func (c *contest) awaitGrants() {
	c.t.Helper()
	now := uint64(time.Now().UnixMicro())
	for lock := range contendedLocks {
		awaitServers(c.t, "work under the "+lock+" resumes", func() bool {
			return c.count(func(s *holdSpan) bool { return s.lock == lock && s.fence > now }) >= 3
		})
	}
}

// check fails the test if a lock had too many holders, or a fence did not rise. The workers have ended.
func (c *contest) check() {
	slices.SortFunc(c.spans, func(a, b *holdSpan) int { return a.granted.Compare(b.granted) })
	for lock, slots := range contendedLocks {
		var holding []*holdSpan
		var highest holdSpan // has the highest fence of the holds that have ended
		grants := 0
		for _, s := range c.spans {
			if s.lock != lock || !s.end.After(s.granted) { // a stalled worker may get a lease that has run out
				continue
			}
			grants++
			holding = slices.DeleteFunc(holding, func(earlier *holdSpan) bool {
				ended := !earlier.end.After(s.granted)
				if ended && earlier.fence > highest.fence {
					highest = *earlier
				}
				return ended
			})
			holding = append(holding, s)
			if len(holding) > slots {
				c.t.Errorf("the %s had %d holders at once, want at most %d: %v", lock, len(holding), slots, holding)
			}
			// The slots of a semaphore are granted side by side, and their replies may overtake each other.
			ordered := slots == 1 || highest.granted.Before(s.asked)
			if ordered && s.fence <= highest.fence {
				c.t.Errorf("the fence of the %s did not rise: %v, and then %v", lock, highest, s)
			}
		}
		c.t.Logf("seed %d: %d grants of the %s", slow.Seed(), grants, lock)
	}
}

// roles are the hosts of a trio before a fault.
type roles struct {
	primary *redisHost
	chosen  *redisHost // the replica that fails or is promoted
	other   *redisHost
}

// A redisFault is injected, lasts until work has resumed, and is repaired.
type redisFault struct {
	name   string
	inject func(c *contest, r roles)
}

var redisFaults = []redisFault{
	{"the primary is killed", func(c *contest, r roles) {
		c.failOver(r, r.primary.server.Kill)
		r.primary.restartEmpty(nil)
	}},
	{"the primary is paused", func(c *contest, r roles) {
		c.failOver(r, r.primary.server.Pause)
		r.primary.server.Resume()
	}},
	{"the primary is cut off", func(c *contest, r roles) {
		c.failOver(r, func() { c.net.Isolate(r.primary.Host) })
		c.net.Reconnect(r.primary.Host)
	}},
	{"the primary is cut off, and its successor lags", func(c *contest, r roles) {
		c.failOver(r, func() {
			c.net.Isolate(r.chosen.Host)
			c.awaitGrants()
			c.net.Isolate(r.primary.Host)
			c.net.Reconnect(r.chosen.Host)
		})
		c.net.Reconnect(r.primary.Host)
	}},
	{"a Sentinel replaces a healthy primary", func(c *contest, r roles) {
		c.prefer(r)
		awaitServers(c.t, "the Sentinel starts the failover", func() bool {
			return r.other.sentinel.Do(c.t.Context(), "SENTINEL", "FAILOVER", "main").Err() == nil || c.primaryFor(r.other) == r.chosen
		})
		c.awaitPromotion(r)
		c.awaitGrants()
	}},
	{"the primary restarts empty", func(c *contest, r roles) {
		r.primary.restartEmpty(nil)
		c.awaitGrants()
	}},
	{"the primary restarts from an old snapshot", func(c *contest, r roles) {
		awaitServers(c.t, "no sync keeps the primary from saving", func() bool { return r.primary.admin.Save(c.t.Context()).Err() == nil })
		c.awaitGrants()
		r.primary.restart(nil)
		c.awaitGrants()
	}},
	{"the primary is flushed", func(c *contest, r roles) {
		r.primary.server.Do("FLUSHALL")
		c.awaitGrants()
	}},
	{"a replica is killed, and the other is paused", func(c *contest, r roles) {
		r.chosen.server.Kill()
		c.awaitGrants()
		r.other.server.Pause()
		time.Sleep(c.random.Duration(2 * contendedTTL))
		r.other.server.Resume()
		c.awaitGrants()
		r.chosen.restartEmpty(r.primary)
	}},
}

// prefer leaves the other replica's Sentinel only the chosen replica to promote.
func (c *contest) prefer(r roles) {
	c.t.Helper()
	r.chosen.server.Do("CONFIG", "SET", "replica-priority", "100")
	r.other.server.Do("CONFIG", "SET", "replica-priority", "0")
	awaitServers(c.t, "the Sentinel knows which replica to promote", func() bool {
		chosen := r.other.sentinelSees(r.chosen)
		eligible := chosen["flags"] == "slave" && chosen["master-link-status"] == "ok" && chosen["slave-priority"] == "100"
		return eligible && r.other.sentinelSees(r.other)["slave-priority"] == "0"
	})
}

// failOver calls fail, which takes the primary away, and waits until work resumes at the chosen replica.
func (c *contest) failOver(r roles, fail func()) {
	c.t.Helper()
	c.prefer(r)
	fail()
	r.other.setDownAfter(hastyDownAfter)
	c.awaitPromotion(r)
	r.other.setDownAfter(patientDownAfter)
	c.awaitGrants()
}

func (c *contest) awaitPromotion(r roles) {
	c.t.Helper()
	awaitServers(c.t, "the Sentinel promotes "+r.chosen.name, func() bool { return c.primaryFor(r.other) == r.chosen })
}

// runEachFault injects each of redisFaults once, in a seeded order, divided among parallel contests.
func runEachFault(t *testing.T, via access) {
	const faultsPerContest = 3
	faults := slices.Clone(redisFaults)
	testenv.NewRand(0).Shuffle(len(faults), func(i, j int) { faults[i], faults[j] = faults[j], faults[i] })
	for i, share := range slices.Collect(slices.Chunk(faults, faultsPerContest)) {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			t.Parallel()
			runContest(t, i+1, via, slices.Values(share))
		})
	}
}

// Three hosts run Redis, Sentinel and workers. Through every fault no lock has too many holders, fences
// rise, and work resumes.
func TestMajorityKeepsLocksExclusiveWithSentinels(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	runEachFault(t, throughSentinels)
}

func TestHAProxyKeepsLocksExclusiveWithMajority(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	runEachFault(t, throughHAProxy)
}

// Faults follow one another at random for the duration in PEER_TEST_SOAK, by default a minute.
func TestRandomFailoversKeepLocksExclusive(t *testing.T) {
	slow.Search(t)
	length := locktest.Must[time.Duration](t)(time.ParseDuration(cmp.Or(os.Getenv("PEER_TEST_SOAK"), "1m")))
	random := testenv.NewRand(0)
	end := time.Now().Add(length)
	runContest(t, 1, throughSentinels, func(yield func(redisFault) bool) {
		for time.Now().Before(end) && yield(redisFaults[random.IntN(len(redisFaults))]) {
			time.Sleep(random.Duration(contendedTTL))
		}
	})
}

// The tests of Config.MajorityOf also pass with the oldest Redis that has all features, and with
// Valkey. .ci/newest runs them with the newest Redis.
func TestOtherServersPassTheMajorityTests(t *testing.T) {
	slow.Full(t) // not parallel: each run starts dozens of servers
	for _, program := range []string{"redis6-server", "valkey-server"} {
		t.Run(program, func(t *testing.T) {
			runWithServer(t, program, "^TestMajority", "TestMajorityKeepsLocksExclusiveWithSentinels")
		})
	}
}
