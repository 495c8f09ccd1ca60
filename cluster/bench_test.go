package cluster

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/hashicorp/memberlist"

	"github.com/peerhq/peer/cluster/internal/core"
	"github.com/peerhq/peer/cluster/internal/records"
	"github.com/peerhq/peer/cluster/internal/wire"
)

func perSize(b *testing.B, f func(b *testing.B, n int)) {
	for _, n := range []int{100, 1_000, 10_000} {
		b.Run(fmt.Sprintf("members=%d", n), func(b *testing.B) {
			b.ReportAllocs()
			f(b, n)
		})
	}
}

// BenchmarkOneEvent measures handling one announcement and publishing a View for it. A large
// cluster batches announcements: see publishGapPerMember.
func BenchmarkOneEvent(b *testing.B) { benchEvents(b, 1) }

// BenchmarkEvents measures the cost per announcement when 50 are batched into one View.
func BenchmarkEvents(b *testing.B) { benchEvents(b, 50) }

func benchEvents(b *testing.B, together int) {
	perSize(b, func(b *testing.B, n int) {
		c := newOfflineClusterOf(b, n)
		recs := make([]core.Record, together)
		for i := range recs {
			recs[i] = testRec(1 + i*(n-1)/together)
		}
		k := 0
		for b.Loop() {
			rec := &recs[k%together]
			if rec.State == core.Alive {
				rec.State = core.Failed
				rec.Cause = core.Crashed
			} else {
				rec.Incarnation = rec.Incarnation + 1
				rec.State = core.Alive
				rec.Cause = core.NoCause
			}
			c.loop.handle(task{input: core.Gossip{From: rec.ID, Records: []core.Record{*rec}}})
			k++
			if k%together == 0 {
				c.runQueuedTasks()
				c.publisher.queue = c.publisher.queue[:0]
			}
		}
		if v := c.View(); len(v.Members) != n {
			b.Fatalf("the view has %d members, want %d", len(v.Members), n)
		}
	})
}

// BenchmarkHealth measures a health change on a host with ten services, from datagram to View.
func BenchmarkHealth(b *testing.B) {
	perSize(b, func(b *testing.B, n int) {
		c := newOfflineClusterOf(b, n)
		id := core.ID(testInstance(1))
		services := UsualServices(10)
		passing, _ := encodeRecord(record{Services: services})
		services[0].Health = "critical"
		critical, _ := encodeRecord(record{Services: services})
		patches := [2][]byte{records.BroadcastPatch(critical, passing), records.BroadcastPatch(passing, critical)}
		number := uint64(2)
		c.receiver.handleUrgent(wire.RecordFrame(id, number, passing))
		for b.Loop() {
			number++
			c.receiver.handleUrgent(wire.RecordVersionFrame(core.MetadataVersion{Peer: id, Version: number}, patches[number%2]))
			c.runQueuedTasks()
			c.publisher.queue = c.publisher.queue[:0]
		}
		if held, _ := c.loop.core.Body(id); held != number {
			b.Fatalf("record version after the patches = %d, want %d", held, number)
		}
	})
}

// BenchmarkOneJoin measures adding one member.
func BenchmarkOneJoin(b *testing.B) {
	perSize(b, func(b *testing.B, n int) {
		c := newOfflineClusterOf(b, n)
		for b.Loop() {
			rec := testRec(n)
			c.loop.step(core.Gossip{From: rec.ID, Records: []core.Record{rec}})
			c.runQueuedTasks()
			n++
			c.publisher.queue = c.publisher.queue[:0]
		}
	})
}

// BenchmarkLearn measures joining a cluster of n members, including memberlist's callbacks and a
// push/pull that carries ten services each for about 150 members.
func BenchmarkLearn(b *testing.B) {
	perSize(b, func(b *testing.B, n int) {
		nodes, state := joinState(n)
		var before, after runtime.MemStats
		var c *Cluster
		var kept, peak uint64
		for b.Loop() {
			c = nil
			runtime.GC()
			runtime.ReadMemStats(&before)
			c = newOfflineCluster(b)
			d := delegate{c, c.instance()}
			c.withLoop(func() {
				for _, node := range nodes {
					if err := d.NotifyAlive(node); err != nil {
						b.Error(err)
					}
					d.NotifyJoin(node)
				}
				d.MergeRemoteState(state, true)
			})
			if got := len(c.View().Members); got != n {
				b.Fatalf("the view has %d members after the merge, want %d", got, n)
			}
			runtime.ReadMemStats(&after)
			peak = after.HeapAlloc - before.HeapAlloc
			c.publisher.queue = nil
			runtime.GC()
			runtime.ReadMemStats(&after)
			kept = after.HeapAlloc - before.HeapAlloc
		}
		b.ReportMetric(float64(kept)/float64(n), "B/member")
		b.ReportMetric(float64(peak)/1e6, "MB-at-once")
		runtime.KeepAlive(c)
	})
}

// joinState returns the memberlist nodes and the push/pull state that describe n-1 other members.
func joinState(n int) (nodes []*memberlist.Node, state []byte) {
	recs := make([]core.Record, 0, n)
	for i := 1; i < n; i++ {
		rec := testRec(i)
		recs = append(recs, rec)
		nodes = append(nodes, &memberlist.Node{
			Name: nodeName(rec.Name, Instance(rec.ID)), Addr: rec.Addr.Addr().AsSlice(), Port: rec.Addr.Port(), Meta: wire.AppendMeta(nil),
			PMin: memberlist.ProtocolVersionMin, PMax: memberlist.ProtocolVersionMax, PCur: memberlist.ProtocolVersion2Compatible,
		})
	}
	state = wire.AppendFrame(nil, core.AppendRecords(nil, core.FrameTable, recs[0].ID, recs))
	body, _ := encodeRecord(record{Tags: map[string]string{"zone": "a"}, Services: UsualServices(10)})
	for _, rec := range recs[:min(len(recs), records.MaxStateBytes/len(body))] {
		state = wire.AppendFrame(state, wire.RecordFrame(rec.ID, 1, body))
	}
	return nodes, state
}

// BenchmarkDigest measures processing the heartbeats in one ack.
func BenchmarkDigest(b *testing.B) {
	perSize(b, func(b *testing.B, n int) {
		c := newOfflineClusterOf(b, n)
		var beats []core.Beat
		for i := 1; i < n && len(beats) < 64; i++ {
			beats = append(beats, core.Beat{Peer: core.ID(testInstance(i))})
		}
		for b.Loop() {
			for i := range beats {
				beats[i].Count++
			}
			c.loop.step(core.Ack{Peer: core.ID(testInstance(1)), Hash: c.loop.core.Hash(), Beats: beats})
			c.runQueuedTasks()
		}
	})
}

// BenchmarkAck measures building the response to a ping.
func BenchmarkAck(b *testing.B) {
	perSize(b, func(b *testing.B, n int) {
		c := newOfflineClusterOf(b, n)
		d := delegate{c, c.instance()}
		for b.Loop() {
			d.AckPayload()
		}
	})
}

// BenchmarkLocalState measures building this peer's half of a push/pull.
func BenchmarkLocalState(b *testing.B) {
	perSize(b, func(b *testing.B, n int) {
		c := newOfflineClusterOf(b, n)
		for b.Loop() {
			c.withLoop(func() { c.receiver.localState() })
		}
	})
}

// BenchmarkMergeEqual measures merging a table that is identical to the local one.
func BenchmarkMergeEqual(b *testing.B) {
	perSize(b, func(b *testing.B, n int) {
		_, state := joinState(n)
		c := newOfflineCluster(b)
		c.receiver.mergeState(state)
		c.runQueuedTasks()
		for b.Loop() {
			c.receiver.mergeState(state)
			c.runQueuedTasks()
		}
	})
}
