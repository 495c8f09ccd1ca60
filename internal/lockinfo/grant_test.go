package lockinfo_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/internal/lockinfo"
	"github.com/peerhq/peer/lockclient"
)

func TestWaitPastLostGrantsRepeatsOnlyWhatAQueuedWaiterWouldOutlast(t *testing.T) {
	const requestTime = 10 * time.Second
	lost := lockinfo.GrantLost(lockclient.ErrLost)
	down := &lockclient.UnavailableError{Cause: lockclient.CauseTimeout}
	refused := &lockclient.UnavailableError{Cause: lockclient.CausePassword}
	for name, tt := range map[string]struct {
		wait    time.Duration
		results []error // of the expected requests; the last is also that of the wait
		losses  int
	}{
		"an outage without a grant": {time.Hour, []error{down}, 0},
		"an outage after a grant":   {time.Hour, []error{lost, down, down, nil}, 1},
		"no limit":                  {lockinfo.WaitForever, []error{lost, lost, nil}, 2},
		"no wait":                   {0, []error{lost}, 0},
		"the wait ends":             {25 * time.Second, []error{lost, down, down}, 1},
		"a wrong password":          {time.Hour, []error{lost, refused}, 1},
		"another holder":            {time.Hour, []error{lost, lockclient.ErrHeld}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				end := time.Now().Add(tt.wait)
				requests := 0
				losses := 0
				_, err := lockinfo.WaitPastLostGrants(t.Context(), tt.wait, func(error) { losses++ }, func(wait time.Duration) (any, error) {
					want := tt.wait
					if want >= 0 {
						want = time.Until(end)
					}
					if wait != want {
						t.Errorf("request %d may wait for %v, want %v", requests, wait, want)
					}
					time.Sleep(requestTime)
					requests++
					if requests > len(tt.results) {
						return nil, context.Canceled
					}
					return nil, tt.results[requests-1]
				})
				want := tt.results[len(tt.results)-1]
				if !errors.Is(err, want) || requests != len(tt.results) || losses != tt.losses {
					t.Errorf("got %v after %d requests and %d reported losses, want %v after %d and %d", err, requests, losses, want, len(tt.results), tt.losses)
				}
			})
		})
	}
}
