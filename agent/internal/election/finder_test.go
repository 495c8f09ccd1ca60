package election

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/agent/api"
)

func TestFinderLimitsRedisScansAndCallerWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const took = 2 * time.Second
		var scans atomic.Int32
		f := NewFinder(func(context.Context) ([]api.Lock, error) {
			scans.Add(1)
			time.Sleep(took)
			return []api.Lock{
				{Name: "backup"},
				{Name: "mail", Holder: &api.LockHolder{}},
				{Name: "scheduler", Holder: &api.LockHolder{}},
				{Name: api.RosterLock("mail"), Slots: 1_000_012},
				{Name: api.RosterLock("scheduler"), Slots: 1_000_000},
			}, nil
		})
		defer f.Close()
		wantScans := func(when string, want int32) {
			t.Helper()
			synctest.Wait()
			if got := scans.Load(); got != want {
				t.Errorf("%s: Redis was scanned %d times, want %d", when, got, want)
			}
		}
		time.Sleep(time.Hour)
		wantScans("without requests", 0)

		start := time.Now()
		for range 3 {
			if f.Find(100*time.Millisecond, 1).Err == nil {
				t.Error("Find succeeded before the first scan ended, want an error")
			}
		}
		if waited := time.Since(start); waited != 100*time.Millisecond {
			t.Errorf("three requests waited for %v, want 100ms in total", waited)
		}
		time.Sleep(took)
		if got := f.Find(0, 1); len(got.Elections) != 1 || got.Elections[0].Name != "scheduler" {
			t.Errorf(`Find = %+v, want only the election named "scheduler"`, got)
		}
		wantScans("within the pause", 1)

		time.Sleep(scanPauseFactor * took)
		f.Find(0, 1000)
		wantScans("in a cluster of 1,000", 1)
		f.Find(0, 1)
		wantScans("after the pause", 2)
	})
}
