package e2e

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/testcluster"
)

// holdSpan is one time span in which a program believed that it held the lock.
type holdSpan struct {
	by         string
	fence      uint64
	from, till time.Time
	lost       error
}

// history records when each contender of one lock believed that it held the lock.
type history struct {
	mu    sync.Mutex
	holds []*holdSpan // ordered by start time
	errs  []error
	stay  atomic.Bool // makes the next holder keep the lock until it is lost
}

// contend takes the lock again and again until ctx is done.
func (h *history) contend(ctx context.Context, c *lockclient.Client, by string, hold time.Duration, exact bool) {
	for ctx.Err() == nil {
		l, err := c.Acquire(ctx, "demo")
		if err != nil {
			if ctx.Err() == nil {
				h.mu.Lock()
				h.errs = append(h.errs, err)
				h.mu.Unlock()
				time.Sleep(50 * ms)
			}
			continue
		}
		b := &holdSpan{by: by, fence: l.Fence(), from: time.Now()}
		h.mu.Lock()
		h.holds = append(h.holds, b)
		h.mu.Unlock()
		stay := hold
		if h.stay.Swap(false) {
			stay = time.Minute
		}
		select {
		case <-time.After(stay):
		case <-l.Lost():
		case <-ctx.Done():
		}
		till := time.Now()
		if d := l.Deadline(); d.Before(till) && !exact {
			till = d // a busy machine wakes a holder late
		}
		h.mu.Lock()
		b.till = till
		b.lost = l.Err()
		h.mu.Unlock()
		l.Release(context.WithoutCancel(ctx))
	}
}

// grants returns the number of grants since the given time.
func (h *history) grants(since time.Time) (n int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, b := range h.holds {
		if b.from.After(since) {
			n++
		}
	}
	return n
}

// lost returns how many of the holds granted since the given time were lost.
func (h *history) lost(since time.Time) (n int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, b := range h.holds {
		if b.from.After(since) && b.lost != nil {
			n++
		}
	}
	return n
}

// check fails the test if two holds overlap, or if a fencing token did not rise.
func (h *history) check(w *World) {
	w.Helper()
	h.mu.Lock()
	defer h.mu.Unlock()
	for i, b := range h.holds[1:] {
		a := h.holds[i]
		if b.from.Before(a.till) || a.till.IsZero() {
			w.Errorf("two holders overlapped: %s held the lock until %v, and %s held it from %v", a.by, a.till, b.by, b.from)
		}
		if b.fence <= a.fence {
			w.Errorf("fence %d of %s after fence %d of %s, want a higher fence", b.fence, b.by, a.fence, a.by)
		}
	}
	for _, err := range h.errs {
		if !errors.Is(err, lockclient.ErrUnavailable) {
			w.Errorf("lock error = %v, want ErrUnavailable", err)
		}
	}
}

func TestLockStaysExclusiveUnderRedisFaults(t *testing.T) {
	runInWorlds(t, func(w *World) {
		const hold = 150 * ms
		ttl := time.Second
		if w.Name != "virtual" {
			ttl = 3 * time.Second // so that a busy machine does not lose a brief hold
		}
		r := w.StartRedis()
		ctx, cancel := context.WithCancel(w.Context())
		h := new(history)
		var wg sync.WaitGroup
		for _, by := range []string{"p0", "p1", "p2"} {
			n := w.Place(Spec{Name: by})
			c := lockClient(w, lockclient.Config{Node: by, TTL: ttl, Dial: n.Dial})
			wg.Go(func() { h.contend(ctx, c, by, hold, w.Name == "virtual") })
		}
		granted := func(what string, within time.Duration) {
			w.Helper()
			since := time.Now()
			w.Eventually(within, what+": granted again", func() error {
				if h.grants(since) < 3 {
					return fmt.Errorf("%d grants", h.grants(since))
				}
				return nil
			})
		}
		stay := func() {
			h.stay.Store(true)
			w.Eventually(ttl, "a holder stays", func() error {
				if h.stay.Load() {
					return errors.New("none has entered")
				}
				return nil
			})
		}
		granted("at first", 3*time.Second)

		stay()
		r.Stall()
		w.Sleep(2 * ttl)
		r.Heal()
		granted("after a stall", 3*ttl)

		r.Cut()
		w.Sleep(ttl)
		r.Heal()
		granted("after a cut", 3*ttl)

		stay()
		r.Pause()
		w.Sleep(2 * ttl)
		r.Resume()
		granted("after a pause", 3*ttl)

		stay()
		r.Kill()
		w.Sleep(ttl)
		r.RestartEmpty()
		granted("after a restart without its data", 3*ttl)

		for range 5 {
			r.Reset()
			w.Sleep(100 * ms)
		}
		granted("after resets", 3*ttl)

		slow := time.Now()
		r.Slow(ttl / 5)
		w.Sleep(ttl) // holds that were in progress may be lost
		settled := time.Now()
		w.Sleep(4 * ttl)
		if lost := h.lost(settled); lost > 0 {
			w.Errorf("%d locks were lost at a latency of TTL/5, want 0", lost)
		}
		if h.grants(settled) == 0 {
			w.Error("no lock was granted at a latency of TTL/5")
		}
		w.Logf("%d grants in %v of slowness", h.grants(slow), time.Since(slow))
		r.Heal()
		granted("after being slow", 3*ttl)

		cancel()
		wg.Wait()
		h.check(w)
		w.Logf("%d grants, %d lost, %d errors", len(h.holds), h.lost(time.Time{}), len(h.errs))
	}, withNamespacesIfLong(inProcessWorlds))
}

// A holder that is paused for three times its TTL finds its lock lost, and does not disturb the new
// holder.
func TestPausedHolderFindsItsLockLost(t *testing.T) {
	runInWorlds(t, func(w *World) {
		const ttl = 2 * time.Second
		a := w.Place(Spec{Name: "p0"})
		b := w.Place(Spec{Name: "p1"})
		first := lockClient(w, lockclient.Config{Node: "p0", TTL: ttl, Dial: a.Dial})
		second := lockClient(w, lockclient.Config{Node: "p1", TTL: ttl, Dial: b.Dial})
		old, err := first.Acquire(w.Context(), "demo")
		if err != nil {
			w.Fatal(err)
		}
		a.Pause()
		start := time.Now()
		l, err := second.Acquire(w.Context(), "demo")
		if err != nil {
			w.Fatal(err)
		}
		if took := time.Since(start); took > ttl+500*ms {
			w.Errorf("the next holder waited %v, want at most the TTL of %v plus 500ms", took, ttl)
		}
		w.Sleep(2 * ttl)
		a.Resume()
		if old.Valid() {
			w.Error("the paused holder's lock is still valid, want it lost")
		}
		select {
		case <-old.Context().Done():
		default:
			w.Error("the lost lock's context is not done")
		}
		if err := old.Release(w.Context()); !errors.Is(err, lockclient.ErrLost) {
			w.Errorf("Release of the lost lock = %v, want ErrLost", err)
		}
		w.Sleep(2 * ttl)
		if !l.Valid() || l.Fence() <= old.Fence() {
			w.Errorf("the new lock: valid %v, fence %d, want it valid with a fence above %d", l.Valid(), l.Fence(), old.Fence())
		}
		if info, err := second.Inspect(w.Context(), "demo"); err != nil || info.Holder == nil || info.Holder.Node != "p1" {
			w.Errorf("Inspect = %+v, %v, want holder p1", info, err)
		}
	}, virtual)
}

func TestAgentStaysReadyWhileRedisIsDown(t *testing.T) {
	runInWorlds(t, func(w *World) {
		r := w.StartRedis()
		var dials atomic.Int64
		count := func(cfg *agent.Config) {
			dial := cfg.Seams.RedisDial
			if dial == nil {
				dial = new(net.Dialer).DialContext
			}
			cfg.Seams.RedisDial = func(ctx context.Context, network, addr string) (net.Conn, error) {
				dials.Add(1)
				return dial(ctx, network, addr)
			}
		}
		if w.Name == "namespaces" {
			count = nil // a separate process cannot be instrumented
		}
		nodes := []*Node{w.Start(Spec{Name: "p0", Redis: true, Config: count})}
		nodes = append(nodes, w.Start(Spec{Name: "p1", Redis: true, Config: count, Join: []string{nodes[0].Addr()}}))
		w.Whole(nodes, 3*time.Second)
		backend := func(up bool) {
			w.Helper()
			for _, n := range nodes {
				w.Eventually(12*time.Second, fmt.Sprintf("status says that Redis is up: %v", up), func() error {
					s := w.Status(n)
					if b := s.Locks.Backend; b.Up != up || up != (b.LastError == "") || b.Addr != r.Addr() {
						return fmt.Errorf("%s says %+v", n.Name, b)
					}
					return nil
				})
			}
		}
		backend(true)

		start := time.Now()
		r.Kill()
		down := 60 * time.Second
		if w.Name != "virtual" && !long() {
			down = 5 * time.Second
		}
		asked := time.Now()
		_, err := nodes[0].Client().Locks(w.Context())
		var p *api.Problem
		if !errors.As(err, &p) || p.Kind() != api.KindRedis || p.Fix == "" {
			w.Errorf("Locks while Redis is down = %v, want an api.Problem of kind %s that suggests a fix", err, api.KindRedis)
		}
		if took := time.Since(asked); took > w.Limit(time.Second) {
			w.Errorf("the error took %v, want at most about 1s", took)
		}
		backend(false)
		dialled := dials.Load
		if count == nil {
			dialled = func() int64 { return failedDials(w, nodes) }
		}
		w.Sleep(2200 * time.Millisecond) // until then Redis may be restarting, and every call dials
		before := dialled()
		quiet := time.Now()
		w.Sleep(max(down-time.Since(start), 4*time.Second))
		perNode := float64(dialled()-before) / time.Since(quiet).Seconds() / float64(len(nodes))
		w.Logf("%.2f dials per second and node while Redis was down", perNode)
		if perNode >= 2 {
			w.Errorf("each node dialled Redis %.1f times per second, want less than 2", perNode)
		}
		for _, n := range nodes {
			w.Rotation(n, nodes)
			if _, err := n.Client().Raw(w.Context(), "GET", "/readyz", nil, nil); err != nil {
				w.Errorf("/readyz of %s while Redis is down = %v, want ready", n.Name, err)
			}
			if page, err := n.Client().Raw(w.Context(), "GET", "/", nil, nil); err != nil || len(page) < 500 {
				w.Errorf("page of %s: %d bytes, %v, want at least 500 bytes", n.Name, len(page), err)
			}
		}
		w.Unharmed(start)
		r.RestartEmpty()
		w.Sleep(lockclient.DefaultTTL) // the pause after a restart
		backend(true)
		if _, err := nodes[0].Client().Locks(w.Context()); err != nil {
			w.Errorf("Locks failed after Redis restarted: %v", err)
		}
	}, realInCI(allWorlds))
}

func TestStatusSaysWhyRedisRefusesLocks(t *testing.T) {
	runInWorlds(t, func(w *World) {
		mini := w.StartRedis().(*testredis.Simulated).Mini()
		n := w.Start(Spec{Name: "p0", Redis: true})
		for _, tt := range []struct{ answer, want string }{
			{"LOADING Redis is loading the dataset in memory", "loading"},
			{"READONLY You can't write against a read only replica.", "read-only"},
			{"NOPERM this user has no permissions to run the 'evalsha' command", "permission"},
			{"WRONGPASS invalid username-password pair or user is disabled.", "password"},
			{"OOM command not allowed when used memory > 'maxmemory'.", "memory"},
		} {
			mini.SetError(tt.answer)
			c := lockClient(w, lockclient.Config{Node: "p0", Dial: n.Dial})
			_, err := c.TryAcquire(w.Context(), "demo")
			var u *lockclient.UnavailableError
			if !errors.As(err, &u) || u.Cause == lockclient.CauseOther || u.Fix == "" {
				w.Errorf("%s: error = %v, want an UnavailableError with a specific cause and a fix", tt.answer, err)
			}
			// A replica and a server that is out of memory both still respond to pings.
			if tt.want != "loading" && tt.want != "password" {
				mini.SetError("")
				continue
			}
			w.Eventually(15*time.Second, "status says why: "+tt.want, func() error {
				if b := w.Status(n).Locks.Backend; b.Up || !contains(b.LastError, tt.want) {
					return fmt.Errorf("%+v", b)
				}
				return nil
			})
			mini.SetError("")
			l, err := c.TryAcquire(w.Context(), "demo")
			if err != nil {
				w.Fatalf("TryAcquire failed after %s: %v", tt.answer, err)
			}
			if err := l.Release(w.Context()); err != nil {
				w.Error(err)
			}
		}
	}, virtual)
}

// When a real Redis server refuses a lock, peer lock reports why and does not run the command.
func TestPeerLockPrintsWhyRealRedisRefusedTheLock(t *testing.T) {
	t.Parallel()
	testcluster.Processes(t, func(w *World) {
		for want, settings := range map[string]string{
			"password":   "--requirepass secret",
			"permission": "--user default on nopass ~* +@all -@scripting",
			"read-only":  "--replicaof 127.0.0.1 1",
			"memory":     "--maxmemory 1",
		} {
			w.Redis = testredis.Start(t, strings.Fields(settings)...)
			n := w.Start(Spec{Name: "p0", Redis: true})
			for _, url := range []string{"redis://" + w.Redis.Addr(), ""} { // directly, and through the agent
				cmd := n.Command("lock", "--wait", "0", "demo", "--", "echo", "entered")
				cmd.Env = append(cmd.Env, "PEER_REDIS_URL="+url)
				if out, err := cmd.CombinedOutput(); err == nil || !contains(string(out), want) || contains(string(out), "entered") {
					w.Errorf("%s, URL %q: peer lock = %v: %s; want it to fail with %q before COMMAND runs", settings, url, err, out, want)
				}
			}
		}
	})
}
