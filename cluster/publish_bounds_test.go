package cluster

import (
	"testing"

	"github.com/peerhq/peer/cluster/internal/core"
)

func TestEventsBehindABlockedCallbackAreBounded(t *testing.T) {
	c := newOfflineCluster(t) // nothing consumes its events
	pb := c.publisher
	self := c.Self()
	for len(pb.queue)+len(pb.pending) < maxQueuedEvents+7 {
		pb.emit(Event{Type: Updated, Member: self, Before: self})
	}
	pb.changed = append(pb.changed, memberKey{self.Name, self.Instance})
	c.runQueuedTasks()
	if len(pb.queue) != maxQueuedEvents || pb.droppedEvents.Load() != 7 {
		t.Fatalf("%d events are queued and %d were dropped, want %d and 7", len(pb.queue), pb.droppedEvents.Load(), maxQueuedEvents)
	}
	if last := pb.queue[maxQueuedEvents-1].Seq; last != c.View().Index {
		t.Errorf("the last queued event has Seq %d, want %d (View.Index)", last, c.View().Index)
	}
}

func TestDroppedGossipIsCounted(t *testing.T) {
	c := newOfflineCluster(t)
	news := core.AppendRecords(nil, core.FrameGossip, testRec(1).ID, []core.Record{testRec(1)})
	for range inputQueueSize + 3 {
		c.receiver.handleUrgent(news)
	}
	if got := c.dropped.Load(); got != 3 {
		t.Errorf("dropped gossip counter = %d, want 3", got)
	}
}

func TestMemberGossipBeforeFirstTableIsApplied(t *testing.T) {
	c := newOfflineCluster(t)
	for from, about := range map[int]int{1: 5, 8: 9} { // 8 belongs to another cluster
		c.loop.handle(task{input: core.Gossip{From: testRec(from).ID, Records: []core.Record{testRec(about)}}})
	}
	c.loop.handle(task{batch: []core.Input{core.Table{From: testRec(1).ID, Records: []core.Record{testRec(1)}}}})
	for i, want := range map[int]bool{1: true, 5: true, 9: false} {
		if _, known := c.loop.core.Lookup(testRec(i).ID); known != want {
			t.Errorf("Lookup(member %d) found = %v, want %v", i, known, want)
		}
	}
}
