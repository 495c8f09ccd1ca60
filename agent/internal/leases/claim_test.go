package leases

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// The time to live is 15 s, so a client has 5 s to claim the lock.
func TestLockIsGivenUpUnlessItsWaiterClaimsIt(t *testing.T) {
	const never = time.Hour
	for name, tt := range map[string]struct {
		isHeld, wantsOffer bool
		claimAfter         time.Duration
		wantEvents         string
		wantLost           bool
	}{
		"a free lock needs no claim": {false, true, never, "[acquired]", false},
		"nor does an older client":   {true, false, never, "[waiting acquired]", false},
		"a prompt claim":             {true, true, 0, "[waiting offered acquired]", false},
		"a slow claim":               {true, true, 4900 * time.Millisecond, "[waiting offered acquired]", false},
		"a late claim":               {true, true, 5100 * time.Millisecond, "[waiting offered]", true},
	} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, func(t *testing.T, w *fixture) {
				if tt.isHeld {
					first, err := w.other.Acquire(t.Context(), "demo")
					if err != nil {
						t.Fatal(err)
					}
					time.AfterFunc(50*time.Millisecond, func() { _ = first.Release(t.Context()) })
				}
				ctx, hangUp := context.WithCancel(t.Context())
				var events []api.HoldEventType
				receive := func(e api.HoldEvent) error {
					if e.Type != api.HoldHeld {
						events = append(events, e.Type)
					}
					if e.Type == api.HoldOffered {
						time.AfterFunc(tt.claimAfter, func() { _, _ = w.table.renew(ctx, "demo", api.LeaseRequest{Lease: e.Lease}) })
					}
					return nil
				}
				ended := make(chan error)
				go func() {
					ended <- w.table.hold(ctx, "demo", lockRequest{ttl: 15 * time.Second, wait: waitForever, atLeast: time.Minute, claim: tt.wantsOffer}, receive)
				}()
				time.Sleep(6 * time.Second)
				_, rivalErr := w.other.TryAcquire(t.Context(), "demo")
				hangUp()
				problem, _ := errors.AsType[*api.Problem](<-ended)
				isLost := problem != nil && problem.Kind() == api.KindLockLost
				if fmt.Sprint(events) != tt.wantEvents || isLost != tt.wantLost || (rivalErr == nil) != tt.wantLost {
					t.Errorf("events = %v, problem = %v, a rival's TryAcquire = %v; want %s, and the lock given up: %v",
						events, problem, rivalErr, tt.wantEvents, tt.wantLost)
				}
			})
		})
	}
}

func TestOnlyAHoldCanAskForAnOffer(t *testing.T) {
	withFixture(t, func(t *testing.T, w *fixture) {
		_, err := w.table.AcquireLock(t.Context(), "demo", api.LockRequest{Claim: true})
		if problem, _ := errors.AsType[*api.Problem](err); problem == nil || problem.Kind() != api.KindBadRequest {
			t.Errorf("AcquireLock = %v, want a bad request", err)
		}
	})
}
