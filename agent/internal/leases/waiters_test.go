package leases

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/lockclient"
)

// queue sends count requests of caller for the lock "demo", which nobody renews or releases. The channel gets their errors.
func (w *restartFixture) queue(caller string, count int, ttl time.Duration) <-chan error {
	results := make(chan error, count)
	for range count {
		go func() {
			_, err := w.table.acquire(w.Context(), "demo", lockRequest{ttl: ttl, wait: time.Hour, caller: caller})
			results <- err
		}()
		time.Sleep(promptly)
	}
	return results
}

// kindsOf returns the kinds of the errors that have arrived, with "" for a grant.
func kindsOf(results <-chan error) string {
	var kinds []api.Kind
	for len(results) > 0 {
		var kind api.Kind
		if p, ok := errors.AsType[*api.Problem](<-results); ok {
			kind = p.Kind()
		}
		kinds = append(kinds, kind)
	}
	return fmt.Sprintf("%q", kinds)
}

func TestFrozenProcessBlocksALockForOneTimeToLive(t *testing.T) {
	const ttl = 10 * time.Second
	for caller, tt := range map[string]struct {
		blocks time.Duration
		want   string
	}{
		"frozen": {ttl, `["" "ask-again" "ask-again"]`},
		"":       {3 * ttl, `["" "" ""]`},
	} {
		runRestart(t, "caller="+caller, func(w *restartFixture) {
			began := time.Now()
			results := w.queue(caller, 3, ttl)
			bystander := func() error {
				_, err := w.table.acquire(w.Context(), "demo", lockRequest{ttl: ttl, wait: time.Hour, caller: "bystander"})
				return err
			}
			w.want(bystander, "", tt.blocks*98/100-time.Since(began), time.Second) // a holder's lease ends 1% early, for clock drift
			if got := kindsOf(results); got != tt.want {
				w.Errorf("the frozen process's requests ended with %s, want %s", got, tt.want)
			}
		})
	}
}

func TestOnlyAnIgnoredLeaseCostsAProcessItsPlaces(t *testing.T) {
	const ttl = 10 * time.Second
	for name, tt := range map[string]struct {
		holder func(w *restartFixture, r api.LeaseRequest)
		want   string
	}{
		"it freezes after a renewal": {func(w *restartFixture, r api.LeaseRequest) { _, _ = w.table.renew(w.Context(), "demo", r) }, `["ask-again"]`},
		"it releases the lock":       {func(w *restartFixture, r api.LeaseRequest) { _, _ = w.table.release(w.Context(), "demo", r) }, `[""]`},
		"it cancels its renewal": {func(w *restartFixture, r api.LeaseRequest) {
			ctx, cancel := context.WithTimeout(w.Context(), promptly)
			defer cancel()
			r.Wait = true
			_, _ = w.table.renew(ctx, "demo", r)
		}, `[""]`},
		"its renewal fails": {func(w *restartFixture, r api.LeaseRequest) {
			w.restart(ttl + time.Second)
			_, _ = w.table.renew(w.Context(), "demo", r)
		}, `[""]`},
	} {
		runRestart(t, name, func(w *restartFixture) {
			lease, err := w.table.acquire(w.Context(), "demo", lockRequest{ttl: ttl, caller: "worker"})
			if err != nil {
				w.Fatal(err)
			}
			sibling := w.queue("worker", 1, ttl)
			tt.holder(w, api.LeaseRequest{Lease: lease.Lease})
			time.Sleep(2 * ttl)
			if got := kindsOf(sibling); got != tt.want {
				w.Errorf("the process's other request ended with %s, want %s", got, tt.want)
			}
			if left := len(w.table.queues.waiting); left != 0 {
				w.Errorf("%d queues of callers are left, want none", left)
			}
		})
	}
}

func TestLongWaitOutsideTheQueueNamesItsCause(t *testing.T) {
	const delay = 20 * time.Second
	for name, tt := range map[string]struct {
		q     lockRequest
		want  api.Kind
		after time.Duration
	}{
		"a long wait":    {lockRequest{wait: time.Hour, caller: "worker"}, api.KindAskAgain, 2 * time.Second},
		"a minute":       {lockRequest{wait: time.Minute, caller: "worker"}, "", delay},
		"another client": {lockRequest{wait: time.Hour}, "", delay},
	} {
		runRestart(t, name, func(w *restartFixture) {
			verdictAt := time.Now().Add(delay)
			w.startAgent(func(cfg *lockclient.Config) {
				cfg.Veto = func() error {
					if time.Now().Before(verdictAt) {
						return lockclient.ErrUncompared
					}
					return nil
				}
			})
			tt.q.ttl = time.Minute
			w.want(func() error { return w.receive(tt.q) }, tt.want, tt.after, time.Second)
		})
	}
}

func TestShortWaitEndsInTimeWhileRedisIsSilent(t *testing.T) {
	const wait = 100 * time.Millisecond
	for name, tt := range map[string]struct {
		q          lockRequest
		wakesAfter time.Duration
		want       api.Kind
		after      time.Duration
	}{
		"a short wait":        {lockRequest{wait: wait}, time.Minute, api.KindRedis, wait},
		"Redis wakes in time": {lockRequest{wait: 2 * time.Second}, time.Second, "", time.Second},
		"a wait of 0":         {lockRequest{}, time.Second, "", time.Second},
		"a minimum hold time": {lockRequest{wait: wait, atLeast: time.Minute}, time.Second, "", time.Second},
		"a command's request": {lockRequest{wait: wait, streamed: true}, time.Second, "", time.Second},
	} {
		runRestart(t, name, func(w *restartFixture) {
			w.redis.Pause()
			time.Sleep(15 * time.Second)
			defer time.AfterFunc(tt.wakesAfter, w.redis.Resume).Stop()
			tt.q.ttl = time.Minute
			w.want(func() error { return w.receive(tt.q) }, tt.want, tt.after, retryDelay)
			w.redis.Resume()
		})
	}
}
