package leases

import (
	"context"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/access"
)

// Renewing a lease through a second agent moves the lease to that agent. The lease can also move
// back, whether or not the first agent has noticed the move.
func TestLeaseMovesToTheAgentThatResumesIt(t *testing.T) {
	withFixture(t, func(t *testing.T, w *fixture) {
		ctx := t.Context()
		second := New(Config{Locks: w.other, User: func(context.Context) access.User { return w.user }, Waiters: 3, Logger: hclog.NewNullLogger()})
		defer second.Close()
		q := mustQuery(t, 15_000, 0)
		q.resumable = true
		for _, pause := range []time.Duration{0, time.Second} {
			lease, err := w.table.acquire(ctx, "demo", q)
			if err != nil {
				t.Fatal(err)
			}
			request := api.LeaseRequest{Lease: lease.Lease}
			for step, agent := range []*Table{second, w.table, second} {
				time.Sleep(pause)
				if renewed, err := agent.renew(ctx, "demo", request); err != nil || renewed.Fence != lease.Fence {
					t.Fatalf("renew call %d (alternating between two agents) = %+v, %v; want the original fencing token", step, renewed, err)
				}
			}
			if _, err := w.table.release(ctx, "demo", request); err != nil {
				t.Errorf("release at the first agent = %v, want nil", err)
			}
			_, err = second.renew(ctx, "demo", request)
			wantProblem(t, "a renewal after the release", err, http.StatusConflict, api.KindLockLost, "has ended")
		}
	})
}

// The request has no option for it, and the release comes without at_least_ms.
func TestLeaseAndItsMinimumHoldTimeSurviveARestartByDefault(t *testing.T) {
	withFixture(t, func(t *testing.T, w *fixture) {
		ctx := t.Context()
		restarted := New(Config{Locks: w.other, User: w.table.userOf, Logger: hclog.NewNullLogger()})
		defer restarted.Close()
		for name, atLeast := range map[string]time.Duration{"plain": 0, "periodic": time.Hour} {
			lease, err := w.table.AcquireLock(ctx, name, api.LockRequest{AtLeastMS: new(atLeast.Milliseconds())})
			if err != nil {
				t.Fatal(err)
			}
			request := api.LeaseRequest{Lease: lease.Lease}
			if renewed, err := restarted.RenewLock(ctx, name, request); err != nil || renewed.Fence != lease.Fence {
				t.Errorf("%s: renewal = %+v, %v; want the original fencing token", name, renewed, err)
			}
			if _, err := restarted.ReleaseLock(ctx, name, request); err != nil {
				t.Errorf("%s: release = %v, want nil", name, err)
			}
			_, err = restarted.Lock(ctx, name)
			if taken := err == nil; taken != (atLeast > 0) {
				t.Errorf("%s: taken after the release = %v, want %v", name, taken, atLeast > 0)
			}
		}
	})
}

// The restarted agent learns the minimum hold time only from the release, whose caller has already hung up.
func TestMinimumHoldTimeSurvivesACallerThatGoesAway(t *testing.T) {
	withFixture(t, func(t *testing.T, w *fixture) {
		restarted := New(Config{Locks: w.other, User: w.table.userOf, Logger: hclog.NewNullLogger()})
		defer restarted.Close()
		lease, err := w.table.AcquireLock(t.Context(), "periodic", api.LockRequest{})
		if err != nil {
			t.Fatal(err)
		}
		request := api.LeaseRequest{Lease: lease.Lease}
		if _, err := restarted.RenewLock(t.Context(), "periodic", request); err != nil {
			t.Fatal(err)
		}
		gone, hangUp := context.WithCancel(t.Context())
		hangUp()
		request.AtLeastMS = new(time.Hour.Milliseconds())
		_, _ = restarted.ReleaseLock(gone, "periodic", request)
		time.Sleep(time.Minute)
		if _, err := restarted.Lock(t.Context(), "periodic"); err != nil {
			t.Errorf("a minute after the release, the lock is free (%v), want it held for an hour", err)
		}
	})
}

// A lease may be taken over TCP and released at the socket, where the caller is another user.
func TestLiveLeaseIsAcceptedFromWhoeverHasItsSecret(t *testing.T) {
	withFixture(t, func(t *testing.T, w *fixture) {
		lease, err := w.table.AcquireLock(t.Context(), "demo", api.LockRequest{})
		if err != nil {
			t.Fatal(err)
		}
		w.user.UID++
		if _, err := w.table.ReleaseLock(t.Context(), "demo", api.LeaseRequest{Lease: lease.Lease}); err != nil {
			t.Errorf("release by another user = %v, want nil", err)
		}
	})
}

// A client moves its lease to a second agent while a renewal is still waiting on the first. That
// old renewal must not take the lease back.
func TestPendingRenewalDoesNotReclaimLeaseMovedToAnotherAgent(t *testing.T) {
	withFixture(t, func(t *testing.T, w *fixture) {
		ctx := t.Context()
		second := New(Config{Locks: w.other, User: func(context.Context) access.User { return w.user }, Waiters: 3, Logger: hclog.NewNullLogger()})
		defer second.Close()
		q := mustQuery(t, 15_000, 0)
		q.resumable = true
		lease, err := w.table.acquire(ctx, "demo", q)
		if err != nil {
			t.Fatal(err)
		}
		request := api.LeaseRequest{Lease: lease.Lease, Wait: true}
		leftBehind := make(chan error, 1)
		go func() {
			_, err := w.table.renew(ctx, "demo", request)
			leftBehind <- err
		}()
		synctest.Wait()

		if _, err := second.renew(ctx, "demo", request); err != nil {
			t.Errorf("renew at the second agent = %v, want nil", err)
		}
		wantProblem(t, "the renewal that was left behind", <-leftBehind, http.StatusConflict, api.KindLockLost, "demo")
		renewed, err := second.renew(ctx, "demo", request)
		if err != nil || renewed.Fence != lease.Fence {
			t.Errorf("the next renew at the second agent = %+v, %v; want the original fencing token", renewed, err)
		}
	})
}

// Other clients have used up the quota of a restarted agent. An earlier holder can still renew and release.
func TestExistingHolderCanRenewAndReleaseDespiteFullQuota(t *testing.T) {
	withFixture(t, func(t *testing.T, w *fixture) {
		restarted := New(Config{Locks: w.other, User: w.table.userOf, Logger: hclog.NewNullLogger()})
		defer restarted.Close()
		restarted.holders = access.NewPool(0)
		q := mustQuery(t, 15_000, 0)
		q.resumable = true
		lease, err := w.table.acquire(t.Context(), "demo", q)
		if err != nil {
			t.Fatal(err)
		}
		request := api.LeaseRequest{Lease: lease.Lease}
		if _, err := restarted.renew(t.Context(), "demo", request); err != nil {
			t.Errorf("renew with a full quota = %v, want nil", err)
		}
		if _, err := restarted.release(t.Context(), "demo", request); err != nil {
			t.Errorf("release with a full quota = %v, want nil", err)
		}
	})
}

// Released Node clients tell an expiry from other losses by these words, so they must not change.
func TestExpiredLeaseErrorsKeepTheWordsThatNodeClientsMatch(t *testing.T) {
	withFixture(t, func(t *testing.T, w *fixture) {
		restarted := New(Config{Locks: w.other, User: w.table.userOf, Logger: hclog.NewNullLogger()})
		defer restarted.Close()
		q := mustQuery(t, 15_000, 0)
		q.resumable = true
		lease, err := w.table.acquire(t.Context(), "demo", q)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(16 * time.Second)
		request := api.LeaseRequest{Lease: lease.Lease}
		for words, agent := range map[string]*Table{"not renewed in time": w.table, "cannot be resumed": restarted} {
			_, err = agent.renew(t.Context(), "demo", request)
			wantProblem(t, "a renewal after the expiry", err, http.StatusConflict, api.KindLockLost, words)
			_, err = agent.release(t.Context(), "demo", request)
			wantProblem(t, "a release after the expiry", err, http.StatusConflict, api.KindLockLost, words)
		}
	})
}
