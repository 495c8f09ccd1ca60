package cluster

import (
	"math"
	"testing"
	"time"

	"github.com/peerhq/peer/cluster/internal/core"
)

func TestStoredAndSentLoadReportsAreBounded(t *testing.T) {
	const now = time.Hour
	var l loadTable
	l.set(1, load{500, now})
	l.merge([]core.Beat{{Peer: 1, Count: 9}, {Peer: 2, Count: 250, Age: time.Second}, {Peer: 3, Count: 1, Age: time.Minute}, {Peer: 4, Count: 1 << 39}}, now)
	for id, want := range map[core.ID]float64{1: 0.5, 2: 0.25, 3: -1, 4: -1} {
		got, ok := l.get(id, now)
		if !ok {
			got = -1
		}
		if got != want {
			t.Errorf("load of member %d = %v, want %v", id, got, want)
		}
	}
	// An older load does not replace a newer one, even if it arrives later.
	l.merge([]core.Beat{{Peer: 2, Count: 900, Age: 2 * time.Second}}, now)
	if got, _ := l.get(2, now); got != 0.25 {
		t.Errorf("load after merging an older report = %v, want 0.25", got)
	}
	for i := range 3 * maxLoads {
		l.merge([]core.Beat{{Peer: core.ID(100 + i), Count: 1}}, now)
	}
	if len(l.byID) != maxLoads || len(l.nextBatch(now)) > maxLoadsPerAck {
		t.Errorf("%d load reports are stored and %d sent per ack, want %d stored and at most %d sent", len(l.byID), len(l.nextBatch(now)), maxLoads, maxLoadsPerAck)
	}
	if _, ok := l.get(2, now+loadTTL+time.Second); ok || len(l.nextBatch(now+loadTTL+time.Second)) != 0 || len(l.byID) != 0 {
		t.Errorf("%d loads are stored after loadTTL, want none stored, returned or sent", len(l.byID))
	}
	var c Cluster
	for _, bad := range []float64{-1, math.NaN(), math.Inf(1), 1001} {
		if err := c.SetLoad("web", bad); err != ErrLoad {
			t.Errorf("SetLoad(%v) = %v, want ErrLoad", bad, err)
		}
	}
}
