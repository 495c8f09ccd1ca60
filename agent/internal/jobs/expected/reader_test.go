package expected

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// While Redis is slow, the last snapshot stops being current as soon as its locks could have
// expired. Its details are kept longer, so that active alerts do not disappear.
func TestSnapshotIsMarkedStaleWhileRedisIsSlow(t *testing.T) {
	for _, tc := range []struct {
		age     time.Duration
		current bool
		details bool
	}{
		{age: 15 * time.Second, current: true, details: true},
		{age: 16 * time.Second, details: true},
		{age: 90 * time.Second, details: true},
		{age: 91 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			replies := make(chan Snapshot, 1)
			replies <- Snapshot{Names: []Name{{Name: "backup"}}, Full: true}
			r := NewReader(func(ctx context.Context) (Snapshot, error) {
				select {
				case s := <-replies:
					return s, nil
				case <-ctx.Done():
					return Snapshot{}, ctx.Err()
				}
			})
			defer r.Close()
			r.Snapshot()
			time.Sleep(tc.age - maxWait)

			s := r.Snapshot()
			current := s.Unknown == nil
			if current != tc.current || s.Full != tc.details {
				t.Fatalf("Snapshot() after %v: up to date = %v, Full = %v; want up to date = %v, Full = %v", tc.age, current, s.Full, tc.current, tc.details)
			}
			if current {
				return
			}
			if s.Unknown.AgeMS != tc.age.Milliseconds() || !slices.Equal(s.Unknown.Names, []string{"backup"}) {
				t.Errorf(`after %v: Snapshot().Unknown = %+v, want the elapsed time as its age and the job name "backup"`, tc.age, s.Unknown)
			}
		})
	}
}
