package leases

import (
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/lockclient"
)

func TestWaitingEventHasAProblemOnlyWhileRedisIsUnavailable(t *testing.T) {
	runRestart(t, "Redis is down at first", func(w *restartFixture) {
		w.restart(10 * time.Second)
		var events []api.HoldEvent
		note := func(e api.HoldEvent) error {
			events = append(events, e)
			return nil
		}
		_ = w.table.hold(w.Context(), "held", lockRequest{ttl: time.Minute, wait: 30 * time.Second}, note)
		if len(events) < 2 {
			w.Fatalf("events = %+v, want one for the outage and one for the queue", events)
		}
		first, last := events[0], events[len(events)-1]
		if first.Type != api.HoldWaiting || first.Problem == nil || first.Problem.Redis == nil {
			w.Fatalf("during the outage, the event is %+v, want a waiting event with a problem of Redis", first)
		}
		if got := *first.Problem.Redis; got.Addr != w.redis.Addr() || got.Cause != string(lockclient.CauseRefused) {
			w.Errorf("the problem's failure = %+v, want the address %s and the cause %q", got, w.redis.Addr(), lockclient.CauseRefused)
		}
		if last.Type != api.HoldWaiting || last.Position != 1 || last.Problem != nil {
			w.Errorf("after the outage, the event is %+v, want position 1 and no problem", last)
		}
	})
}
