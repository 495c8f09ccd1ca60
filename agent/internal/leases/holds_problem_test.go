package leases

import (
	"slices"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/lockclient"
)

func TestWaitingEventHasAProblemOnlyWhileRedisIsUnavailable(t *testing.T) {
	runRestart(t, "Redis restarts during the wait", func(w *restartFixture) {
		time.AfterFunc(time.Second, func() { w.restart(25 * time.Second) })
		var events []api.HoldEvent
		note := func(e api.HoldEvent) error {
			events = append(events, e)
			return nil
		}
		err := w.table.hold(w.Context(), "held", lockRequest{ttl: time.Minute, wait: 50 * time.Second}, note)
		i := slices.IndexFunc(events, func(e api.HoldEvent) bool { return e.Problem != nil })
		if i < 1 || events[i].Type != api.HoldWaiting || events[i].Problem.Redis == nil {
			w.Fatalf("hold = %v after the events %+v, want one for the queue and then one with a problem of Redis", err, events)
		}
		if got := *events[i].Problem.Redis; got.Addr != w.redis.Addr() || got.Cause != string(lockclient.CauseRefused) {
			w.Errorf("the problem's failure = %+v, want the address %s and the cause %q", got, w.redis.Addr(), lockclient.CauseRefused)
		}
		if last := events[len(events)-1]; last.Type != api.HoldWaiting || last.Position != 1 || last.Problem != nil {
			w.Errorf("after the outage, the event is %+v, want position 1 and no problem", last)
		}
	})
}
