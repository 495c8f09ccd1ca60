package cluster

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/peerhq/peer/cluster/internal/core"
	"github.com/peerhq/peer/cluster/internal/wire"
	"github.com/peerhq/peer/internal/testkit/seeds"
)

// A push/pull transfers members, metadata and heartbeats.
func TestPushPullTransfersState(t *testing.T) {
	a := newOfflineClusterOf(t, 20)
	body := []byte(`{"tags":{"zone":"b"}}`)
	a.loop.step(core.Metadata{Peer: core.ID(testInstance(3)), Version: 4, Body: body, Data: record{Tags: map[string]string{"zone": "b"}}})
	a.loop.step(core.Beats{Beats: []core.Beat{{Peer: core.ID(testInstance(5)), Count: 77, Age: time.Second}}})
	a.runQueuedTasks()
	var state []byte
	a.withLoop(func() { state = a.receiver.localState() })

	b := newOfflineCluster(t)
	moved := selfInstance + 1
	b.session.Store(&session{instance: moved, addr: netip.MustParseAddrPort("10.0.0.8:7946"), watch: b.session.Load().watch})
	b.loop.setCore(core.New(core.Config{
		Self: core.Record{ID: core.ID(moved), Name: "other", Addr: b.advertised(), WireMin: wire.MinVersion, WireMax: wire.MaxVersion}, ForgetAfter: time.Hour,
	}, b.now()))
	b.publisher.table = map[Instance]Member{}
	b.publisher.lastMembers = nil
	b.publisher.changed = nil
	b.loop.apply(b.loop.core.InitialOutput())
	b.receiver.mergeState(state)
	b.runQueuedTasks()
	if got := len(b.View().Members); got != 21 {
		t.Fatalf("the view has %d members after the merge, want 21; members: %v", got, b.View().Members)
	}
	if m := b.View().Lookup("host-00003"); len(m) != 1 || m[0].Tags["zone"] != "b" {
		t.Errorf("host-00003 after the merge = %+v, want the tag zone=b", m)
	}
	if m := b.View().Lookup("host-00005")[0]; time.Since(m.Heartbeat()) > 3*time.Second {
		t.Errorf("heartbeat age after the merge = %v, want at most 3s", time.Since(m.Heartbeat()))
	}
	if m := b.View().Lookup("self"); len(m) != 1 || m[0].Version != "1.2.3" || m[0].State != Alive {
		t.Errorf("sender after the merge = %+v, want it alive with version 1.2.3", m)
	}
}

// Unknown frames and trailing fields from a later version are tolerated, and the rest of the
// exchange is applied.
func TestFramesFromNewerVersionAreTolerated(t *testing.T) {
	c := newOfflineClusterOf(t, 3)
	recs := []core.Record{testRec(1), testRec(9)}
	recs[1].Ext = []byte("of a later version")
	var state []byte
	for _, frame := range [][]byte{
		[]byte("~a frame that nobody knows"),
		core.AppendRecords(nil, core.FrameTable, recs[0].ID, recs),
		{0xff},
		append(core.MetadataVersion{Peer: core.ID(testInstance(1)), Version: 8}.Append(nil), 1, 2, 3),
		append(core.MetadataRequest{From: 1, Owner: 2}.Append(nil), 9),
		wire.RecordFrame(core.ID(testInstance(9)), 5, []byte(`{"tags":{"zone":"c"},"later":1}`)),
	} {
		state = wire.AppendFrame(state, frame)
	}
	c.receiver.mergeState(state)
	c.runQueuedTasks()
	if m := c.View().Lookup("host-00009"); len(m) != 1 || m[0].Tags["zone"] != "c" {
		t.Errorf("host-00009 after the merge = %+v, want the tag zone=c", m)
	}
	if rec, _ := c.loop.core.Lookup(core.ID(testInstance(9))); string(rec.Ext) != "of a later version" {
		t.Errorf("Ext after the merge = %q, want it unchanged", rec.Ext)
	}
	if rec, _ := c.loop.core.Lookup(core.ID(testInstance(1))); rec.MetaVersion != 8 {
		t.Errorf("MetaVersion = %d, want 8", rec.MetaVersion)
	}
}

// Malformed frames and unusable records are skipped without affecting the rest of the exchange.
func TestOnlyMalformedFramesAreSkipped(t *testing.T) {
	c := newOfflineClusterOf(t, 3)
	evil := testRec(6)
	later := testRec(7)
	loopbackOnly := testRec(8)
	evil.Name = "p\x1b[2J"
	later.WireMin = wire.MaxVersion + 1
	later.WireMax = wire.MaxVersion + 1
	loopbackOnly.Addr = netip.MustParseAddrPort("127.0.0.1:7946")
	good := testRec(9)
	good.Version = "1.0\x1b[2J\u202e"
	var state []byte
	for _, frame := range [][]byte{
		{core.FrameTable},
		{core.FrameVote, 1, 2},
		{wire.FrameRecord},
		{wire.FrameBeats, 1},
		wire.RecordFrame(core.ID(testInstance(1)), 5, []byte(`{"tags":`)),
		core.AppendRecords(nil, core.FrameTable, core.ID(testInstance(1)), []core.Record{evil, later, loopbackOnly, good}),
	} {
		state = wire.AppendFrame(state, frame)
	}
	c.receiver.mergeState(append(state, 0x85)) // append a truncated frame
	c.runQueuedTasks()
	var names []string
	for _, m := range c.View().Members {
		names = append(names, m.Name)
	}
	if want := []string{"host-00001", "host-00002", "host-00009", "self"}; !slices.Equal(names, want) {
		t.Fatalf("members after merging a state with malformed frames = %q, want %q", names, want)
	}
	if m := c.View().Lookup("host-00009")[0]; !isPrintable(m.Version) {
		t.Errorf("Version = %q, want only printable characters", m.Version)
	}
}

// SetTags and SetServices copy their arguments, so the caller's later changes have no effect.
func TestTagsAndServicesAreCopied(t *testing.T) {
	c := newOfflineCluster(t)
	tags := map[string]string{"a": "1"}
	services := []Service{{Name: "web", Tags: []string{"v1"}, Meta: map[string]string{"k": "v"}}}
	c.withLoop(func() {
		if err := c.SetTags(tags); err != nil {
			t.Error(err)
		}
		if err := c.SetServices(services); err != nil {
			t.Error(err)
		}
	})
	tags["a"] = "changed"
	services[0].Name = "changed"
	services[0].Tags[0] = "changed"
	services[0].Meta["k"] = "changed"
	m := c.Self()
	if m.Tags["a"] != "1" || m.Services[0].Name != "web" || m.Services[0].Tags[0] != "v1" || m.Services[0].Meta["k"] != "v" {
		t.Errorf("View has tags %v and services %+v, want them unaffected by the caller's later edits", m.Tags, m.Services)
	}
	c.withLoop(func() {
		if err := c.SetTags(map[string]string{"b": "2"}); err != nil {
			t.Error(err)
		}
	})
	if m.Tags["a"] != "1" || c.Self().Services[0].Name != "web" {
		t.Error("SetTags modified an earlier View or the services, want both unchanged")
	}
}

// As members come and go, each View stays sorted and free of duplicates, and earlier Views do not
// change.
func TestViewsStaySorted(t *testing.T) {
	c := newOfflineClusterOf(t, 50)
	before := c.View()
	old := slices.Clone(before.Members)
	for i := range 40 {
		gone := testRec(1 + i)
		back := testRec(60 - i)
		late := testRec(1 + i)
		gone.State = core.Left
		late.ID++ // a new instance with the same name and a different address
		late.Addr = testAddr(200 + i)
		c.loop.step(core.Gossip{From: gone.ID, Records: []core.Record{back, gone, late}})
		if i%3 == 0 {
			c.runQueuedTasks()
		}
		if i%7 == 0 {
			c.loop.step(core.Forget{Name: testRec(1 + i/2).Name})
		}
	}
	c.runQueuedTasks()
	v := c.View()
	if !slices.IsSortedFunc(v.Members, func(a, b Member) int { return compareKey(memberKey{a.Name, a.Instance}, memberKey{b.Name, b.Instance}) }) {
		t.Error("the View is not sorted")
	}
	seen := map[Instance]bool{}
	for _, m := range v.Members {
		if seen[m.Instance] {
			t.Errorf("%s appears twice in the View", m.Name)
		}
		seen[m.Instance] = true
		if i, ok := c.loop.core.Shown(core.ID(m.Instance)); !ok || stateOf(i.ShownState) != m.State {
			t.Errorf("%s is shown as %s, want %v", m.Name, m.State, i.ShownState)
		}
	}
	if len(v.Members) != len(c.publisher.table) {
		t.Errorf("the View has %d members, want %d as in the publisher's table", len(v.Members), len(c.publisher.table))
	}
	if len(before.Members) != len(old) || !slices.EqualFunc(before.Members, old, func(a, b Member) bool { return a.Instance == b.Instance && a.State == b.State }) {
		t.Error("a published View was modified, want it immutable")
	}
}

func alive(name, addr string, port uint16, meta []byte, vsn ...uint8) *memberlist.Node {
	if len(vsn) == 0 {
		vsn = []uint8{memberlist.ProtocolVersionMin, memberlist.ProtocolVersionMax, 2, 0, 0, 0}
	}
	n := &memberlist.Node{Name: name, Port: port, Meta: meta, PMin: vsn[0], PMax: vsn[1], PCur: vsn[2], DMin: vsn[3], DMax: vsn[4], DCur: vsn[5]}
	if addr != "" {
		n.Addr = netip.MustParseAddr(addr).AsSlice()
	}
	return n
}

func TestNotifyAliveAcceptsOnlyValidNodes(t *testing.T) {
	good := wire.AppendMeta(nil)
	p2 := nodeName("p2", 2<<22)
	for _, tt := range []struct {
		name string
		n    *memberlist.Node
		want string // part of the error; "" if it is accepted
	}{
		{"a newcomer", alive(p2, "10.0.0.2", 7946, good), ""},
		{"over IPv6", alive(p2, "fd00::2", 7946, good), ""},
		{"of a later memberlist", alive(p2, "10.0.0.2", 7946, good, 2, 7, 3, 0, 1, 0), ""},
		{"of the next wire version", alive(p2, "10.0.0.2", 7946, []byte{wire.MinVersion, wire.MaxVersion + 1, 7}), ""},
		{"itself", alive(nodeName("self", selfInstance), "10.0.0.7", 7946, good), ""},
		{"its own last start", alive(nodeName("self", selfInstance-1), "10.0.0.7", 7946, good), ""},
		{"a start before, of another name, on its port", alive(nodeName("old", selfInstance-1), "10.0.0.7", 7946, good), ""},

		{"no name", alive("", "10.0.0.2", 7946, good), "has no instance"},
		{"no instance", alive("p2", "10.0.0.2", 7946, good), "has no instance"},
		{"control characters", alive(nodeName("p\x1b[2J", 2<<22), "10.0.0.2", 7946, good), "node name"},
		{"no address", alive(p2, "", 7946, good), "address"},
		{"any address", alive(p2, "0.0.0.0", 7946, good), "address"},
		{"any IPv6 address", alive(p2, "::", 7946, good), "address"},
		{"multicast", alive(p2, "224.0.0.1", 7946, good), "address"},
		{"multicast in disguise", alive(p2, "::ffff:224.0.0.1", 7946, good), "address"},
		{"any address in disguise", alive(p2, "::ffff:0.0.0.0", 7946, good), "address"},
		{"broadcast", alive(p2, "255.255.255.255", 7946, good), "address"},
		{"no port", alive(p2, "10.0.0.2", 0, good), "address"},
		{"loopback, from another host", alive(p2, "127.0.0.1", 7946, good), "member p2"},
		{"no meta", alive(p2, "10.0.0.2", 7946, nil), "meta"},
		{"more meta than memberlist sends", alive(p2, "10.0.0.2", 7946, append(wire.AppendMeta(nil), make([]byte, memberlist.MetaMaxSize)...)), "meta"},
		{"a later wire alone", alive(p2, "10.0.0.2", 7946, []byte{9, 9}), "upgrade the older of the two"},
		{"protocol 5 alone", alive(p2, "10.0.0.2", 7946, good, 5, 5, 5, 0, 0, 0), "protocol versions"},
		{"protocol 1 alone", alive(p2, "10.0.0.2", 7946, good, 1, 1, 1, 0, 0, 0), "protocol versions"},
		{"protocol 9", alive(p2, "10.0.0.2", 7946, good, 1, 9, 9, 0, 0, 0), "protocol versions"},
		{"protocol 0", alive(p2, "10.0.0.2", 7946, good, 1, 5, 0, 0, 0, 0), "protocol versions"},
		// Wire versions belong in the node metadata. Raising memberlist's delegate version would
		// exclude every member that leaves it at 0.
		{"delegate 1", alive(p2, "10.0.0.2", 7946, good, 1, 5, 2, 0, 1, 1), "protocol versions"},
		{"another name for this instance", alive(nodeName("evil", selfInstance), "10.6.6.6", 7946, good), "forged"},
		{"another address for this instance", alive(nodeName("self", selfInstance), "10.6.6.6", 7946, good), "forged"},
		{"a later start of another name at this peer's address", alive(nodeName("evil", selfInstance+1), "10.0.0.7", 7946, good), "forged"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			err := delegate{c: newOfflineCluster(t)}.NotifyAlive(tt.n)
			switch {
			case tt.want == "" && err != nil:
				t.Errorf("NotifyAlive() = %v, want nil", err)
			case tt.want != "" && (err == nil || !strings.Contains(err.Error(), tt.want)):
				t.Errorf("NotifyAlive() = %v, want an error containing %q", err, tt.want)
			}
		})
	}
	t.Run("crowded", func(t *testing.T) {
		c := newOfflineCluster(t)
		d := delegate{c, c.instance()}
		known := alive(p2, "10.0.0.2", 7946, good)
		d.NotifyJoin(known)
		for i := 1; i < maxNodes; i++ {
			c.nodes.add(Instance(100<<22 + i))
		}
		if err := d.NotifyAlive(alive(nodeName("p3", 3<<22), "10.0.0.3", 7946, good)); err != errTableFull {
			t.Errorf("NotifyAlive(new member) with a full table = %v, want errTableFull", err)
		}
		if err := d.NotifyAlive(known); err != nil {
			t.Errorf("NotifyAlive(known member) with a full table = %v, want nil", err)
		}
		d.NotifyLeave(known)
		if err := d.NotifyAlive(alive(nodeName("p3", 3<<22), "10.0.0.3", 7946, good)); err != nil {
			t.Errorf("NotifyAlive(new member) after a member left = %v, want nil", err)
		}
	})
}

// The number of departed members is capped, and reaching the cap does not block a newcomer.
func TestDepartedMembersDoNotBlockNewMemberFromJoining(t *testing.T) {
	c := newOfflineCluster(t)
	const n = 6_000
	recs := make([]core.Record, 0, n)
	for i := 1; i <= n; i++ {
		rec := testRec(i)
		rec.State = core.Left
		rec.Age = time.Duration(n-i) * time.Second
		recs = append(recs, rec)
	}
	late := testRec(n + 1)
	d := delegate{c, c.instance()}
	c.withLoop(func() {
		d.NotifyMsg(core.AppendRecords(nil, core.FrameTable, core.ID(testInstance(1)), recs))
		if err := d.NotifyAlive(alive(nodeName(late.Name, Instance(late.ID)), late.Addr.Addr().String(), 7946, wire.AppendMeta(nil))); err != nil {
			t.Errorf("NotifyAlive(new member) = %v, want nil", err)
		}
		d.NotifyMsg(core.AppendRecords(nil, core.FrameGossip, late.ID, []core.Record{late}))
	})
	v := c.View()
	if m := v.Lookup(late.Name); len(m) != 1 || !m[0].Eligible() {
		t.Errorf("the new member's entries in the view = %+v, want one eligible member", m)
	}
	if left := v.Count(Left); left > 4_100 || left < 4_000 {
		t.Errorf("the View has %d departed members, want about 4,096", left)
	}
}

func FuzzNotifyAlive(f *testing.F) {
	good := wire.AppendMeta(nil)
	f.Add(nodeName("p2", 2<<22), []byte{10, 0, 0, 2}, uint16(7946), good, []byte{1, 5, 2, 0, 0, 0})
	f.Add(nodeName("self", 8<<22), []byte{10, 0, 0, 7}, uint16(7946), good, []byte{1, 5, 2, 0, 0, 0})
	f.Add(nodeName("host-00001", testInstance(1)), []byte{10, 0, 0, 13}, uint16(7946), good, []byte{1, 5, 2, 0, 0, 0})
	f.Add("p\x00#", []byte(nil), uint16(0), []byte(nil), []byte{0, 0, 0, 0, 0, 0})
	seeds.Add(f)
	f.Fuzz(func(t *testing.T, name string, addr []byte, port uint16, meta, vsn []byte) {
		if len(vsn) < 6 {
			return // memberlist rejects a short version list
		}
		c := newOfflineClusterOf(t, 3)
		d := delegate{c, c.instance()}
		n := alive(name, "", port, meta, vsn[:6]...)
		n.Addr = addr
		if err := d.NotifyAlive(n); err != nil {
			if len(err.Error()) > 1024 || !isPrintable(err.Error()) {
				t.Errorf("NotifyAlive error = %.200q, want at most 1024 printable bytes", err)
			}
			return
		}
		c.withLoop(func() {
			d.NotifyJoin(n)
			d.NotifyUpdate(n)
			d.NotifyPingComplete(n, time.Millisecond, meta)
		})
		checkAfterForgery(t, c, nil) // SWIM alone does not add a member
		c.withLoop(func() { d.NotifyLeave(n) })
		checkAfterForgery(t, c, nil)
	})
}
