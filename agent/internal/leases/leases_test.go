package leases

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/access"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/lockclient"
)

// fixture is a table of leases on an embedded Redis, in virtual time.
type fixture struct {
	t        testing.TB
	redis    *miniredis.Miniredis
	cut      atomic.Bool // dials are refused
	table    *Table
	user     access.User        // the sender of all requests
	other    *lockclient.Client // another process
	mu       sync.Mutex
	observed []string
	onResult func(string)
}

func withFixture(t *testing.T, f func(t *testing.T, w *fixture)) {
	// This duplicates testenv.Bubble, which this package cannot import.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	synctest.Test(t, func(t *testing.T) {
		w := &fixture{t: t, user: access.User{IsOperator: true}, redis: miniredis.NewMiniRedis()}
		w.redis.ClockTTL(true)
		w.table = New(Config{Locks: w.client("here"), User: func(context.Context) access.User { return w.user }, Waiters: 3, Logger: hclog.NewNullLogger(), Observe: func(result string, _ time.Duration) {
			w.mu.Lock()
			w.observed = append(w.observed, result)
			w.mu.Unlock()
			if w.onResult != nil {
				w.onResult(result)
			}
		}})
		w.other = w.client("there")
		f(t, w)
		w.table.Close()
		_ = w.table.client.Close()
		_ = w.other.Close()
		w.redis.Close()
	})
}

func (w *fixture) client(node string) *lockclient.Client {
	w.t.Helper()
	c, err := lockclient.Start(lockclient.Config{
		URL: "redis://redis:6379", Node: node, PID: 7, Command: "test",
		Dial: func(context.Context, string, string) (net.Conn, error) {
			if w.cut.Load() {
				return nil, syscall.ECONNREFUSED
			}
			c, err := w.redis.Dial()
			return newBufferedConn(c), err
		},
	})
	if err != nil {
		w.t.Fatal(err)
	}
	return c
}

// bufferedConn is a pipe whose writes do not wait for the reader, as in a network.
type bufferedConn struct {
	net.Conn
	out  chan []byte
	done chan struct{}
	once sync.Once
}

func newBufferedConn(c net.Conn) *bufferedConn {
	b := &bufferedConn{Conn: c, out: make(chan []byte, 64), done: make(chan struct{})}
	go func() {
		for {
			select {
			case p := <-b.out:
				if _, err := c.Write(p); err != nil {
					return
				}
			case <-b.done:
				return
			}
		}
	}()
	return b
}

func (b *bufferedConn) Write(p []byte) (int, error) {
	select {
	case b.out <- bytes.Clone(p):
		return len(p), nil
	case <-b.done:
		return 0, net.ErrClosed
	}
}

func (b *bufferedConn) Close() error {
	b.once.Do(func() { close(b.done) })
	return b.Conn.Close()
}

// mustQuery parses a lock request as the HTTP handler does.
func mustQuery(t testing.TB, ttl, wait int64) lockRequest {
	t.Helper()
	q, err := parseLockRequest(api.LockRequest{TTLMS: new(ttl), WaitMS: new(wait), Command: "backup", PID: 42}, 0)
	if err != nil {
		t.Fatal(err)
	}
	return q
}

func (w *fixture) acquire(name string, ttl, wait int64) api.Lease {
	w.t.Helper()
	l, err := w.table.acquire(context.Background(), name, mustQuery(w.t, ttl, wait))
	if err != nil {
		w.t.Fatalf("acquiring the lock %s failed: %v", name, err)
	}
	return l
}

func (w *fixture) info(name string) lockclient.Info {
	w.t.Helper()
	i, err := w.other.Inspect(context.Background(), name)
	if err != nil {
		w.t.Fatal(err)
	}
	return i
}

// wantProblem checks that err is a Problem with this status and kind, whose text contains says.
func wantProblem(t testing.TB, what string, err error, status int, kind api.Kind, says string) {
	t.Helper()
	var p *api.Problem
	if !errors.As(err, &p) {
		t.Errorf("%s: error = %v, want an *api.Problem of kind %s", what, err, kind)
		return
	}
	if p.Status != status || p.Kind() != kind || p.Fix == "" || !strings.Contains(p.Detail+" "+p.Fix, says) {
		t.Errorf("%s: error has status %d, kind %s, detail %s (fix: %s); want status %d, kind %s, a fix and the text %q", what, p.Status, p.Kind(), p.Detail, p.Fix, status, kind, says)
	}
}

func TestLeaseKeepsLockHeldAcrossRenewalsUntilReleased(t *testing.T) {
	withFixture(t, func(t *testing.T, w *fixture) {
		ctx := t.Context()
		l := w.acquire("demo", 3000, 0)
		if l.Schema != api.SchemaLease || l.Name != "demo" || len(l.Lease) != 32 || l.Fence == 0 || l.TTLMS != 3000 {
			t.Errorf(`lease = %+v, want the lock name "demo", a 32-character ID, a nonzero Fence and a 3000 ms TTL`, l)
		}
		if left := l.ElapsedMS + l.ExpiresInMS; left > 2970 || left < 2900 {
			t.Errorf("the lease is valid for %d ms, want 2900 to 2970", left)
		}
		if h := w.info("demo").Holder; h == nil || h.Node != "here" || h.Command != "backup" || h.PID != 42 {
			t.Errorf(`lock holder = %v, want node "here", PID 42 and command "backup"`, h)
		}
		_, err := w.table.acquire(ctx, "demo", mustQuery(t, 3000, 0))
		wantProblem(t, "a second acquire", err, 409, api.KindLockHeld, "held by here (pid 42, backup)")
		var p *api.Problem
		if errors.As(err, &p) && (p.Holder == nil || p.Holder.Command != "backup") {
			t.Errorf(`holder reported in the error = %+v, want the command "backup"`, p.Holder)
		}
		for range 10 { // keeps a 3 s lease for 20 s
			time.Sleep(2 * time.Second)
			r, err := w.table.renew(ctx, "demo", api.LeaseRequest{Lease: l.Lease})
			if err != nil || r.Fence != l.Fence || r.Lease != l.Lease || r.ExpiresInMS < 2900 {
				t.Fatalf("renew = %+v, %v; want the same lease and fence with a full TTL", r, err)
			}
		}
		if st := w.table.client.Stats(); st.Held != 1 || st.Renewed != 10 {
			t.Errorf("%d locks are held after %d renewals, want 1 lock and 10 renewals", st.Held, st.Renewed)
		}
		out, err := w.table.release(ctx, "demo", api.LeaseRequest{Lease: l.Lease})
		if err != nil || out.Name != "demo" || out.Fence != l.Fence {
			t.Errorf(`release = %+v, %v; want the lock name "demo" and the lease's fencing token`, out, err)
		}
		if w.info("demo").Holder != nil {
			t.Error("the lock is still held after its release")
		}
		if out, err = w.table.release(ctx, "demo", api.LeaseRequest{Lease: l.Lease}); err != nil || out.Fence != l.Fence {
			t.Errorf("second release = %+v, %v; want success with the same fence", out, err)
		}
		_, err = w.table.renew(ctx, "demo", api.LeaseRequest{Lease: l.Lease})
		wantProblem(t, "renewed after its release", err, 409, api.KindLockLost, "it was released")
		if again := w.acquire("demo", 3000, 0); again.Fence <= l.Fence || again.Lease == l.Lease {
			t.Errorf("acquired %+v after %+v, want a higher fence and a new lease ID", again, l)
		}
	})
}

// The lease of a client that stops renewing expires.
func TestLeaseExpiresWhenClientStopsRenewing(t *testing.T) {
	withFixture(t, func(t *testing.T, w *fixture) {
		ctx := t.Context()
		began := time.Now()
		l := w.acquire("demo", 3000, 0)
		good := time.Duration(l.ElapsedMS+l.ExpiresInMS) * time.Millisecond
		next, err := w.other.Acquire(ctx, "demo")
		if err != nil {
			t.Fatal(err)
		}
		if after := time.Since(began); after < good || after > 3100*time.Millisecond {
			t.Errorf("the next client got the lock after %v, want between the lease's %v and 3.1s", after, good)
		}
		_, err = w.table.renew(ctx, "demo", api.LeaseRequest{Lease: l.Lease})
		wantProblem(t, "renewed", err, 409, api.KindLockLost, "not renewed in time")
		_, err = w.table.release(ctx, "demo", api.LeaseRequest{Lease: l.Lease})
		wantProblem(t, "released", err, 409, api.KindLockLost, "not renewed in time")
		if !next.Valid() || w.info("demo").Holder.Node != "there" {
			t.Error("the next holder lost the lock after calls with the expired lease, want it unaffected")
		}
		for _, c := range [][2]string{{"demo", "0123"}, {"other", l.Lease}, {"demo", ""}} {
			_, err = w.table.renew(ctx, c[0], api.LeaseRequest{Lease: c[1]})
			wantProblem(t, "renewed "+c[1]+" of "+c[0], err, 404, api.KindNoLease, "no such lease")
			_, err = w.table.release(ctx, c[0], api.LeaseRequest{Lease: c[1]})
			wantProblem(t, "released "+c[1]+" of "+c[0], err, 404, api.KindNoLease, "no such lease")
		}
	})
}

func TestForceReleaseEndsTheLease(t *testing.T) {
	withFixture(t, func(t *testing.T, w *fixture) {
		l := w.acquire("demo", 60000, 0)
		time.Sleep(time.Second) // lets the holder subscribe
		if _, err := w.other.ForceRelease(t.Context(), "demo"); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if n := w.table.client.Stats().Held; n != 0 {
			t.Errorf("%d locks held after ForceRelease, want 0", n)
		}
		_, err := w.table.renew(t.Context(), "demo", api.LeaseRequest{Lease: l.Lease})
		wantProblem(t, "renewed", err, 409, api.KindLockLost, "released by force")
	})
}

func TestAcquireWaitsUntilGrantTimeoutOrCancel(t *testing.T) {
	withFixture(t, func(t *testing.T, w *fixture) {
		ctx := t.Context()
		first, err := w.other.Acquire(ctx, "demo")
		if err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		_, err = w.table.acquire(ctx, "demo", mustQuery(t, 3000, 1500))
		wantProblem(t, "waited", err, 409, api.KindLockHeld, "not obtained in 1.5s; it is held by there (pid 7, test); this request was number 1")
		if d := time.Since(began); d != 1500*time.Millisecond {
			t.Errorf("acquire waited %v, want 1.5s", d)
		}
		time.AfterFunc(4*time.Second, func() { _ = first.Release(ctx) })
		began = time.Now()
		l := w.acquire("demo", 3000, 60000)
		if d := time.Since(began); d > 4100*time.Millisecond {
			t.Errorf("acquire waited %v, want about 4s, when the lock was freed", d)
		}
		if l.ElapsedMS < 3990 || l.ExpiresInMS < 2900 {
			t.Errorf("lease after waiting = %+v, want a full TTL and about 4000 ms elapsed", l)
		}

		// The client disconnects while waiting.
		gone, leave := context.WithCancel(ctx)
		time.AfterFunc(time.Second, leave)
		_, err = w.table.acquire(gone, "demo", mustQuery(t, 3000, 60000))
		if !errors.Is(err, context.Canceled) {
			t.Errorf("acquire cancelled while waiting = %v, want context.Canceled", err)
		}
		synctest.Wait()
		if n := len(w.info("demo").Waiters); n != 0 {
			t.Errorf("%d waiters after the cancellation, want 0", n)
		}

		// The client disconnects just as the lock is granted.
		if _, err := w.table.release(ctx, "demo", api.LeaseRequest{Lease: l.Lease}); err != nil {
			t.Fatal(err)
		}
		gone, leave = context.WithCancel(ctx)
		w.onResult = func(string) { leave() }
		if _, err := w.table.acquire(gone, "demo", mustQuery(t, 60000, 0)); !errors.Is(err, context.Canceled) {
			t.Errorf("acquire cancelled at the grant = %v, want context.Canceled", err)
		}
		w.onResult = nil
		if h := w.info("demo").Holder; h != nil {
			t.Errorf("holder after a cancelled acquire = %v, want none", h)
		}
		if got := fmt.Sprint(w.observed); got != "[held acquired cancelled acquired]" {
			t.Errorf("observed results = %v, want [held acquired cancelled acquired]", got)
		}
	})
}

func TestLeasesAreBounded(t *testing.T) {
	slow.Simulation(t)
	withFixture(t, func(t *testing.T, w *fixture) {
		ctx := t.Context()
		var all []api.Lease
		w.table.holders = access.NewPool(maxEndedLeases + 1)
		for i := range maxEndedLeases + 1 {
			all = append(all, w.acquire(fmt.Sprint("lock", i), 60000, 0))
		}
		_, err := w.table.acquire(ctx, "one more", mustQuery(t, 60000, 0))
		wantProblem(t, "a lease over the limit", err, 503, api.KindTooManyLeases, "peer lock")
		if _, err := w.table.release(ctx, "lock0", api.LeaseRequest{Lease: all[0].Lease}); err != nil {
			t.Fatal(err)
		}
		w.acquire("one more", 60000, 0)
		time.Sleep(61 * time.Second) // nobody renews
		synctest.Wait()
		if len(w.table.live) != 0 {
			t.Errorf("%d leases are live after their TTL, want 0", len(w.table.live))
		}
		if len(w.table.ended) != maxEndedLeases+1 {
			t.Errorf("the table retains %d ended leases, want %d lost leases plus 1 released lease", len(w.table.ended), maxEndedLeases)
		}
		// In the history of ended leases, new releases evict older releases but never lost leases.
		busy := w.acquire("busy", 60000, 0)
		released := w.table.live[busy.Lease]
		w.table.releaseQuietly(released.Lock)
		for i := range maxEndedLeases {
			w.table.trackLease(fmt.Sprint("copy", i), released)
		}
		synctest.Wait()
		_, err = w.table.renew(ctx, "lock9", api.LeaseRequest{Lease: all[9].Lease})
		wantProblem(t, "renewed late", err, 409, api.KindLockLost, "")
		_, err = w.table.renew(ctx, "lock0", api.LeaseRequest{Lease: all[0].Lease})
		wantProblem(t, "renewal of a forgotten lease", err, 404, api.KindNoLease, "")
	})
}

// The number of waiters is bounded, and the limit does not block requests that need not
// wait.
func TestWaitersAreBounded(t *testing.T) {
	withFixture(t, func(t *testing.T, w *fixture) {
		ctx := t.Context()
		hot := w.acquire("hot", 600000, 0)
		var wg sync.WaitGroup
		for range 3 {
			wg.Go(func() { w.acquire("hot", 600000, 60000) })
		}
		synctest.Wait()
		_, err := w.table.acquire(ctx, "hot", mustQuery(t, 3000, 1000))
		wantProblem(t, "a waiter over the limit", err, 503, api.KindTooManyLeases, "http.lock_waiters")
		err = w.table.hold(ctx, "hot", lockRequest{ttl: time.Second, wait: waitForever}, nil)
		wantProblem(t, "a hold over the waiter limit", err, 503, api.KindTooManyLeases, "wait_ms 0")
		w.acquire("free", 3000, 0)
		w.acquire("free too", 3000, 1000)
		for _, c := range w.table.limits.Counts() {
			if c.Limit == access.LockWaiters && c.Total != 2 {
				t.Errorf("the LockWaiters limit counted %d rejected requests, want 2", c.Total)
			}
		}
		_, err = w.table.acquire(ctx, "hot", mustQuery(t, 3000, 0))
		wantProblem(t, "acquire without waiting", err, 409, api.KindLockHeld, "held by here")
		for range 3 {
			if _, err := w.table.release(ctx, "hot", api.LeaseRequest{Lease: hot.Lease}); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			for id, l := range w.table.live {
				if l.Name() == "hot" {
					hot.Lease = id
				}
			}
		}
		wg.Wait()
		if n := w.table.waiters.InUse(); n != 0 {
			t.Errorf("%d waiter slots in use after all waits ended, want 0", n)
		}
	})
}

// Releasing a hold by its lease also ends its stream.
func TestReleasingALockEndsItsEventStream(t *testing.T) {
	withFixture(t, func(t *testing.T, w *fixture) {
		var events []api.HoldEventType
		err := w.table.hold(t.Context(), "demo", mustQuery(t, 3000, 0), func(e api.HoldEvent) error {
			events = append(events, e.Type)
			if e.Type == api.HoldAcquired {
				time.AfterFunc(time.Minute, func() {
					if _, err := w.table.release(t.Context(), "demo", api.LeaseRequest{Lease: e.Lease}); err != nil {
						t.Error(err)
					}
				})
			}
			return nil
		})
		if err != nil || events[len(events)-1] != api.HoldReleased || len(events) < 50 {
			t.Errorf(`hold() streamed the events %v and returned %v, want at least 50 events ending with "released", and no error`, events, err)
		}
		synctest.Wait() // the stream ends before Redis answers
		if h := w.info("demo").Holder; h != nil {
			t.Errorf("holder after the release = %v, want none", h)
		}
	})
}

// A lock with at_least_ms stays taken for that time, even after its connection is gone.
func TestAtLeastOptionKeepsLockHeldForMinimumTime(t *testing.T) {
	withFixture(t, func(t *testing.T, w *fixture) {
		q := mustQuery(t, 3000, 0)
		q.atLeast = time.Minute
		began := time.Now()
		l, err := w.table.acquire(t.Context(), "demo", q)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := w.table.release(t.Context(), "demo", api.LeaseRequest{Lease: l.Lease}); err != nil {
			t.Fatal(err)
		}
		if h := w.info("demo").Holder; h == nil || h.Via != string(api.ViaAgent) {
			t.Errorf("lock holder = %+v, want a holder with Via set to the agent", h)
		}
		if _, err := w.other.Acquire(t.Context(), "demo"); err != nil {
			t.Fatal(err)
		}
		if d := time.Since(began); d < time.Minute || d > 61*time.Second {
			t.Errorf("the next client got the lock after %v, want 60s to 61s", d)
		}
		// A renewal can set at_least_ms, and a later renewal can clear it.
		if l, err = w.table.acquire(t.Context(), "late", mustQuery(t, 3000, 0)); err != nil {
			t.Fatal(err)
		}
		for _, ms := range []int64{60000, 0} {
			if w.info("late").Holder == nil {
				t.Fatal("the lock is free before its renewal, want it held")
			}
			r := api.LeaseRequest{Lease: l.Lease, AtLeastMS: &ms}
			if _, err := w.table.renew(t.Context(), "late", r); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := w.table.release(t.Context(), "late", api.LeaseRequest{Lease: l.Lease}); err != nil || w.info("late").Holder != nil {
			t.Errorf("release after resetting at_least_ms to 0 = %v, want nil and a free lock", err)
		}
	})
}

// at_least_ms does not apply if the client never received its grant, because its job cannot have
// started.
func TestMinimumHoldTimeIsIgnoredIfClientNeverReceivedTheLock(t *testing.T) {
	withFixture(t, func(t *testing.T, w *fixture) {
		q := mustQuery(t, 3000, 0)
		q.atLeast = time.Minute
		gone, leave := context.WithCancel(t.Context())
		if err := w.table.hold(gone, "heard", q, func(api.HoldEvent) error { time.AfterFunc(time.Second, leave); return nil }); err != nil {
			t.Fatal(err)
		}
		if w.info("heard").Holder == nil {
			t.Error("the lock is free after its grant was delivered, want it held for at_least_ms")
		}
		if err := w.table.hold(t.Context(), "unheard", q, func(api.HoldEvent) error { return syscall.EPIPE }); err != nil {
			t.Fatal(err)
		}
		if h := w.info("unheard").Holder; h != nil {
			t.Errorf("holder after an undelivered grant = %v, want none", h)
		}
	})
}

// If a lease expires because Redis refuses renewals, the error gives that cause. A renewal that is
// waiting to store at_least_ms does not block other clients.
func TestRefusedRenewalReportsTheRedisCause(t *testing.T) {
	withFixture(t, func(t *testing.T, w *fixture) {
		l, err := w.table.acquire(t.Context(), "demo", mustQuery(t, 9000, 0))
		if err != nil {
			t.Fatal(err)
		}
		w.redis.SetError("LOADING Redis is loading the dataset in memory")
		kept := make(chan error)
		go func() {
			_, err := w.table.renew(t.Context(), "demo", api.LeaseRequest{Lease: l.Lease, AtLeastMS: new(int64(60000))})
			kept <- err
		}()
		synctest.Wait()
		if !w.table.mu.TryLock() {
			t.Fatal("the table's mutex is held while a renewal waits for Redis")
		}
		w.table.mu.Unlock()
		names := func(err error, kind api.Kind) {
			t.Helper()
			if p, ok := errors.AsType[*api.Problem](err); !ok || p.Kind() != kind || !strings.Contains(p.Detail, string(lockclient.CauseLoading)) {
				t.Errorf("error = %v, want an *api.Problem of kind %s that says Redis is loading", err, kind)
			}
		}
		names(<-kept, api.KindRedis)
		time.Sleep(9 * time.Second)
		_, err = w.table.renew(t.Context(), "demo", api.LeaseRequest{Lease: l.Lease})
		names(err, api.KindLockLost)
		w.redis.SetError("")
	})
}

func TestLockRequestsAreValidatedAndGetDefaults(t *testing.T) {
	withFixture(t, func(t *testing.T, w *fixture) {
		for _, c := range []struct {
			r    api.LockRequest
			says string
		}{
			{api.LockRequest{TTLMS: new(int64(99))}, "from 100 to 86400000"},
			{api.LockRequest{TTLMS: new(int64(0))}, "from 100 to 86400000"},
			{api.LockRequest{TTLMS: new(int64(-5))}, "ttl_ms -5"},
			{api.LockRequest{TTLMS: new(int64(86400001))}, "ttl_ms 86400001"},
			{api.LockRequest{TTLMS: new(int64(1 << 62))}, "out of bounds"},
			{api.LockRequest{WaitMS: new(int64(-1))}, "from 0 to "},
			{api.LockRequest{WaitMS: new(int64(1 << 62))}, "out of bounds"},
			{api.LockRequest{AtLeastMS: new(int64(-1))}, "at_least_ms -1"},
			{api.LockRequest{AtLeastMS: new(int64(604800001))}, "a week"},
			{api.LockRequest{PID: -1}, "not a process"},
		} {
			_, err := parseLockRequest(c.r, 0)
			wantProblem(t, fmt.Sprintf("%+v", c.r), err, 400, api.KindBadRequest, c.says)
		}
		q, err := parseLockRequest(api.LockRequest{}, waitForever)
		if err != nil || q.ttl != 15*time.Second || q.wait != waitForever || q.command == "" {
			t.Errorf("parseLockRequest of an empty request = %+v, %v; want the defaults", q, err)
		}
		// `peer lock` does not restrict --wait or COMMAND's name, so the agent accepts a very long
		// wait, and sanitizes and truncates the name instead of rejecting it.
		long := strings.Repeat("x", 63)
		q, err = parseLockRequest(api.LockRequest{WaitMS: new(int64(9999 * 3600 * 1000)), Command: "\n" + long + "üü"}, waitForever)
		if err != nil || q.wait != 9999*time.Hour || q.command != long {
			t.Errorf("parseLockRequest = %+v, %v; want a 9999h wait and the command cut to 63 bytes", q, err)
		}
		q = mustQuery(t, 1000, 0)
		for _, name := range []string{"", strings.Repeat("x", 513), "a\x00b", "\xff"} {
			_, err := w.table.acquire(t.Context(), name, q)
			wantProblem(t, fmt.Sprintf("%.9q", name), err, 400, api.KindBadRequest, "1 to 512 bytes")
		}
		if len(w.observed) != 0 {
			t.Errorf("observed results = %v, want none for invalid requests", w.observed)
		}
		for _, name := range []string{"{brace}", "a/b c", "ü", strings.Repeat("x", 512)} {
			w.acquire(name, 1000, 0)
		}
	})
}

func TestRedisFailuresAreReportedAsAPIErrors(t *testing.T) {
	withFixture(t, func(t *testing.T, w *fixture) {
		ctx := t.Context()
		l := w.acquire("demo", 60000, 0)
		w.redis.SetError("OOM command not allowed when used memory > 'maxmemory'.")
		_, err := w.table.acquire(ctx, "next", mustQuery(t, 3000, 0))
		wantProblem(t, "out of memory", err, 502, api.KindRedis, "raise maxmemory")
		_, err = w.table.renew(ctx, "demo", api.LeaseRequest{Lease: l.Lease})
		wantProblem(t, "renewed, out of memory", err, 502, api.KindRedis, "out of memory: its memory is full")
		w.redis.SetError("")
		if _, err = w.table.renew(ctx, "demo", api.LeaseRequest{Lease: l.Lease}); err != nil {
			t.Errorf("renew after Redis recovered = %v, want nil", err)
		}
		w.acquire("busy", 600000, 0)
		time.AfterFunc(time.Second, func() {
			w.cut.Store(true)
			w.redis.Server().Close() // breaks the open connections
		})
		_, err = w.table.acquire(ctx, "busy", mustQuery(t, 3000, 20000))
		wantProblem(t, "Redis stopped during the wait", err, 502, api.KindRedis, "is redis-server running there?")
		_, err = w.table.acquire(ctx, "next", mustQuery(t, 3000, 0))
		wantProblem(t, "refused", err, 502, api.KindRedis, "refused")
		if got := fmt.Sprint(w.observed); got != "[acquired unavailable acquired unavailable unavailable]" {
			t.Errorf("observed results = %v, want [acquired unavailable acquired unavailable unavailable]", got)
		}
	})
}

func TestCloseEndsLockStreamsAndWaitingRequestsButKeepsLeases(t *testing.T) {
	withFixture(t, func(t *testing.T, w *fixture) {
		ctx := t.Context()
		l := w.acquire("demo", 600000, 0)
		w.acquire("busy", 600000, 0)
		var events []string
		var hold, wait error
		var wg sync.WaitGroup
		conn, leave := context.WithCancel(ctx)
		wg.Go(func() {
			hold = w.table.hold(conn, "held", mustQuery(t, 600000, 0), func(e api.HoldEvent) error {
				events = append(events, string(e.Type)+" "+e.Reason)
				if e.Type == api.HoldLost {
					time.AfterFunc(400*time.Millisecond, func() { // the job takes a while to stop
						if h := w.info("held").Holder; h == nil {
							t.Error("the lock was released while the client was still stopping its job")
						}
						leave()
					})
				}
				return nil
			})
		})
		wg.Go(func() { _, wait = w.table.acquire(ctx, "busy", mustQuery(t, 3000, 60000)) })
		synctest.Wait()
		began := time.Now()
		w.table.Close()
		if h := w.info("held").Holder; h != nil {
			t.Errorf("holder of the streamed lock after Close = %v, want none", h)
		}
		wg.Wait()
		if fmt.Sprint(events) != "[acquired  lost the agent is stopping]" || hold != nil {
			t.Errorf(`hold() streamed the events %q and returned %v, want "acquired", then "lost" (the agent is stopping), and no error`, events, hold)
		}
		wantProblem(t, "a wait during Close", wait, 503, api.KindStopping, "another agent")
		_, err := w.table.acquire(ctx, "new", mustQuery(t, 3000, 0))
		wantProblem(t, "acquire after Close", err, 503, api.KindStopping, "another agent")
		_ = w.table.client.Close()
		for _, name := range []string{"demo", "busy"} {
			if h := w.info(name).Holder; h == nil {
				t.Errorf("lock %s was released while its client's job may still be running", name)
			}
		}
		if d := time.Since(began); d > 500*time.Millisecond {
			t.Errorf("Close took %v, want at most 500ms", d)
		}
		_, err = w.table.renew(ctx, "demo", api.LeaseRequest{Lease: l.Lease})
		wantProblem(t, "renewed", err, 409, api.KindLockLost, "closed")
	})
}

// When the agent stops, a client with a lease or an open connection may still be running its job.
// Its lock is left to expire rather than released.
func TestLocksOutliveTheAgent(t *testing.T) {
	withFixture(t, func(t *testing.T, w *fixture) {
		conn, leave := context.WithCancel(t.Context())
		defer leave()
		for name, stuck := range map[string]bool{"deaf": false, "stopped": true} {
			go func() {
				_ = w.table.hold(conn, name, mustQuery(t, 60_000, 0), func(e api.HoldEvent) error {
					if stuck && e.Type != api.HoldAcquired {
						return os.ErrDeadlineExceeded
					}
					return nil
				})
			}()
		}
		w.acquire("leased", 60_000, 0)
		time.Sleep(time.Second)
		w.table.Close()
		_ = w.table.client.Close()
		names := []string{"deaf", "stopped", "leased"}
		for _, name := range names {
			if h := w.info(name).Holder; h == nil {
				t.Errorf("lock %s was released while its client's job may still be running", name)
			}
		}
		time.Sleep(time.Minute)
		for _, name := range names {
			if h := w.info(name).Holder; h != nil {
				t.Errorf("lock %s is held by %v after its TTL, want it free", name, h)
			}
		}
	})
}

func TestLockStreamSendsEventsAndReleasesLockOnDisconnect(t *testing.T) {
	withFixture(t, func(t *testing.T, w *fixture) {
		ctx := t.Context()
		first, err := w.other.Acquire(ctx, "demo")
		if err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(20*time.Second, func() { _ = first.Release(ctx) })
		conn, leave := context.WithCancel(ctx)
		began := time.Now()
		deadline := time.Time{}
		good := time.Duration(0)
		var events []api.HoldEventType
		held := 0
		err = w.table.hold(conn, "demo", lockRequest{ttl: 3 * time.Second, wait: waitForever, command: "c"}, func(e api.HoldEvent) error {
			if n := len(events); n == 0 || events[n-1] != e.Type {
				events = append(events, e.Type)
			}
			if left := time.Until(deadline); !deadline.IsZero() && left < good/2 {
				t.Errorf("an event declared the lock valid for %v, and the next event arrived with %v left; want at least half of the validity left", good, left)
			}
			switch e.Type {
			case api.HoldWaiting:
				if e.Position != 1 || e.Holder == nil || e.Holder.Node != "there" {
					t.Errorf("waiting event = %+v, want position 1 behind the other node", e)
				}
			case api.HoldAcquired, api.HoldHeld:
				deadline = began.Add(time.Duration(e.ElapsedMS+e.ExpiresInMS) * time.Millisecond)
				good = time.Until(deadline)
				if i := w.info("demo"); i.Holder == nil || i.Holder.Node != "here" || time.Until(deadline) > i.ExpiresIn {
					t.Errorf("the event says the lock is valid for %v, Redis says %v with holder %v; want this node as holder and no more time than in Redis", time.Until(deadline), i.ExpiresIn, i.Holder)
				}
				held++
				if held == 100 {
					leave() // simulates a disconnect
				}
			}
			return nil
		})
		if got := fmt.Sprint(events); got != "[waiting acquired held]" || err != nil {
			t.Errorf("hold() streamed the events %v and returned %v, want [waiting acquired held] and no error", got, err)
		}
		if h := w.info("demo").Holder; h != nil {
			t.Errorf("the lock is held by %v after the client disconnected, want it free", h)
		}
		synctest.Wait()
		if w.table.waiters.InUse() != 0 || len(w.table.live) != 0 {
			t.Errorf("%d waiters and %d leases remain, want none", w.table.waiters.InUse(), len(w.table.live))
		}
	})
}

func TestLockStreamReportsLostOrBusyLock(t *testing.T) {
	withFixture(t, func(t *testing.T, w *fixture) {
		ctx := t.Context()
		var last api.HoldEvent
		note := func(e api.HoldEvent) error { last = e; return nil }
		time.AfterFunc(10*time.Second, func() { _, _ = w.other.ForceRelease(ctx, "demo") })
		if err := w.table.hold(ctx, "demo", mustQuery(t, 3000, 0), note); err != nil || last.Type != api.HoldLost || last.Reason != "released by force" {
			t.Errorf(`after ForceRelease, hold() streamed %+v and returned %v; want a "lost" event (released by force) and no error`, last, err)
		}
		w.acquire("busy", 600000, 0)
		last = api.HoldEvent{}
		err := w.table.hold(ctx, "busy", mustQuery(t, 3000, 0), note)
		wantProblem(t, "busy", err, 409, api.KindLockHeld, `"busy" is held by here`)
		if last.Type != "" {
			t.Errorf("hold() on a busy lock without a wait streamed %+v, want no event", last)
		}
		err = w.table.hold(ctx, "busy", mustQuery(t, 3000, 1000), note)
		wantProblem(t, "busy for long", err, 409, api.KindLockHeld, "not obtained in 1s")
		if last.Type != api.HoldWaiting {
			t.Errorf(`last event of hold() on a busy lock = %+v, want a "waiting" event`, last)
		}
		began := time.Now()
		time.AfterFunc(10*time.Second, func() {
			w.cut.Store(true)
			w.redis.Server().Close()
		})
		if err := w.table.hold(ctx, "demo", mustQuery(t, 3000, 0), note); err != nil || last.Type != api.HoldLost || !strings.Contains(last.Reason, "not renewed in time") {
			t.Errorf(`while Redis is down, hold() streamed %+v and returned %v; want a "lost" event (not renewed in time) and no error`, last, err)
		}
		if d := time.Since(began); d > 13*time.Second {
			t.Errorf("the loss was reported after %v, want at most 13s", d)
		}
	})
}

// A client that stops reading may still be running its job, so it keeps the lock until the last
// deadline that it was sent.
func TestClientThatStopsReadingKeepsLockUntilDeadline(t *testing.T) {
	withFixture(t, func(t *testing.T, w *fixture) {
		ctx := t.Context()
		for _, c := range []struct {
			name string
			err  error
			kept bool
		}{
			{"stalled", fmt.Errorf("write: %w", os.ErrDeadlineExceeded), true},
			{"gone", syscall.EPIPE, false},
			{"cut off", syscall.EAGAIN, true},
		} {
			var deadline time.Time
			began := time.Now()
			err := w.table.hold(ctx, c.name, mustQuery(t, 3000, 0), func(e api.HoldEvent) error {
				if e.Type == api.HoldHeld && e.ElapsedMS > 5000 {
					return c.err
				}
				deadline = began.Add(time.Duration(e.ElapsedMS+e.ExpiresInMS) * time.Millisecond)
				return nil
			})
			if err != nil {
				t.Errorf("%s: hold() = %v, want nil", c.name, err)
			}
			if early := time.Until(deadline); c.kept != (early <= 0) || early < -60*time.Millisecond {
				t.Errorf("%s: the lock was released %v before the client's last deadline; want (held until that deadline) = %v", c.name, early, c.kept)
			}
			if h := w.info(c.name).Holder; h != nil {
				t.Errorf("%s: lock holder after hold() returned = %v, want none", c.name, h)
			}
			synctest.Wait()
			if w.table.waiters.InUse() != 0 || len(w.table.live) != 0 {
				t.Errorf("%s: %d waiters and %d leases remain, want none", c.name, w.table.waiters.InUse(), len(w.table.live))
			}
		}
		w.acquire("busy", 600000, 0)
		began := time.Now()
		err := w.table.hold(ctx, "busy", mustQuery(t, 3000, 60000), func(api.HoldEvent) error { return syscall.EPIPE })
		if d := time.Since(began); err == nil || d > time.Second {
			t.Errorf("hold() for a waiter that disconnected = %v after %v, want an error within 1s", err, d)
		}
	})
}

func TestLockLookupReturnsHolderOrAPIError(t *testing.T) {
	withFixture(t, func(t *testing.T, w *fixture) {
		_, err := w.table.Lock(t.Context(), "demo")
		wantProblem(t, "Lock of a free lock", err, 404, api.KindNoLock, "nobody holds")
		w.acquire("demo", 60000, 0)
		if l, err := w.table.Lock(t.Context(), "demo"); err != nil || l.Holder == nil || l.Holder.Node != "here" {
			t.Errorf("Lock = %+v, %v; want the holder's node to be \"here\"", l, err)
		}
		var none *Table
		_, err = none.Lock(t.Context(), "demo")
		wantProblem(t, "Lock without Redis", err, 503, api.KindNoRedis, "--redis")
		_, err = none.ForceReleaseLock(t.Context(), "demo")
		wantProblem(t, "forced release without Redis", err, 503, api.KindNoRedis, "--redis")
	})
}

// slowConn delays each write, like a distant server.
type slowConn struct{ net.Conn }

func (c slowConn) Write(p []byte) (int, error) {
	time.Sleep(20 * time.Millisecond)
	return c.Conn.Write(p)
}

// A free lock is acquired even if the wait limit is shorter than the round trip.
func TestFreeLockIsAcquiredDespiteShortWait(t *testing.T) {
	withFixture(t, func(t *testing.T, w *fixture) {
		far, err := lockclient.Start(lockclient.Config{
			URL: "redis://redis:6379", Node: "far",
			Dial: func(context.Context, string, string) (net.Conn, error) {
				c, err := w.redis.Dial()
				return newBufferedConn(slowConn{c}), err
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		_ = w.table.client.Close()
		w.table.client = far
		w.acquire("warm", 60000, 0)
		time.Sleep(time.Second)
		if _, err := w.table.acquire(t.Context(), "demo", mustQuery(t, 3000, 5)); err != nil {
			t.Errorf("acquire of a free lock with a 5ms wait = %v, want nil", err)
		}
		w.table.Close()
		_ = far.Close()
		time.Sleep(time.Second) // lets the last write finish
	})
}

// muteConn drops all writes while on is true.
type muteConn struct {
	net.Conn
	on *atomic.Bool
}

func (c muteConn) Write(p []byte) (int, error) {
	if c.on.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

// Close returns within five seconds when Redis hangs, even if several leases have at_least_ms.
func TestCloseReturnsWhileRedisHangs(t *testing.T) {
	withFixture(t, func(t *testing.T, w *fixture) {
		var silent atomic.Bool
		c, err := lockclient.Start(lockclient.Config{
			URL: "redis://redis:6379", Node: "here",
			Dial: func(context.Context, string, string) (net.Conn, error) {
				c, err := w.redis.Dial()
				return muteConn{newBufferedConn(c), &silent}, err
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		_ = w.table.client.Close()
		w.table.client = c
		q := mustQuery(t, 600_000, 0)
		q.atLeast = time.Hour
		for i := range 5 {
			if _, err := w.table.acquire(t.Context(), fmt.Sprint("job", i), q); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Second)
		silent.Store(true)
		began := time.Now()
		w.table.Close()
		if d := time.Since(began); d > 5*time.Second {
			t.Errorf("Close took %v, want at most 5s", d)
		}
	})
}

func TestSemaphoresAndSharedLocksAdmitSeveralHolders(t *testing.T) {
	withFixture(t, func(t *testing.T, w *fixture) {
		ctx := t.Context()
		take := func(r api.LockRequest) (api.Lease, error) { return w.table.AcquireLock(ctx, "pool", r) }
		var leases []api.Lease
		for _, ttl := range []int64{9000, 3000} {
			l, err := take(api.LockRequest{Slots: new(2), TTLMS: &ttl})
			if err != nil {
				t.Fatal(err)
			}
			leases = append(leases, l)
		}
		for _, tt := range []struct {
			r      api.LockRequest
			status int
			kind   api.Kind
			says   string
		}{
			{api.LockRequest{Slots: new(2)}, 409, api.KindLockHeld, "is held by here"},
			{api.LockRequest{}, 409, api.KindLockHeld, "is held by here"},
			{api.LockRequest{Slots: new(3)}, 409, api.KindSlotsDiffer, "requested with 3 slots, but here (http) uses it with 2 slots"},
			{api.LockRequest{Slots: new(1), WaitMS: new(int64(60000))}, 409, api.KindSlotsDiffer, "with 1 slot, but"},
			{api.LockRequest{Shared: true}, 409, api.KindSlotsDiffer, "as a shared lock, but"},
			{api.LockRequest{Slots: new(0)}, 400, api.KindBadRequest, "slots 0"},
			{api.LockRequest{Slots: new(2), Shared: true}, 400, api.KindBadRequest, "cannot be used together"},
			{api.LockRequest{Shared: true, AtLeastMS: new(int64(1))}, 400, api.KindBadRequest, "only an exclusive lock"},
		} {
			_, err := take(tt.r)
			wantProblem(t, tt.says, err, tt.status, tt.kind, tt.says)
		}
		l, err := w.table.Lock(ctx, "pool")
		if err != nil || !l.Shared || l.Slots != 2 || len(l.Holders) != 2 || len(l.Waiters) != 0 {
			t.Fatalf("Lock = %+v, %v; want a shared lock with 2 slots, 2 holders and no waiters", l, err)
		}
		for i, h := range l.Holders {
			if h.Fence != leases[i].Fence || h.TTLMS != leases[i].TTLMS {
				t.Errorf("holder %d = %+v, want the fence and TTL of lease %+v", i, h, leases[i])
			}
		}
		// A client without Strict is admitted according to its own slot limit.
		if third, err := w.other.TryAcquire(ctx, "pool", lockclient.Slots(3)); err != nil || third.Release(ctx) != nil {
			t.Errorf("a third holder with Slots(3) failed to acquire or release: %v", err)
		}
		_, err = w.table.RenewLock(ctx, "pool", api.LeaseRequest{Lease: leases[0].Lease, AtLeastMS: new(int64(60000))})
		wantProblem(t, "renew", err, 400, api.KindBadRequest, "only an exclusive lock")
		for _, l := range leases {
			if _, err := w.table.ReleaseLock(ctx, "pool", api.LeaseRequest{Lease: l.Lease, AtLeastMS: new(int64)}); err != nil {
				t.Error(err)
			}
		}
		for range 3 {
			if _, err := take(api.LockRequest{Shared: true}); err != nil {
				t.Errorf("shared acquire after all holders ended = %v, want nil", err)
			}
		}
		_, err = take(api.LockRequest{Slots: new(5)})
		wantProblem(t, "acquire while the lock is shared", err, 409, api.KindSlotsDiffer, "uses it as a shared lock")
	})
}
