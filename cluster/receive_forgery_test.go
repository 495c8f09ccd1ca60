package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/peerhq/peer/cluster/internal/core"
	"github.com/peerhq/peer/cluster/internal/port"
	"github.com/peerhq/peer/cluster/internal/probe"
	"github.com/peerhq/peer/cluster/internal/userevent"
	"github.com/peerhq/peer/cluster/internal/wire"
	"github.com/peerhq/peer/internal/testkit/seeds"
)

// The tests of this file send forged frames to an offline cluster.

// sinkNetwork is a network on which nothing arrives, and no stream can be opened. It records the
// datagrams that are sent.
type sinkNetwork struct {
	net.PacketConn // nil: the port is not served
	port           *port.Port
	ml             *memberlist.Memberlist

	mu      sync.Mutex
	longest int // size of the longest datagram sent
}

func newSinkNetwork(tb testing.TB) *sinkNetwork {
	tb.Helper()
	s := &sinkNetwork{}
	var err error
	if s.port, err = port.Open(port.Config{Network: s, Label: "peer"}); err != nil {
		tb.Fatal(err)
	}
	cfg := memberlist.DefaultLANConfig()
	cfg.Label = "peer"
	cfg.Transport = s.port
	cfg.Logger = s.port.Logger()
	cfg.AdvertiseAddr = "10.0.0.7"
	cfg.EnableCompression = false
	cfg.ProbeInterval = 0
	cfg.GossipInterval = 0
	cfg.PushPullInterval = 0
	if s.ml, err = memberlist.Create(cfg); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = s.ml.Shutdown() })
	return s
}

func (s *sinkNetwork) ListenPacket(netip.AddrPort) (net.PacketConn, error) { return s, nil }
func (s *sinkNetwork) Listen(netip.AddrPort) (net.Listener, error)         { return s, nil }
func (s *sinkNetwork) Dial(context.Context, netip.AddrPort) (net.Conn, error) {
	return nil, net.ErrClosed
}

func (s *sinkNetwork) Accept() (net.Conn, error) { return nil, net.ErrClosed }

func (s *sinkNetwork) Addr() net.Addr { return &net.TCPAddr{Port: 7946} }
func (s *sinkNetwork) Close() error   { return nil }

func (s *sinkNetwork) WriteTo(b []byte, _ net.Addr) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.longest = max(s.longest, len(b))
	return len(b), nil
}

// forge delivers b to a new three-member cluster, either as a single frame or as push/pull state.
// The cluster sends its replies to s. forge checks the cluster immediately and ten seconds later,
// and then returns it.
func (s *sinkNetwork) forge(t *testing.T, b []byte, state bool) *Cluster {
	t.Helper()
	c := newOfflineClusterOf(t, 3)
	c.port = s.port
	c.session.Load().ml = s.ml
	c.receiver.replySlots = make(chan struct{}, 16)
	s.longest = 0
	c.cfg.OnTold = func(_ Instance, body []byte) {
		if len(body) > userevent.MaxStreamBody || hasExcessCapacity(body) {
			t.Errorf("OnTold got %d bytes with capacity %d, want at most MaxStreamBody and no excess capacity", len(body), cap(body))
		}
	}
	c.withLoop(func() {
		if d := (delegate{c, c.instance()}); state {
			d.MergeRemoteState(b, true)
		} else {
			d.NotifyMsg(b)
		}
	})
	c.awaitSpawned()
	if s.longest > probe.MaxDatagramSize {
		t.Errorf("an input of %d bytes got a reply of %d bytes, want at most MaxDatagramSize", len(b), s.longest)
	}
	checkAfterForgery(t, c, b)
	c.advance(10 * time.Second)
	checkAfterForgery(t, c, b)
	return c
}

// advance moves the clock of an offline cluster forward by d, tick by tick.
func (c *Cluster) advance(d time.Duration) {
	for end := c.now() + d; c.now() < end; {
		c.started = c.started.Add(-c.loop.tick(c.now()))
	}
	c.runQueuedTasks()
}

// checkAfterForgery fails the test unless c is consistent after an unauthenticated sender sent b.
func checkAfterForgery(t *testing.T, c *Cluster, b []byte) {
	t.Helper()
	v := c.View()
	self := v.Lookup("self")
	ours := slices.IndexFunc(self, func(m Member) bool { return m.Self })
	rec, ok := c.loop.core.Lookup(core.ID(selfInstance))
	// The peer refutes a verdict immediately, unless it is damped or must first be dialled by a
	// partner.
	waits := rec.State == core.Suspect && (bytes.Contains(b, []byte{byte(core.Suspect), byte(core.Unreachable)}) || rec.DampingLevel > 0)
	if ours < 0 || (self[ours].State != Alive && !waits) || self[ours].Addr != netip.MustParseAddrPort("10.0.0.7:7946") ||
		len(self[ours].Tags)+len(self[ours].Services) != 0 || self[ours].Draining {
		t.Fatalf("own member after the forgery = %+v, want it unchanged", self)
	}
	if most := 3 + len(b)/16; len(v.Members) > most {
		t.Errorf("the view has %d members after the forged input, want at most %d", len(v.Members), most)
	}
	for _, m := range v.Members {
		if !isPrintable(m.Name) || !isPrintable(m.Version) || !core.IsUsableAddr(m.Addr) || m.Instance == 0 {
			t.Errorf("the View contains the invalid member %+v", m)
		}
		checkRecord(t, record{Tags: m.Tags, Services: m.Services, DrainReason: m.DrainReason})
		if _, body := c.loop.core.Body(core.ID(m.Instance)); hasExcessCapacity(body) {
			t.Errorf("a record of %d bytes retains a buffer of %d, want no excess capacity", len(body), cap(body))
		}
	}
	for _, e := range c.publisher.queue {
		if e.Type == Called {
			checkRecord(t, record{Calls: []Call{e.Call}})
		}
	}
	if !ok || rec.Incarnation > 1<<40 {
		t.Errorf("own record after the forgery = %+v, want it present with an incarnation of at most 1<<40", rec)
	}
}

func probeFrame(w string) []byte {
	return fmt.Appendf(nil, `Q{"from":%d,"id":1,"way":"%s","back":["udp","long","tcp"],"sent":5}`, testInstance(1), w)
}

// forgedFrames returns the seeds of FuzzFrame and FuzzState.
func forgedFrames() [][]byte {
	self := core.ID(selfInstance)
	known := core.ID(testInstance(1))
	gone := testRec(1)
	gone.ID = self
	gone.State = core.Replaced
	return [][]byte{
		core.AppendRecords(nil, core.FrameTable, self, goldenTable()),
		wire.RecordFrame(known, 20, []byte(fullRecord)),
		slices.Concat([]byte{wire.FrameDirect}, wire.RecordFrame(known, 0, nil)[1:9], wire.RecordFrame(self, 0, nil)[1:9], []byte("word")),
		probeFrame("udp"),
		probeFrame(strings.Repeat("<", 250)),
		[]byte(`q{"id":7,"way":"udp","back":"tcp","sent":1,"taken":2,"replied":3,"key":"0123456789abcdef","report":{}}`),
		[]byte(`q{"id":7,"key":"\u001b[2J"}`),
		wire.RecordFrame(known, 21, recordWithRepeatedLists(50)),
		wire.RecordFrame(known, 22, []byte(`{"tags":{"zone":"\u001b"}}`)),
		wire.RecordFrame(self, 99, []byte(`{"tags":{"zone":"forged"}}`)),
		core.AppendRecords(nil, core.FrameGossip, core.ID(p1), goldenTable()),
		core.Vote{About: self, From: known, Incarnation: 1, Seq: 2, Evidence: core.Silent, WantsReply: true}.Append(nil),
		core.MetadataVersion{Peer: self, Version: 1 << 39}.Append(nil),
		core.MetadataVersion{Peer: known, Version: 30}.Append(nil),
		core.MetadataRequest{From: known, Owner: self}.Append(nil),
		wire.AppendBeats([]byte{wire.FrameBeats}, []core.Beat{{Peer: known, Count: 77, Age: time.Second}, {Peer: self, Count: wire.MaxCount}}, 0),
		core.AppendRecords(nil, core.FrameGossip, core.ID(p1), []core.Record{gone}),
	}
}

// FuzzFrame delivers one arbitrary message.
func FuzzFrame(f *testing.F) {
	for _, name := range []string{"record", "empty record", "beats"} {
		f.Add(golden(f, name))
	}
	for _, frame := range forgedFrames() {
		f.Add(frame)
	}
	s := newSinkNetwork(f)
	seeds.Add(f)
	f.Fuzz(func(t *testing.T, b []byte) { s.forge(t, b, false) })
}

// FuzzState delivers arbitrary input as the remote state of a push/pull.
func FuzzState(f *testing.F) {
	c := newOfflineClusterOf(f, 3)
	c.withLoop(func() { f.Add(c.receiver.localState()) })
	f.Add(golden(f, "state"))
	var state []byte
	for _, frame := range forgedFrames() {
		f.Add(wire.AppendFrame(nil, frame))
		state = wire.AppendFrame(state, frame)
	}
	f.Add(state)
	s := newSinkNetwork(f)
	seeds.Add(f)
	f.Fuzz(func(t *testing.T, b []byte) { s.forge(t, b, true) })
}

// The checks of FuzzFrame and FuzzState prove nothing unless their seeds are accepted.
func TestFuzzSeedFramesAreAccepted(t *testing.T) {
	s := newSinkNetwork(t)
	c := s.forge(t, wire.RecordFrame(core.ID(testInstance(1)), 20, []byte(fullRecord)), false)
	if m := c.View().Lookup("host-00001")[0]; m.Tags["zone"] != "b" || len(m.Services) != 2 {
		t.Errorf("member after the seed record = %+v, want the tag zone=b and 2 services", m)
	}
	if !slices.ContainsFunc(c.publisher.queue, func(e Event) bool { return e.Type == Called }) {
		t.Error("the seed record caused no Called event, want one")
	}
	s.forge(t, probeFrame("udp"), false)
	if s.longest == 0 {
		t.Error("the seed probe got no reply, want one")
	}
}

func TestStoredRecordsRetainNoExtraMemory(t *testing.T) {
	heap := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // the second collection empties the sync.Pools
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	for _, tt := range []struct {
		name         string
		before, body []byte
	}{
		{"at the end of a long push/pull", wire.AppendFrame(nil, bytes.Repeat([]byte{'~'}, 4_000_000)), []byte(`{"tags":{"a":"b"}}`)},
		{"with each list twice", nil, recordWithRepeatedLists(7000)},
	} {
		const n = 10
		c := newOfflineClusterOf(t, 1+n)
		before := heap()
		for i := range n {
			state := wire.AppendFrame(slices.Clone(tt.before), wire.RecordFrame(core.ID(testInstance(1+i)), 2, tt.body))
			delegate{c, c.instance()}.MergeRemoteState(state, false)
			c.runQueuedTasks()
		}
		if each := (heap() - before) / n; each > 2*wire.MaxRecord {
			t.Errorf("%s: a record of %d bytes retains %d bytes, want at most 2*MaxRecord", tt.name, len(tt.body), each)
		}
		if number, _ := c.loop.core.Body(core.ID(testInstance(n))); number != 2 {
			t.Errorf("%s: the record was rejected, want it accepted", tt.name)
		}
	}
}

func TestOversizedProbeGetsNoReply(t *testing.T) {
	s := newSinkNetwork(t)
	b := probeFrame(strings.Repeat("<", 60_000))
	c := s.forge(t, b, false)
	if err := c.prober.HandleFrame(b); !errors.Is(err, core.ErrWire) || s.longest > 0 {
		t.Errorf("HandleFrame(oversized probe) = %v, want ErrWire and no reply", err)
	}
}
