package lockinfo_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/lockclient"
)

func TestWaitRepeatsOnlyWhatAQueuedWaiterWouldOutlast(t *testing.T) {
	const requestTime = 10 * time.Second
	lost := lockinfo.GrantLost(lockclient.ErrLost)
	unclaimed := lockinfo.ErrNotClaimed
	down := &lockclient.UnavailableError{Cause: lockclient.CauseTimeout}
	refused := &lockclient.UnavailableError{Cause: lockclient.CausePassword}
	for name, tt := range map[string]struct {
		wait    time.Duration
		results []error // of the expected requests; the last is also that of the wait
		reports int
		queued  bool
	}{
		"an outage without a grant": {time.Hour, []error{down}, 0, false},
		"an outage after a grant":   {time.Hour, []error{lost, down, down, nil}, 2, false},
		"an outage after queueing":  {time.Hour, []error{down, down, nil}, 1, true},
		"no limit":                  {lockinfo.WaitForever, []error{lost, lost, nil}, 2, false},
		"the third lost grant":      {lockinfo.WaitForever, []error{lost, lost, lost}, 2, false},
		"unclaimed grants":          {lockinfo.WaitForever, []error{unclaimed, unclaimed, unclaimed, nil}, 3, true},
		"no wait":                   {0, []error{lost}, 0, false},
		"the wait ends":             {25 * time.Second, []error{lost, down, down}, 2, false},
		"a wrong password":          {time.Hour, []error{lost, refused}, 1, false},
		"another holder":            {time.Hour, []error{lost, lockclient.ErrHeld}, 1, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				end := time.Now().Add(tt.wait)
				requests := 0
				reports := 0
				w := lockinfo.NewWait(tt.wait, time.Second, func(error) { reports++ })
				w.Queued = tt.queued
				var err error
				for err == nil && requests < len(tt.results) {
					want := tt.wait
					if want >= 0 {
						want = time.Until(end)
					}
					if wait := w.Left(); wait != want {
						t.Errorf("request %d may wait for %v, want %v", requests, wait, want)
					}
					time.Sleep(requestTime)
					requests++
					if failure := tt.results[requests-1]; failure != nil {
						var pause time.Duration
						pause, err = w.PauseAfter(failure)
						time.Sleep(pause)
					}
				}
				want := tt.results[len(tt.results)-1]
				if !errors.Is(err, want) || requests != len(tt.results) || reports != tt.reports {
					t.Errorf("got %v after %d requests and %d reports, want %v after %d and %d", err, requests, reports, want, len(tt.results), tt.reports)
				}
			})
		})
	}
}
