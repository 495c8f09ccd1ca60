package cluster

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/peerhq/peer/cluster/internal/core"
	"github.com/peerhq/peer/cluster/internal/join"
	"github.com/peerhq/peer/cluster/internal/watch"
	"github.com/peerhq/peer/cluster/internal/wire"
)

// selfInstance is the instance of an offline cluster.
const selfInstance = Instance(7) << instanceRandomBits

// noDials treats every address as its own, so the joiner never dials.
type noDials struct{ joinAdapter }

func (noDials) IsSelf(netip.AddrPort) bool { return true }

// newOfflineCluster returns a Cluster without a network or goroutines. The test runs the core loop's tasks
// itself, with runQueuedTasks and withLoop.
func newOfflineCluster(tb testing.TB) *Cluster {
	tb.Helper()
	c := newCluster(Config{Name: "self", Version: "1.2.3"}.withDefaults(), nil)
	c.started = time.Now().Add(-time.Hour)
	c.receiver.replySlots = make(chan struct{}) // unbuffered, so no replies are sent
	c.loop.joiner = join.New(noDials{joinAdapter{c.sessions}}, join.Config{})
	idle := watch.New(watch.Config{})
	idle.Close() // a closed watcher never dials
	c.session.Store(&session{instance: selfInstance, addr: netip.MustParseAddrPort("10.0.0.7:7946"), watch: idle})
	var err error
	if c.keys, err = c.newKeyring(); err != nil {
		tb.Fatal(err)
	}
	c.loop.setCore(core.New(core.Config{
		Self: core.Record{
			ID: core.ID(selfInstance), Name: c.cfg.Name, Addr: c.advertised(), Version: c.cfg.Version,
			WireMin: wire.MinVersion, WireMax: wire.MaxVersion,
		},
		Body: []byte("{}"), Data: record{}, ForgetAfter: c.cfg.ForgetAfter, Seed: uint64(selfInstance),
	}, c.now()))
	c.loop.apply(c.loop.core.InitialOutput())
	c.publisher.publish()
	return c
}

// runQueuedTasks runs the tasks that are queued for the core loop, and publishes.
func (c *Cluster) runQueuedTasks() {
	for {
		select {
		case in := <-c.loop.tasks:
			c.loop.handle(in)
			continue
		default:
		}
		break
	}
	c.publisher.publishedAt = 0
	c.publisher.delayedViewDue = nil
	c.publisher.publish()
	c.sender.outbox.discard()
}

// withLoop runs f while the test stands in for the core loop.
func (c *Cluster) withLoop(f func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	for {
		select {
		case in := <-c.loop.tasks:
			c.loop.handle(in)
		case <-done:
			c.runQueuedTasks()
			return
		}
	}
}

// awaitSpawned waits for the goroutines that the cluster has spawned. Like Close, it prevents new
// goroutines from starting, because a WaitGroup must not be reused during Wait.
func (c *Cluster) awaitSpawned() {
	setClosed := func(closed bool) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.closed = closed
	}
	setClosed(true)
	defer setClosed(false)
	c.withLoop(c.wg.Wait)
}

// discard drops the queued messages.
func (o *outbox) discard() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.queue = nil
}

// testAddr returns the address of peer i, and testInstance its instance.
func testAddr(i int) netip.AddrPort {
	var ip [4]byte
	binary.BigEndian.PutUint32(ip[:], 10<<24|uint32(i)<<3|5)
	return netip.AddrPortFrom(netip.AddrFrom4(ip), 7946)
}

func testInstance(i int) Instance {
	return (1_700_000_000_000+Instance(i))<<instanceRandomBits | Instance(i)
}

// testRec returns a record that shows peer i as alive.
func testRec(i int) core.Record {
	return core.Record{
		ID: core.ID(testInstance(i)), Name: fmt.Sprintf("host-%05d", i), Addr: testAddr(i), Incarnation: 1, State: core.Alive, MetaVersion: 1,
		Version: "1.2.3", WireMin: wire.MinVersion, WireMax: wire.MaxVersion,
	}
}

// newOfflineClusterOf returns an offline cluster with n members.
func newOfflineClusterOf(tb testing.TB, n int) *Cluster {
	c := newOfflineCluster(tb)
	c.addMembers(n)
	return c
}

// addMembers merges the state that joining a cluster of n members would deliver.
func (c *Cluster) addMembers(n int) {
	var all []core.Input
	recs := make([]core.Record, 0, n-1)
	for i := 1; i < n; i++ {
		recs = append(recs, testRec(i))
		all = append(all, core.SwimStatus{Peer: core.ID(testInstance(i))})
	}
	if n > 1 {
		all = append(all, core.Table{From: recs[0].ID, Records: recs})
	}
	c.loop.handle(task{batch: all})
	c.runQueuedTasks()
	c.publisher.queue = nil
}

// UsualServices returns n typical production services. Ten take 1.7 KB, more than a datagram.
func UsualServices(n int) (out []Service) {
	for i := range n {
		out = append(out, Service{
			Name: fmt.Sprint("service-", i), Port: uint16(8000 + i), Health: "passing", Tags: []string{"production", "http"},
			Meta: map[string]string{"version": fmt.Sprintf("1.%d.0", i), "team": "payments", "commit": fmt.Sprintf("%016x", uint64(i+1)*0x9e3779b97f4a7c15)},
		})
	}
	return out
}
