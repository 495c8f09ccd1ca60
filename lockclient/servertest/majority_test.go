package servertest_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/lease"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// The tests in this file take Sentinel's part, so that they decide the order of all events.

// outlastingTTL is longer than any of these tests, and so is the time until a scheduled renewal.
const outlastingTTL = 10 * time.Minute

// singleHolderLocks are the two kinds of lock with different scripts, each with room for one holder.
var singleHolderLocks = map[string][]lockclient.Option{"lock": nil, "semaphore": {lockclient.Slots(1)}}

// forEachConnection runs f on a trio of its own for each way to connect.
func forEachConnection(t *testing.T, f func(t *testing.T, d *trio, via connection)) {
	slow.Test(t)
	t.Parallel()
	for _, via := range connections {
		t.Run(via.name, func(t *testing.T) {
			t.Parallel()
			f(t, startTrio(t), via)
		})
	}
}

// holdEach acquires singleHolderLocks.
func holdEach(t *testing.T, c *lockclient.Client, more ...lockclient.Option) map[string]*lockclient.Lock {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	held := map[string]*lockclient.Lock{}
	for name, opts := range singleHolderLocks {
		held[name] = locktest.Must[*lockclient.Lock](t)(c.Acquire(ctx, name, append(more, opts...)...))
	}
	return held
}

func wantNoMajority(t *testing.T, call string, err error) {
	t.Helper()
	if !errors.Is(err, lockclient.ErrNotReplicated) || !strings.Contains(err.Error(), "0 of 2 replicas") {
		t.Errorf("without a majority, %s = %v, want ErrNotReplicated with the number of replicas", call, err)
	}
}

// Rule 1: a primary that is cut off still accepts writes, but no kind of write counts until it has a
// replica again.
func TestMajorityCountsNoUnconfirmedWrite(t *testing.T) {
	forEachConnection(t, func(t *testing.T, d *trio, via connection) {
		a := d.hosts[0]
		client := a.localClient(via, outlastingTTL)
		a.skipPause()
		held := holdEach(t, client)
		job := locktest.Hold(t, client, "job")
		const secret = "a secret of sufficient length"
		locktest.Hold(t, client, "resumable", lockclient.Resumable(secret)).Abandon()

		d.net.Isolate(a.Host)
		// The answer to an earlier, confirmed renewal may still be on its way, and move a deadline up to here.
		latest := time.Now().Add(lease.SafeDuration(outlastingTTL))
		kept := make(chan error, 1)
		go func() { kept <- job.AtLeast(time.Hour) }()
		for name, l := range held {
			wantNoMajority(t, "Renew of a "+name, l.Renew(t.Context()))
			if l.Deadline().After(latest) {
				t.Errorf("an unconfirmed renewal moved the deadline of a %s %v past the last confirmed one", name, l.Deadline().Sub(latest))
			}
			_, err := client.TryAcquire(t.Context(), "free "+name, singleHolderLocks[name]...)
			wantNoMajority(t, "TryAcquire of a free "+name, err)
		}
		_, err := client.Resume(t.Context(), "resumable", secret)
		wantNoMajority(t, "Resume", err)
		testenv.Eventually(t, "Redis answers AtLeast", func() bool { return job.RenewErr() != nil || len(kept) > 0 })
		if len(kept) > 0 {
			t.Fatalf("without a majority, AtLeast = %v, want it to keep trying", <-kept)
		}

		d.net.Reconnect(a.Host)
		if err := locktest.ReceiveWithin(t, time.Minute, "AtLeast", kept); err != nil {
			t.Errorf("with its majority back, AtLeast = %v, want nil", err)
		}
		for name, l := range held {
			if err := l.Renew(t.Context()); err != nil {
				t.Errorf("with its majority back, Renew of a %s = %v, want nil", name, err)
			}
		}
		if _, err := client.Resume(t.Context(), "resumable", secret); err != nil {
			t.Errorf("with its majority back, Resume = %v, want nil", err)
		}
	})
}

// The cable of the primary's host is cut, and its holders keep renewing there. Their leases end before
// the new primary grants their locks. Both rules run in real time here.
func TestMajorityEndsLeasesOfACutOffPrimaryBeforeTheNextGrant(t *testing.T) {
	forEachConnection(t, func(t *testing.T, d *trio, via connection) {
		const ttl = 3 * time.Second
		a, b, c := d.hosts[0], d.hosts[1], d.hosts[2]
		client := a.localClient(via, ttl)
		a.skipPause()
		d.net.Isolate(b.Host)
		held := holdEach(t, client)

		d.net.Isolate(a.Host)
		d.net.Reconnect(b.Host)
		b.promote()
		c.follow(b)
		for name, next := range holdEach(t, b.localClient(via, ttl)) {
			if left := time.Until(held[name].Deadline()); left > 0 {
				t.Errorf("the new primary granted a %s while the old holder's lease had %v left", name, left)
			}
			wantHigherFence(t, next, held[name])
		}
	})
}

func wantHigherFence(t *testing.T, next, earlier *lockclient.Lock) {
	t.Helper()
	if next.Fence() <= earlier.Fence() {
		t.Errorf("the next fence of the %s is %d, want more than %d", next.Name(), next.Fence(), earlier.Fence())
	}
}

// Rule 2: however Redis has lost a hold, it grants the lock again only when its term is old enough.
func TestMajorityPausesLocksThatRedisHasLost(t *testing.T) {
	forEachConnection(t, func(t *testing.T, d *trio, via connection) {
		primary := d.hosts[0]
		client := primary.localClient(via, outlastingTTL)
		primary.skipPause()
		// failOver promotes the replica that missed the grants, and demotes the old primary.
		failOver := func(lagging *redisHost) {
			d.net.Isolate(primary.Host)
			lagging.promote()
			d.net.Reconnect(lagging.Host)
			d.net.Reconnect(primary.Host)
			for _, h := range d.replicasOf(lagging) {
				h.follow(lagging)
			}
			primary = lagging
		}
		for _, fault := range []struct {
			name    string
			lagging *redisHost // misses the grants
			lose    func(lagging *redisHost)
		}{
			{"a flush", nil, func(*redisHost) { primary.server.Do("FLUSHALL") }},
			{"an empty restart", nil, func(*redisHost) { primary.restartEmpty(nil) }},
			{"the promotion of one replica", d.hosts[1], failOver},
			{"the promotion of the other replica", d.hosts[2], failOver},
		} {
			if fault.lagging != nil {
				d.net.Isolate(fault.lagging.Host)
			}
			held := holdEach(t, client)
			fault.lose(fault.lagging)
			primary.awaitReplicas(2)

			client = primary.localClient(via, outlastingTTL)
			for name, opts := range singleHolderLocks {
				_, err := client.TryAcquire(t.Context(), name, opts...)
				wantCause(t, "a "+name+" after "+fault.name, err, lockclient.CauseNewPrimary)
			}
			if t.Failed() {
				return
			}
			primary.skipPause()
			for name, next := range holdEach(t, client) {
				wantHigherFence(t, next, held[name])
				if err := next.Release(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			primary.awaitReplicas(2)
		}
	})
}

// A replica is promoted, but the other one still follows the old primary, which therefore keeps
// renewing. The new primary's pause must not begin until that replica has changed sides.
func TestMajorityBeginsATermOnlyOnceItIsConfirmed(t *testing.T) {
	forEachConnection(t, func(t *testing.T, d *trio, via connection) {
		a, b, c := d.hosts[0], d.hosts[1], d.hosts[2]
		client := a.localClient(via, outlastingTTL)
		a.skipPause()
		b.promote()
		held := locktest.Hold(t, client, "job")
		_, err := b.localClient(via, outlastingTTL).TryAcquire(t.Context(), "job")
		wantNoMajority(t, "TryAcquire", err)

		if err := held.Renew(t.Context()); err != nil {
			t.Fatalf("Renew at the old primary, which has a majority = %v, want nil", err)
		}
		if !b.termBegan().IsZero() {
			t.Fatal("the new primary's term was recorded while the old primary could still renew, want no record")
		}
		c.follow(b)
		awaitServers(t, "the idle client records the term", func() bool { return !b.termBegan().IsZero() })
		wantNoMajority(t, "Renew at the old primary", held.Renew(t.Context()))
	})
}

// The new primary has holds that the old one has since passed on. When they end, its scripts hand the
// locks to waiters, who must not take the message for a grant.
func TestMajorityTakesAHandOverOnlyAsAHint(t *testing.T) {
	forEachConnection(t, func(t *testing.T, d *trio, via connection) {
		a, b, c := d.hosts[0], d.hosts[1], d.hosts[2]
		client := a.localClient(via, outlastingTTL)
		a.skipPause()
		outdated := holdEach(t, client)
		a.awaitReplicas(2)
		b.promote()
		for _, l := range outdated {
			if err := l.Release(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		held := holdEach(t, client)
		c.follow(b)

		rival := b.localClient(via, outlastingTTL)
		waiters := map[string]<-chan locktest.AcquireResult{}
		for name, opts := range singleHolderLocks {
			retries := make(chan error, 100)
			waiters[name] = locktest.AcquireInBackground(t, rival, name, append(opts, lockclient.OnRetry(func(err error) { retries <- err }))...)
			locktest.AwaitSubscribers(t, b.admin, 1)
			locktest.Must[lockclient.Info](t)(rival.ForceRelease(t.Context(), name)) // stands in for the expiry
			select {
			case got := <-waiters[name]:
				t.Fatalf("a %s was handed over during the pause, and Acquire returned the error %v; want it to wait", name, got.Err)
			case err := <-retries:
				wantCause(t, "the waiter for a "+name, err, lockclient.CauseNewPrimary)
			case <-time.After(time.Minute):
				t.Fatalf("the waiter for a %s did not ask again after the hand-over", name)
			}
		}
		b.skipPause()
		for name, waiter := range waiters {
			got := locktest.ReceiveWithin(t, time.Minute, "the grant after the pause", waiter)
			if got.Err != nil {
				t.Fatal(got.Err)
			}
			wantHigherFence(t, got.Lock, held[name])
		}
	})
}

// Holds that reached the new primary stay held during its pause: their holders renew them, and others
// are told that they are held.
func TestMajorityKeepsHoldsThatSurviveAFailover(t *testing.T) {
	forEachConnection(t, func(t *testing.T, d *trio, via connection) {
		a, b, c := d.hosts[0], d.hosts[1], d.hosts[2]
		address := startAddress(t, a.server)
		client := c.startClient(via.config(c, address.Addr().String()), outlastingTTL)
		a.skipPause()
		held := holdEach(t, client)
		a.awaitReplicas(2)

		address.primary.Store(b.server)
		a.server.Kill()
		b.promote()
		c.follow(b)
		rival := b.localClient(via, outlastingTTL)
		for name, l := range held {
			testenv.Eventually(t, "the holder reaches the new primary", func() bool { return l.Renew(t.Context()) == nil || !l.Valid() })
			if err := l.Err(); err != nil {
				t.Errorf("the holder of a %s lost it: %v", name, err)
			}
			if _, err := rival.TryAcquire(t.Context(), name, singleHolderLocks[name]...); !errors.Is(err, lockclient.ErrHeld) {
				t.Errorf("TryAcquire of a held %s = %v, want ErrHeld", name, err)
			}
		}
		_, err := rival.TryAcquire(t.Context(), "free")
		wantCause(t, "a free lock", err, lockclient.CauseNewPrimary)
	})
}

// One replica of two is lost and returns, in every way. No request fails or is retried, no holder
// notices, and no new pause begins.
func TestMajorityIsUndisturbedByALostReplica(t *testing.T) {
	forEachConnection(t, func(t *testing.T, d *trio, via connection) {
		a, b, c := d.hosts[0], d.hosts[1], d.hosts[2]
		client := a.localClient(via, outlastingTTL)
		a.skipPause()
		held := holdEach(t, client)
		useLocks := func(when string) {
			t.Helper()
			for name, opts := range singleHolderLocks {
				if err := held[name].Renew(t.Context()); err != nil {
					t.Fatalf("%s, Renew of a %s = %v, want nil", when, name, err)
				}
				first, err := client.TryAcquire(t.Context(), "busy "+name, opts...)
				if err != nil {
					t.Fatalf("%s, TryAcquire of a %s = %v, want nil", when, name, err)
				}
				waiter := locktest.AcquireInBackground(t, client, "busy "+name, append(opts, lockclient.OnRetry(func(err error) {
					t.Errorf("%s, the waiter for a %s had to retry: %v", when, name, err)
				}))...)
				released := first.Release(t.Context())
				next := locktest.ReceiveWithin(t, time.Minute, "the hand-over", waiter)
				if err := errors.Join(released, next.Err, next.Lock.Release(t.Context())); err != nil {
					t.Fatalf("%s, passing on a %s failed: %v", when, name, err)
				}
			}
			if stats := client.Stats(); !stats.Up || stats.Lost+stats.RenewFailed > 0 || errors.Is(stats.LastError, lockclient.ErrNotReplicated) {
				t.Fatalf("%s, Stats = %+v, want no failure", when, stats)
			}
		}
		for _, fault := range []struct {
			name         string
			lose, repair func()
		}{
			{"killed", b.server.Kill, func() { b.restartEmpty(a) }},
			{"paused", c.server.Pause, c.server.Resume},
			{"cut off", func() { d.net.Isolate(b.Host) }, func() { d.net.Reconnect(b.Host) }},
		} {
			fault.lose()
			useLocks("while a replica is " + fault.name)
			fault.repair()
			useLocks("while a replica that was " + fault.name + " returns")
			a.awaitReplicas(2)
			useLocks("after a replica that was " + fault.name + " has returned")
		}
	})
}

// With replicas, a user needs both INFO and WAIT. An error names the permission that is missing, and the
// setting that needs neither.
func TestMajorityNamesAMissingPermission(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	a := startTrio(t).hosts[0]
	a.localClient(connections[0], outlastingTTL)
	a.skipPause()
	clientWith := func(rights ...any) *lockclient.Client {
		cfg := connections[0].config(a, a.addr)
		a.server.Do("ACL", "DELUSER", "peer")
		locktest.WithLimitedUser(t, append(locktest.MinimalRights(t), rights...), a.server)(&cfg)
		return a.startClient(cfg, outlastingTTL)
	}
	for missing, removal := range map[string]string{"+info": "-info", "+wait": "-wait"} {
		client := clientWith(removal)
		namesBoth := func(err error) bool {
			u, ok := errors.AsType[*lockclient.UnavailableError](err)
			return ok && u.Cause == lockclient.CausePermission && strings.Contains(u.Error(), "AllowTwoHolders") && strings.Contains(u.Error(), missing)
		}
		testenv.Eventually(t, "the idle client's Stats.LastError names AllowTwoHolders and "+missing, func() bool { return namesBoth(client.Stats().LastError) })
		if _, err := client.Acquire(t.Context(), "job"+missing); !namesBoth(err) {
			t.Errorf("without %s, Acquire = %v, want the cause %q, the setting and the permission", missing, err, lockclient.CausePermission)
		}
		client.Close()
	}
	for name, l := range holdEach(t, clientWith()) {
		if err := errors.Join(l.Renew(t.Context()), l.Release(t.Context())); err != nil {
			t.Errorf("with both permissions, using a %s failed: %v", name, err)
		}
	}
}
