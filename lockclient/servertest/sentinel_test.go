package servertest_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// A failoverSet is three processes: a primary, its replica, and the Sentinel that promotes the
// replica when the primary is gone.
type failoverSet struct {
	t                          testing.TB
	primary, replica, sentinel *locktest.Server
}

func startFailoverSet(t testing.TB) *failoverSet {
	t.Helper()
	p := &failoverSet{t: t, primary: locktest.StartRedis(t)}
	host, port, _ := net.SplitHostPort(p.primary.Addr)
	p.replica = locktest.StartRedis(t, "--replicaof", host, port)
	p.sentinel = startSentinel(t, p.primary)
	p.awaitInSync()
	return p
}

// startSentinel starts a Sentinel that monitors primary under the name "main". The lines in more
// are appended to its configuration.
func startSentinel(t testing.TB, primary *locktest.Server, more ...string) *locktest.Server {
	t.Helper()
	host, port, _ := net.SplitHostPort(primary.Addr)
	s := locktest.StartRedis(t) // start a plain server first to find a free address
	conf := filepath.Join(s.Dir, "sentinel.conf")
	s.Kill()
	lines := fmt.Sprintf("sentinel monitor main %s %s 1\nsentinel down-after-milliseconds main 60000\nsentinel failover-timeout main 3000\n", host, port)
	if err := os.WriteFile(conf, []byte(lines+strings.Join(more, "\n")+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	_, sentinelPort, _ := net.SplitHostPort(s.Addr)
	s.Raw = []string{conf, "--sentinel", "--port", sentinelPort, "--bind", "127.0.0.1", "--dir", s.Dir}
	if err := s.Start(); err != nil {
		t.Fatal(err)
	}
	return s
}

func (p *failoverSet) url() string { return "redis+sentinel://" + p.sentinel.Addr + "/main" }

// await polls until ok returns true.
func (p *failoverSet) await(what string, ok func() bool) {
	p.t.Helper()
	for deadline := time.Now().Add(time.Minute); !ok(); {
		if time.Now().After(deadline) {
			p.t.Fatalf("timed out after a minute waiting for: %s", what)
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// awaitInSync waits until the replica is in sync and the Sentinel considers it eligible for
// promotion.
func (p *failoverSet) awaitInSync() {
	p.t.Helper()
	p.await("the replica is in sync", func() bool {
		return strings.Contains(fmt.Sprint(p.replica.Do("INFO", "replication")), "master_link_status:up")
	})
	p.await("the sentinel knows the replica", func() bool {
		v, err := p.sentinel.Admin().Do(context.Background(), "SENTINEL", "REPLICAS", "main").Slice()
		if err != nil {
			return false
		}
		text := strings.ReplaceAll(fmt.Sprint(v...), "master-link-status", "")
		return strings.Contains(text, p.replica.Addr) && !strings.Contains(text, "s_down") && !strings.Contains(text, "disconnected")
	})
}

// stopReplication makes the replica miss all further writes, the worst case for a failover.
func (p *failoverSet) stopReplication() {
	p.replica.Pause()
	p.primary.Do("CLIENT", "KILL", "TYPE", "replica")
}

// failover kills the primary, waits for the replica's promotion, and swaps their roles in p. It
// returns the times of both events.
func (p *failoverSet) failover() (killed, promoted time.Time) {
	p.t.Helper()
	p.primary.Kill()
	killed = time.Now()
	// Shorten the timeout only now, because a healthy server on a busy machine may stall for 500
	// ms.
	p.sentinel.Do("SENTINEL", "SET", "main", "down-after-milliseconds", "500")
	p.replica.Resume()
	admin := p.replica.Admin()
	p.await("the replica is promoted", func() bool {
		s, err := admin.Info(context.Background(), "replication").Result()
		return err == nil && strings.Contains(s, "role:master")
	})
	promoted = time.Now()
	p.sentinel.Do("SENTINEL", "SET", "main", "down-after-milliseconds", "60000")
	p.primary, p.replica = p.replica, p.primary
	return killed, promoted
}

// rejoin restarts the killed server, which claims to be the primary until the Sentinel demotes it.
func (p *failoverSet) rejoin() {
	p.t.Helper()
	if p.sentinel.Since("7.0") { // shortens that time from over ten seconds to about two
		p.sentinel.Do("SENTINEL", "DEBUG", "PUBLISH-PERIOD", "400", "INFO-PERIOD", "1000")
	}
	p.replica.Args = nil
	if err := p.replica.Start(); err != nil {
		p.t.Fatal(err)
	}
	p.awaitInSync()
}

// A replica that missed a grant is promoted. The holder's lease ends on time, and the waiter gets
// the lock with a higher fence.
func TestSentinelFailoverGrantsAHigherFence(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	p := startFailoverSet(t)
	const ttl = 3 * time.Second
	url := p.url()
	if p.sentinel.Since("6.2") { // older Sentinels do not support ACL users
		rights := moreRights(t, "the user on each Sentinel")
		p.sentinel.Do(append([]any{"ACL", "SETUSER", "looker", "on", ">SECRET"}, rights...)...)
		url += "?sentinel_username=looker&sentinel_password=SECRET"
	}
	at := func(cfg *lockclient.Config) {
		cfg.URL = url
		cfg.TTL = ttl
	}
	a := p.primary.Client(t, at)
	b := p.primary.Client(t, at)
	useAll(t, a, b)
	p.stopReplication()
	l := locktest.Hold(t, a, "demo")
	next := locktest.AcquireInBackground(t, b, "demo")
	lost := lostAt(l)
	killed, promoted := p.failover()
	locktest.ReceiveWithin(t, time.Minute, "the loss", lost)
	if d := l.Deadline().Sub(killed); d > ttl {
		t.Errorf("the lock's deadline is %v after the primary was killed, want within %v", d, ttl)
	}
	won := locktest.ReceiveWithin(t, time.Minute, "the next", next)
	if won.Err != nil || won.Lock.Fence() <= l.Fence() {
		t.Errorf("the waiter's Acquire = %v, want a fence above %d", won, l.Fence())
	}
	t.Logf("promoted %v after the primary was killed, granted %v after that", promoted.Sub(killed), won.At.Sub(promoted))
	if d := won.At.Sub(promoted); d > 30*time.Second {
		t.Errorf("the lock was granted %v after the replica was promoted, want at most 30s", d)
	}
	if _, err := b.TryAcquire(t.Context(), "other"); err != nil {
		t.Error(err)
	}
	if p.sentinel.Since("6.2") {
		if denied := fmt.Sprint(p.sentinel.Do("ACL", "LOG")); strings.Contains(denied, "looker") {
			t.Errorf("the Sentinel's ACL log shows a denied request from the client, want none: %s", denied)
		}
	}
}

// The old primary stays reachable and writable after a failover, because the Sentinel cannot demote
// it. Clients must still switch to the new primary.
func TestSentinelClientsLeaveAWritableOldPrimary(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	p := startFailoverSet(t)
	// Clients take 2 s to learn of the failover, so up to two renewals may miss the new primary.
	const ttl = 12 * time.Second
	at := func(cfg *lockclient.Config) {
		cfg.URL = p.url()
		cfg.TTL = ttl
	}
	a := p.primary.Client(t, at)
	b := p.primary.Client(t, at)
	l := locktest.Hold(t, a, "demo")
	next := locktest.AcquireInBackground(t, b, "demo")
	time.Sleep(ttl / 2) // both have subscribed, and a has renewed
	p.primary.Do("ACL", "SETUSER", "default", "-replicaof", "-slaveof")
	p.sentinel.Do("SENTINEL", "FAILOVER", "main")
	p.await("the replica is promoted", func() bool {
		return strings.Contains(fmt.Sprint(p.replica.Do("INFO", "replication")), "role:master")
	})
	time.Sleep(ttl + ttl/4)
	if s := fmt.Sprint(p.primary.Do("INFO", "replication")); !strings.Contains(s, "role:master") {
		t.Fatalf("test setup failed: the old primary was already demoted: %s", s)
	}
	if err := l.Err(); err != nil {
		t.Errorf("the holder's Err() = %v, want nil", err)
	}
	c := p.primary.Client(t, at)
	if second, err := c.TryAcquire(t.Context(), "demo"); err == nil {
		t.Errorf("two clients hold the lock at once, with the fences %d and %d", l.Fence(), second.Fence())
	}
	if err := l.Release(t.Context()); err != nil {
		t.Error(err)
	}
	if won := locktest.ReceiveWithin(t, time.Minute, "the next", next); won.Err != nil || won.Lock.Fence() <= l.Fence() {
		t.Errorf("the waiter's Acquire = %v, want a fence above %d", won, l.Fence())
	}
}

// failoverModel models a lock across failovers. The lock has one holder at a time, with one
// exception: a hold that never reached the new primary may overlap other holds for up to one TTL
// after the old primary dies. Fences always increase.
type failoverModel struct {
	ttl   time.Duration
	kills []time.Time                 // when each primary was killed, in order
	ends  map[uint64]map[string]int64 // end of each hold in the history, by fence and key
	start time.Time
}

// term returns the index of the primary that granted fence. Fences are timestamps in microseconds,
// and all servers in this test share one clock.
func (s failoverModel) term(fence uint64) int {
	for i, k := range s.kills {
		if fence < uint64(k.UnixMicro()) {
			return i
		}
	}
	return len(s.kills)
}

// failoverState is the state of one key: the fences of its holders.
type failoverState struct {
	fences [4]uint64
	last   uint64
}

func (s failoverModel) model() porcupine.Model {
	return porcupine.Model{
		Partition: byKey,
		Init:      func() any { return failoverState{} },
		Step: func(state, input, _ any) (bool, any) {
			h := state.(failoverState)
			o := input.(operation)
			if !o.begin {
				for i, f := range h.fences {
					if f == o.fence {
						h.fences[i] = 0
						return true, h
					}
				}
				return false, state
			}
			free := -1
			for i, f := range h.fences {
				if f == 0 {
					free = i
				} else if !s.forgotten(f, o) {
					return false, state
				}
			}
			if free < 0 || o.fence <= h.last {
				return false, state
			}
			h.fences[free] = o.fence
			h.last = o.fence
			return true, h
		},
		DescribeOperation: func(input, _ any) string { return fmt.Sprintf("%+v", input) },
	}
}

// forgotten reports whether the hold with fence may overlap o. It may if an earlier primary granted
// it and it ended within one TTL of that primary's death.
func (s failoverModel) forgotten(fence uint64, o operation) bool {
	term := s.term(fence)
	if term >= s.term(o.fence) {
		return false
	}
	end, ok := s.ends[fence][o.key]
	return ok && end <= s.kills[term].Add(s.ttl).Sub(s.start).Nanoseconds()
}

// Clients compete while primaries are killed, sometimes with a lagging replica. The history must
// satisfy failoverModel.
func TestSentinelHistorySatisfiesTheFailoverModel(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	const ttl = 2 * time.Second
	p := startFailoverSet(t)
	h := &history{start: time.Now()}
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	ended := make(chan struct{}, 5)
	for i := range cap(ended) {
		c := p.primary.Client(t, func(cfg *lockclient.Config) {
			cfg.URL = p.url()
			cfg.TTL = ttl
		})
		go func() {
			defer func() { ended <- struct{}{} }()
			work(ctx, ttl, c, i+1, []string{"k", "l"}, h.add, func(err error) { t.Error(err) })
		}()
	}
	s := failoverModel{ttl: ttl, start: h.start, ends: map[uint64]map[string]int64{}}
	var faults []string
	rounds := 3
	if testing.Short() {
		rounds = 1
	}
	for i := range rounds {
		time.Sleep(ttl)
		if i%2 == 0 {
			p.stopReplication()
			time.Sleep(ttl / 2)
		}
		killed, promoted := p.failover()
		s.kills = append(s.kills, killed)
		faults = append(faults, fmt.Sprintf("primary killed at %v, replica without its last grants: %v, promoted after %v",
			killed.Sub(h.start), i%2 == 0, promoted.Sub(killed)))
		time.Sleep(ttl)
		if i+1 < rounds {
			p.rejoin()
		}
	}
	stop()
	for range cap(ended) {
		<-ended
	}
	overlaps := 0
	var last int64
	for _, o := range h.ops {
		if in := o.Input.(operation); !in.begin {
			if s.ends[in.fence] == nil {
				s.ends[in.fence] = map[string]int64{}
			}
			s.ends[in.fence][in.key] = o.Return
		}
	}
	for _, o := range h.ops {
		in := o.Input.(operation)
		if !in.begin {
			continue
		}
		if end, ok := s.ends[in.fence][in.key]; ok {
			if term := s.term(in.fence); term < len(s.kills) && end > s.kills[term].Sub(s.start).Nanoseconds() {
				overlaps++
				last = max(last, end-s.kills[term].Sub(s.start).Nanoseconds())
			}
		}
	}
	t.Logf("%d holds outlived their primary, the last by %v", overlaps, time.Duration(last))
	h.check(t, s.model(), faults, 4)
}

// startPassiveSentinels starts three Sentinels that monitor primary but never trigger a failover.
// It returns the Sentinels and their URL.
func startPassiveSentinels(t *testing.T, primary *locktest.Server) (sentinels []*locktest.Server, url string) {
	var addrs []string
	for range 3 {
		s := startSentinel(t, primary)
		sentinels = append(sentinels, s)
		addrs = append(addrs, s.Addr)
	}
	return sentinels, "redis+sentinel://" + strings.Join(addrs, ",") + "/main"
}

// A Sentinel that accepts connections but never responds delays a client by only seconds, rather
// than by a whole TTL.
func TestFrozenSentinelDelaysClientsOnlyBriefly(t *testing.T) {
	t.Parallel()
	primary := locktest.StartRedis(t)
	sentinels, url := startPassiveSentinels(t, primary)
	at := func(cfg *lockclient.Config) {
		cfg.URL = url
		cfg.TTL = time.Minute
	}
	old := primary.Client(t, at)
	locktest.Hold(t, old, "demo")
	for i, s := range sentinels {
		s.Pause()
		primary.Do("CLIENT", "KILL", "TYPE", "normal")
		for j, c := range []*lockclient.Client{old, primary.Client(t, at)} {
			ctx, cancel := context.WithTimeout(t.Context(), 25*time.Second)
			if _, err := c.Acquire(ctx, fmt.Sprint(i, j)); err != nil {
				t.Errorf("Sentinel %d, client %d: Acquire failed: %v", i, j, err)
			}
			cancel()
		}
		s.Resume()
	}
}

// QuietAfterStart applies only to the primary's uptime, because a Sentinel stores no locks.
func TestStartupQuietPeriodIgnoresSentinelUptime(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	primary := locktest.StartRedis(t)
	time.Sleep(4 * time.Second)
	url := "redis+sentinel://" + startSentinel(t, primary).Addr + "/main"
	locktest.Hold(t, primary.Client(t, func(cfg *lockclient.Config) {
		cfg.URL = url
		cfg.QuietAfterStart = 3 * time.Second
	}), "demo")
}

// When all Sentinels fail, the error is permanent only if each Sentinel's error is permanent.
func TestErrorIsPermanentOnlyIfEverySentinelFailsPermanently(t *testing.T) {
	t.Parallel()
	primary := locktest.StartRedis(t)
	sentinels, url := startPassiveSentinels(t, primary)
	expect := func(url string, cause lockclient.Cause, says string) {
		t.Helper()
		_, err := primary.Client(t, func(cfg *lockclient.Config) { cfg.URL = url }).TryAcquire(t.Context(), "demo")
		var u *lockclient.UnavailableError
		if !errors.As(err, &u) || u.Cause != cause || !strings.Contains(err.Error(), says) || strings.Contains(err.Error(), "\n") {
			t.Errorf("TryAcquire = %v, want the cause %q and a one-line message with %q", err, cause, says)
		}
	}
	expect(url+"ly", lockclient.CauseOther, "check the name")
	if !primary.Since("6.2") {
		return // older Sentinels do not support ACL users
	}
	url += "?sentinel_username=nobody&sentinel_password=SECRET"
	expect(url, lockclient.CausePassword, "")
	sentinels[1].Kill()
	expect(url, lockclient.CauseRefused, "")
}

// One of three Sentinels dies with the primary, and the other two agree on a failover.
func TestFailoverWorksWithTwoOfThreeSentinels(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	p := startFailoverSet(t)
	all := []*locktest.Server{p.sentinel, startSentinel(t, p.primary), startSentinel(t, p.primary)}
	for _, s := range all {
		s.Do("SENTINEL", "SET", "main", "quorum", "2")
		p.await("the Sentinels know one another, and the replica", func() bool {
			state := fmt.Sprint(s.Admin().Do(t.Context(), "SENTINEL", "MASTER", "main").Val())
			return regexp.MustCompile(`num-other-sentinels.2`).MatchString(state) && regexp.MustCompile(`num-slaves.1`).MatchString(state)
		})
	}
	// The URL names only the Sentinel that dies.
	c := p.primary.Client(t, func(cfg *lockclient.Config) {
		cfg.URL = p.url()
		cfg.TTL = 5 * time.Minute
	})
	l := locktest.Hold(t, c, "demo")
	p.await("the replica has the lock", func() bool { return fmt.Sprint(p.replica.Do("EXISTS", "peer:{demo}")) == "1" })
	p.sentinel.Kill()
	p.primary.Kill()
	for _, s := range all[1:] {
		s.Do("SENTINEL", "SET", "main", "down-after-milliseconds", "1000")
	}
	p.await("a lock is granted", func() bool { _, err := c.TryAcquire(t.Context(), "other"); return err == nil })
	if err := l.Release(t.Context()); err != nil {
		t.Error(err)
	}
}

// With WaitReplicas, Acquire recovers from closed pooled connections, even if go-redis cannot
// inspect their sockets.
func TestWaitReplicasRecoversFromClosedConnections(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	p := startFailoverSet(t)
	c := p.primary.Client(t, func(cfg *lockclient.Config) {
		cfg.URL = p.url()
		cfg.WaitReplicas = 1
		cfg.TTL = time.Minute
		cfg.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, addr)
			return struct{ net.Conn }{conn}, err
		}
	})
	locktest.Hold(t, c, "before")
	p.primary.Do("CLIENT", "KILL", "TYPE", "normal")
	locktest.Hold(t, c, "after")
}

// One Sentinel missed a failover, and its primary still grants locks. Clients must use the new
// primary.
func TestStaleSentinelIsIgnored(t *testing.T) {
	t.Parallel()
	old := locktest.StartRedis(t)
	primary := locktest.StartRedis(t)
	stale := startSentinel(t, old)
	const epoch = "sentinel config-epoch main 1"
	url := "redis+sentinel://" + stale.Addr + "," + startSentinel(t, primary, epoch).Addr + "," + startSentinel(t, primary, epoch).Addr + "/main"
	locktest.Hold(t, primary.Client(t), "demo")
	for i := range 20 {
		c := old.Client(t, func(cfg *lockclient.Config) { cfg.URL = url })
		if _, err := c.TryAcquire(t.Context(), "demo"); !errors.Is(err, lockclient.ErrHeld) {
			t.Fatalf("client %d: TryAcquire = %v, want ErrHeld", i, err)
		}
		c.Close()
	}
}
