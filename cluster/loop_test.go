package cluster

import (
	"strconv"
	"testing"
	"time"
)

// A long stall is counted and published as an event with a new View. A short one is not.
func TestLongProcessPauseIsPublishedAsEvent(t *testing.T) {
	c := newOfflineClusterOf(t, 3)
	before := c.View().Index
	counted := c.loop.stalls.Load()
	for _, held := range []time.Duration{500 * time.Millisecond, 3 * time.Second} {
		c.loop.schedule.nextTick = c.now() - held
		c.loop.reportIfLate()
	}
	c.runQueuedTasks()
	if len(c.publisher.queue) != 1 {
		t.Fatalf("queued events = %+v, want one stall", c.publisher.queue)
	}
	e := c.publisher.queue[0]
	if e.Type != Stalled || !e.Member.Self || e.Took.Round(time.Second) != 3*time.Second {
		t.Errorf("event = %s for %s lasting %v, want a 3s stall of this member", e.Type, e.Member.Name, e.Took)
	}
	if v := c.View(); v.Index != before+1 || e.Seq != v.Index || len(v.Members) != 3 {
		t.Errorf("event Seq = %d, View.Index = %d, want both one above %d, with 3 members", e.Seq, v.Index, before)
	}
	if n := c.loop.stalls.Load() - counted; n != 1 {
		t.Errorf("the stall counter is %d after one process pause, want 1", n)
	}
}

// A peer's own change appears in its View immediately, even in a large cluster.
func TestOwnTagChangeAppearsInViewImmediately(t *testing.T) {
	c := newOfflineClusterOf(t, 10_000)
	c.withLoop(func() {
		for i := range 5 {
			want := strconv.Itoa(i)
			if err := c.SetTags(map[string]string{"n": want}); err != nil {
				t.Error(err)
			}
			if got := c.Self().Tags["n"]; got != want {
				t.Errorf("after SetTags(n=%s) returned, the View shows n=%q, want the new value", want, got)
			}
		}
	})
}
