package hostlocks

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/agent/api"
)

func TestCounterLimitsRedisScansAndCallerWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const took = 2 * time.Second
		var scans atomic.Int32
		c := NewCounter(func(_ context.Context, onReply func()) ([]api.Lock, error) {
			scans.Add(1)
			scanFor(took, onReply)
			return []api.Lock{
				{Name: "backup"},
				{Name: "scheduler", Holder: &api.LockHolder{Node: "a"}},
				{Name: api.RosterLock("scheduler"), Holder: &api.LockHolder{Node: "a"}},
			}, nil
		})
		defer c.Close()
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
			if c.Count(100*time.Millisecond, 1).Err == nil {
				t.Error("Count succeeded before the first scan ended, want an error")
			}
		}
		if waited := time.Since(start); waited != 100*time.Millisecond {
			t.Errorf("three requests waited for %v, want 100ms in total", waited)
		}
		time.Sleep(took)
		if got := c.Count(0, 1); got.ByNode["a"].Held != 1 {
			t.Errorf(`Count = %+v, want one lock on a`, got)
		}
		wantScans("within the pause", 1)

		time.Sleep(scanPauseFactor * took)
		c.Count(0, 1000)
		wantScans("in a cluster of 1,000", 1)
		c.Count(0, 1)
		wantScans("after the pause", 2)
	})
}

// scanFor imitates a scan with steps of 10 ms.
func scanFor(d time.Duration, onReply func()) {
	const step = 10 * time.Millisecond
	for range d / step {
		time.Sleep(step)
		onReply()
	}
}

func TestPauseBetweenScansFollowsTheirCost(t *testing.T) {
	const agents = 8
	for _, tt := range []struct {
		name         string
		busy, frozen time.Duration
		locks        []api.Lock
		err          error
		want         time.Duration
	}{
		{name: "small Redis", want: time.Second},
		{name: "large Redis", busy: time.Second, want: 160 * time.Second},
		{name: "very large Redis", busy: time.Minute, want: 160 * time.Minute},
		{name: "too many locks", busy: time.Second, locks: []api.Lock{{}}, err: errors.New("cut short"), want: 160 * time.Second},
		{name: "success after a freeze", frozen: 10 * time.Second, want: 16 * time.Second},
		{name: "failure in a freeze", frozen: 25 * time.Second, err: context.DeadlineExceeded, want: 2 * time.Second},
		{name: "failure after much work", busy: time.Minute, err: errors.New("reset"), want: 20 * time.Minute},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var starts []time.Time
				c := NewCounter(func(ctx context.Context, onReply func()) ([]api.Lock, error) {
					starts = append(starts, time.Now())
					scanFor(tt.busy, onReply)
					time.Sleep(tt.frozen)
					return tt.locks, errors.Join(tt.err, ctx.Err())
				})
				defer c.Close()
				firstEnd := c.Count(time.Hour, agents).At
				for len(starts) < 2 {
					time.Sleep(time.Second)
					c.Count(time.Hour, agents)
				}
				if got := starts[1].Sub(firstEnd); got != tt.want {
					t.Errorf("pause = %v, want %v", got, tt.want)
				}
			})
		})
	}
}
