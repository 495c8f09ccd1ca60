package cluster_test

import (
	"bytes"
	"compress/lzw"
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"math/rand/v2"
	"net"
	"net/netip"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/go-msgpack/v2/codec"

	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/testkit/memnet"
	"github.com/peerhq/peer/internal/testkit/slow"
)

// memberlist's message types, for building forged messages.

const (
	wirePing, wireSuspect, wireAlive, wireDead, wirePushPull = 0, 3, 4, 5, 6
	wireCompound, wireUser, wireCompress, wireEncrypt        = 7, 8, 9, 10
	wireCRC, wireLabel                                       = 12, 244
)

type wireNode struct {
	Incarnation uint32
	Node        string
	Addr        []byte
	Port        uint16
	Meta        []byte
	Vsn         []uint8
}

type wireState struct {
	Name        string
	Addr        []byte
	Port        uint16
	Meta        []byte
	Incarnation uint32
	State       int
	Vsn         []uint8
}

type wireHeader struct {
	Nodes        int
	UserStateLen int
	Join         bool
}

func pack(kind byte, v any) []byte {
	b := bytes.NewBuffer([]byte{kind})
	if err := codec.NewEncoder(b, &codec.MsgpackHandle{}).Encode(v); err != nil {
		panic(err)
	}
	return b.Bytes()
}

func labelled(label string, b []byte) []byte {
	return append(append([]byte{wireLabel, byte(len(label))}, label...), b...)
}

func compound(parts ...[]byte) []byte {
	b := []byte{wireCompound, byte(len(parts))}
	for _, p := range parts {
		b = binary.BigEndian.AppendUint16(b, uint16(len(p)))
	}
	return append(b, bytes.Join(parts, nil)...)
}

func withCRC(b []byte) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{wireCRC}, crc32.ChecksumIEEE(b)), b...)
}

func meta(number byte) []byte { return append([]byte{1, number}, "9.9.9"...) }

func nodeName(name string, i cluster.Instance) string { return name + "#" + i.String() }

var (
	testKey  = bytes.Repeat([]byte{7}, 32)
	otherKey = bytes.Repeat([]byte{8}, 32)
)

func keyed(keys ...[]byte) func(*cluster.Config) {
	return func(c *cluster.Config) { c.Keys = keys }
}

// logTo makes a peer log to l, so that the test can read the lines.
func logTo(l *logBuffer) func(*cluster.Config) {
	return func(c *cluster.Config) {
		c.Logger = hclog.New(&hclog.LoggerOptions{Level: hclog.Info, Output: l})
	}
}

// logBuffer records the output of a logger.
type logBuffer struct {
	mu  sync.Mutex
	all []string
}

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, strings.TrimSpace(string(p)))
	return len(p), nil
}

// with returns the lines that contain s.
func (l *logBuffer) with(s string) []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	var out []string
	for _, line := range l.all {
		if strings.Contains(line, s) {
			out = append(out, line)
		}
	}
	return out
}

// attacker is a host outside the cluster.
type attacker struct {
	t      *testing.T
	host   *memnet.Host
	packet net.PacketConn
}

func (w *world) attacker() *attacker {
	w.t.Helper()
	h := w.net.Host("10.66.6.6")
	p, err := h.ListenPacket(netip.AddrPortFrom(h.Addr(), 0))
	if err != nil {
		w.t.Fatal(err)
	}
	return &attacker{w.t, h, p}
}

func (a *attacker) send(p *peer, b []byte) {
	a.t.Helper()
	if _, err := a.packet.WriteTo(b, net.UDPAddrFromAddrPort(p.Self().Addr)); err != nil {
		a.t.Fatal(err)
	}
}

// stream opens a stream to p, writes b, and closes it after d.
func (a *attacker) stream(p *peer, b []byte, d time.Duration) {
	a.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	c, err := a.host.Dial(ctx, p.Self().Addr)
	if err != nil {
		return // the listener may be full, which is fine
	}
	go func() {
		defer c.Close()
		_ = c.SetDeadline(time.Now().Add(d))
		_, _ = c.Write(b)
		_, _ = io.Copy(io.Discard, c)
	}()
}

// members formats the members that p shows, with their states.
func members(p *peer) string { return formatView(p.View()) }

// requireUnchanged checks that no peer's view has changed, and that every peer sees a legitimate
// new member within a second.
func (w *world) requireUnchanged(ps []*peer, before []string, i int, edit ...func(*cluster.Config)) {
	w.t.Helper()
	for j, p := range ps {
		if got := members(p); got != before[j] {
			w.t.Errorf("%s sees %s, want the unchanged view %s", p.cfg.Name, got, before[j])
		}
	}
	late := w.start(fmt.Sprintf("late%02d", i), 100+i, append(edit, seeds(0))...)
	w.within(time.Second, "every member knows an honest new member", func() bool {
		return all(ps, func(o *peer) bool { return stateOf(o, late.cfg.Name) == "alive" }) && late.View().Count(cluster.Alive) > len(ps)
	})
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = late.Leave(ctx)
	late.Close()
	w.within(time.Second, "the new member has left", func() bool {
		return all(ps, func(o *peer) bool { return stateOf(o, late.cfg.Name) == "left/left" })
	})
	for _, p := range ps {
		if err := p.Forget(late.cfg.Name); err != nil {
			w.t.Error(err)
		}
	}
}

// withAndWithoutKey runs f without a key and with one.
func withAndWithoutKey(t *testing.T, f func(t *testing.T, w *world, edit func(*cluster.Config))) {
	for _, tt := range []struct {
		name string
		edit func(*cluster.Config)
	}{{"plain", keyed()}, {"keyed", keyed(testKey)}} {
		t.Run(tt.name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) { f(t, w, tt.edit) })
		})
	}
}

func views(ps []*peer) []string {
	var out []string
	for _, p := range ps {
		out = append(out, members(p))
	}
	return out
}

func TestGarbageInputChangesNoView(t *testing.T) {
	withAndWithoutKey(t, func(t *testing.T, w *world, edit func(*cluster.Config)) {
		var log logBuffer
		ps := w.group(4, edit, logTo(&log))
		settle()
		a := w.attacker()
		before := views(ps)
		warned := len(log.with("[WARN]"))
		rnd := rand.New(rand.NewPCG(1, 2))
		garbage := func() []byte {
			b := make([]byte, 1+rnd.IntN(1400))
			for i := range b {
				b[i] = byte(rnd.Uint32())
			}
			switch rnd.IntN(4) {
			case 0: // any type
				b[0] = byte(rnd.IntN(16))
			case 1: // with the right label
				b[0] = byte(rnd.IntN(16))
				b = labelled("peer", b)
			case 2: // with a wrong label
				b = labelled("l\x1b[2J\nx", b)
			}
			return b
		}
		for range 500 {
			for _, p := range ps {
				a.send(p, garbage())
			}
		}
		for range 100 {
			for _, p := range ps {
				a.stream(p, garbage(), 20*time.Second)
			}
		}
		w.requireUnchanged(ps, before, 0, edit)
		time.Sleep(30 * time.Second)
		w.requireUnchanged(ps, before, 1, edit)
		got := log.with("[WARN]")[warned:]
		// Each of the four peers may warn once a minute per source, or per kind if there is no
		// source.
		if len(got) > 4*4 {
			t.Errorf("%d warnings about one unauthenticated sender, want at most 16:\n%s", len(got), strings.Join(got, "\n"))
		}
		for _, l := range got {
			if strings.ContainsAny(l, "\x1b\x00") {
				t.Errorf("the log contains a sender's control characters: %q", l)
			}
		}
	})
}

func TestForgedAliveMessagesChangeNoView(t *testing.T) {
	withAndWithoutKey(t, func(t *testing.T, w *world, edit func(*cluster.Config)) {
		ps := w.group(4, edit)
		settle()
		a := w.attacker()
		before := views(ps)
		victim := ps[1].Self()
		mine := a.host.Addr().AsSlice()
		later := victim.Instance + 1<<40
		vsn := []uint8{1, 5, 2, 0, 0, 0}
		var nobody cluster.Instance = 1 << 50
		for _, n := range []wireNode{
			{Incarnation: 1, Node: nodeName("evil", nobody), Addr: mine, Port: 7946, Meta: meta(1)}, // no versions
			{Incarnation: 1, Node: "x"}, // the shortest harmful message
			{Incarnation: 1, Node: nodeName("evil", nobody), Addr: mine, Port: 7946, Meta: meta(1), Vsn: vsn[:5]},                   // too few version bytes
			{Incarnation: 1, Node: nodeName("evil", nobody), Addr: mine, Port: 7946, Meta: meta(1), Vsn: []uint8{5, 5, 5, 0, 0, 0}}, // incompatible with every real member
			{Incarnation: 1, Node: nodeName("evil", nobody), Addr: mine, Port: 7946, Meta: meta(1), Vsn: []uint8{1, 5, 2, 3, 3, 3}},
			{Incarnation: 1, Node: nodeName("evil", nobody), Addr: mine, Port: 7946, Meta: meta(1), Vsn: []uint8{0, 0, 0, 0, 0, 0}},
			{Incarnation: 1, Node: "evil", Addr: mine, Port: 7946, Meta: meta(1), Vsn: vsn},
			{Incarnation: 1, Node: nodeName("ev\x1b[2Jil", nobody), Addr: mine, Port: 7946, Meta: meta(1), Vsn: vsn},
			{Incarnation: 1, Node: nodeName(strings.Repeat("x", 1000), nobody), Addr: mine, Port: 7946, Meta: meta(1), Vsn: vsn},
			{Incarnation: 1, Node: nodeName("evil", nobody), Addr: mine[:3], Port: 7946, Meta: meta(1), Vsn: vsn},
			{Incarnation: 1, Node: nodeName("evil", nobody), Port: 7946, Meta: meta(1), Vsn: vsn},
			{Incarnation: 1, Node: nodeName("evil", nobody), Addr: []byte{0, 0, 0, 0}, Port: 7946, Meta: meta(1), Vsn: vsn},
			{Incarnation: 1, Node: nodeName("evil", nobody), Addr: []byte{224, 0, 0, 1}, Port: 7946, Meta: meta(1), Vsn: vsn},
			{Incarnation: 1, Node: nodeName("evil", nobody), Addr: mine, Port: 7946, Vsn: vsn},
			{Incarnation: 1, Node: nodeName("evil", nobody), Addr: mine, Port: 7946, Meta: make([]byte, 513), Vsn: vsn},
			{Incarnation: 1 << 20, Node: nodeName("evil", victim.Instance), Addr: mine, Port: 7946, Meta: meta(1), Vsn: vsn},                 // a second name
			{Incarnation: 1 << 20, Node: nodeName(victim.Name, victim.Instance), Addr: mine, Port: 7946, Meta: meta(200), Vsn: vsn},          // a different address
			{Incarnation: 1 << 20, Node: strings.ToUpper(nodeName("P01", victim.Instance)), Addr: mine, Port: 7946, Meta: meta(1), Vsn: vsn}, // different case
		} {
			b := pack(wireAlive, n)
			for _, b := range [][]byte{b, withCRC(b), compound(b, b), labelled("other", b)} {
				for _, p := range ps {
					a.send(p, labelled("peer", b))
					a.send(p, b)
				}
			}
			s := wireState{Name: n.Node, Addr: n.Addr, Port: n.Port, Meta: n.Meta, Incarnation: n.Incarnation, Vsn: n.Vsn}
			push := append(pack(wirePushPull, wireHeader{Nodes: 1, Join: true}), pack(0, s)[1:]...)
			for _, p := range ps {
				a.stream(p, labelled("peer", push), time.Second)
			}
		}
		// Tell a peer that a later instance runs at its own address.
		a.send(ps[1], labelled("peer", pack(wireAlive, wireNode{
			Incarnation: 1, Node: nodeName(victim.Name, later), Addr: victim.Addr.Addr().AsSlice(), Port: victim.Addr.Port(), Meta: meta(1), Vsn: vsn,
		})))
		time.Sleep(time.Second)
		w.requireUnchanged(ps, before, 0, edit)
		time.Sleep(time.Minute)
		w.requireUnchanged(ps, before, 1, edit)
	})
}

// Forged memberlist verdicts change no view. That holds even at the maximum incarnation, which
// memberlist cannot refute and forgets only after 30 seconds.
func TestForgedDeadMessagesChangeNoView(t *testing.T) {
	withAndWithoutKey(t, func(t *testing.T, w *world, edit func(*cluster.Config)) {
		ps := w.group(4, edit)
		settle()
		a := w.attacker()
		before := views(ps)
		victim := ps[1].Self()
		other := ps[2].Self()
		for _, kind := range []byte{wireSuspect, wireDead} {
			for _, incarnation := range []uint32{1, math.MaxUint32 - 1, math.MaxUint32} {
				for _, p := range ps {
					a.send(p, labelled("peer", pack(kind, struct {
						Incarnation uint32
						Node, From  string
					}{incarnation, nodeName(victim.Name, victim.Instance), nodeName(other.Name, other.Instance)})))
				}
				time.Sleep(time.Second)
				w.requireUnchanged(ps, before, int(kind), edit)
				time.Sleep(time.Minute)
			}
		}
		w.requireUnchanged(ps, before, 0, edit)
	})
}

func TestForgedFramesHaveNoLastingEffect(t *testing.T) {
	frame := func(kind byte, i cluster.Instance, number uint64, body string) []byte {
		b := binary.BigEndian.AppendUint64([]byte{wireUser, kind}, uint64(i))
		return append(binary.AppendUvarint(b, number), body...)
	}
	t.Run("of nobody", func(t *testing.T) {
		withAndWithoutKey(t, func(t *testing.T, w *world, edit func(*cluster.Config)) {
			ps := w.group(4, edit)
			settle()
			a := w.attacker()
			before := views(ps)
			for i := range cluster.Instance(200) {
				for _, p := range ps {
					a.send(p, labelled("peer", frame('F', i<<40, 1, "")))
					a.send(p, labelled("peer", frame('R', i<<40, 9, `{"tags":{"a":"b"}}`)))
					a.send(p, labelled("peer", append([]byte{wireUser, 'W'}, make([]byte, 8*int(i))...)))
				}
			}
			time.Sleep(5 * time.Second)
			w.requireUnchanged(ps, before, 0, edit)
		})
	})
	t.Run("in a member's name", func(t *testing.T) {
		withAndWithoutKey(t, func(t *testing.T, w *world, edit func(*cluster.Config)) {
			ps := w.group(4, edit, func(c *cluster.Config) { c.Tags = map[string]string{"zone": "a"} })
			settle()
			a := w.attacker()
			before := views(ps)
			victim := ps[1].Self().Instance
			own := func() bool {
				return all(ps, func(p *peer) bool { return p.View().Lookup("p01")[0].Tags["zone"] == "a" })
			}
			for _, number := range []uint64{2, 1000, 1 << 39, 1 << 40, 1 << 62, 1<<64 - 1} {
				for _, p := range ps {
					a.send(p, labelled("peer", frame('R', victim, number, `{"tags":{"zone":"forged"}}`)))
				}
				time.Sleep(5 * time.Millisecond)
				if len(ps[0].cfg.Keys) > 0 && !own() {
					t.Error("a record forged without the key was accepted")
				}
				// Without a key, the forgery is accepted until the owner overrides it. At the
				// maximum version, the owner has to become a new instance to do so.
				w.within(5*time.Second, "the owner's record is back", own)
			}
			// Send the forgery to only one peer. The owner learns of it by gossip.
			for _, count := range []uint64{1, 1 << 20, 1 << 40, 1 << 62, 1<<64 - 1} {
				a.send(ps[0], labelled("peer", frame('F', victim, count, "")))
				time.Sleep(5 * time.Millisecond)
				w.within(2*time.Second, "every view shows p01 as alive", func() bool {
					return all(ps, func(p *peer) bool { return stateOf(p, "p01") == "alive" })
				})
			}
			time.Sleep(time.Minute)
			w.requireUnchanged(ps, before, 0, edit)
		})
	})
}

// Joining an address that sends an invalid response returns a descriptive error and adds no
// members.
func TestJoinExplainsInvalidResponse(t *testing.T) {
	for _, tt := range []struct {
		name, want string
		answer     []byte
	}{
		{"a million nodes", "1000000 nodes", pack(wirePushPull, wireHeader{Nodes: 1_000_000, UserStateLen: 20 << 20})},
		{"web server", `"HTTP/1.1 400 Bad Req"`, []byte("HTTP/1.1 400 Bad Request\r\n\r\n")},
		{"hostile text", `it answered ".[2J.. hello"`, []byte("\x1b[2J\x07\x00 hello")},
		{"nothing", "closed without a response", nil},
		{"half", "broke off", pack(wirePushPull, wireHeader{Nodes: 2})},
		{"an error", "refused by the peer there: .[2J", pack(13, struct{ Error string }{"\x1b[2J"})},
		{"compressed", "type 9", pack(wireCompress, struct{ Algo, Buf []byte }{nil, make([]byte, 100)})},
		{"encrypted", "is encrypted and this peer has no key", append([]byte{wireEncrypt, 0, 0, 0, 40}, make([]byte, 40)...)},
		{"encrypted, 4 GB of it", "is encrypted and this peer has no key", append([]byte{wireEncrypt, 255, 255, 255, 255}, make([]byte, 40)...)},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				h := w.net.Host("10.66.6.6")
				l, err := h.Listen(netip.AddrPortFrom(h.Addr(), 7946))
				if err != nil {
					t.Fatal(err)
				}
				defer l.Close()
				go func() {
					for {
						c, err := l.Accept()
						if err != nil {
							return
						}
						_, _ = c.Read(make([]byte, 64<<10)) // unread data would truncate the response
						_, _ = c.Write(tt.answer)
						c.Close()
					}
				}()
				p := w.start("p1", 1)
				out := p.Join(t.Context(), []string{"10.66.6.6"})
				if out[0].Err == nil || !strings.Contains(out[0].Err.Error(), tt.want) {
					t.Errorf("Join() = %v, want an error containing %q", out[0].Err, tt.want)
				}
				if members(p) != "p1 alive" {
					t.Errorf("view after the failed join = %s, want only p1 alive", members(p))
				}
			})
		})
	}
}

// peakMemory returns the peak growth of the process's memory while f runs, in bytes.
func peakMemory(f func()) (peak uint64) {
	taken := func() uint64 {
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return m.HeapSys - m.HeapReleased + m.StackSys
	}
	runtime.GC()
	before := taken()
	done := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			if now := taken(); now > before {
				peak = max(peak, now-before)
			}
			select {
			case <-done:
				return
			case <-time.After(5 * time.Millisecond):
			}
		}
	})
	f()
	close(done)
	wg.Wait()
	return peak
}

// onLoopback starts a cluster of n peers on real loopback sockets.
func onLoopback(t *testing.T, n int, edit func(*cluster.Config)) []*cluster.Cluster {
	t.Helper()
	var cs []*cluster.Cluster
	for i := range n {
		cs = append(cs, oneOnLoopback(t, fmt.Sprintf("p%d", i), cs, edit))
	}
	waitReal(t, "all members see each other", func() bool {
		for _, c := range cs {
			if c.View().Count(cluster.Alive) != n {
				return false
			}
		}
		return true
	})
	return cs
}

func oneOnLoopback(t *testing.T, name string, others []*cluster.Cluster, edit func(*cluster.Config)) *cluster.Cluster {
	t.Helper()
	cfg := cluster.Config{Name: name, Bind: "127.0.0.1:0"}
	if len(others) > 0 {
		cfg.Seeds = []string{others[0].Self().Addr.String()}
	}
	edit(&cfg)
	c, err := cluster.Start(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

func waitReal(t *testing.T, what string, f func() bool) time.Duration {
	t.Helper()
	start := time.Now()
	for !f() {
		if time.Since(start) > 15*time.Second {
			t.Fatalf("timed out after 15s waiting until %s", what)
		}
		time.Sleep(5 * time.Millisecond)
	}
	return time.Since(start)
}

// Memory stays bounded when 1,000 real connections announce huge messages. Without the limits,
// memberlist allocates 13.6 GB in the first case.
func TestStreamFloodUsesBoundedMemory(t *testing.T) {
	slow.LargeSimulation(t)
	million := labelled("peer", pack(wirePushPull, wireHeader{Nodes: 1_000_000, UserStateLen: 20 << 20, Join: true}))
	thousands := labelled("peer", pack(wirePushPull, wireHeader{Nodes: 20_000, UserStateLen: 1 << 20, Join: true}))
	zeros := bytes.Repeat([]byte{0x80}, 64<<10)
	for _, tt := range []struct {
		name  string
		b     []byte
		flood int // bytes that follow
	}{
		{"a million nodes", million, 0},
		{"as many nodes as are let pass", thousands, 0},
		{"nodes of one byte", thousands, 1 << 20},
		{"20 MiB encrypted", labelled("peer", []byte{wireEncrypt, 1, 64, 0, 0}), 1 << 20},
		{"as much encrypted as is let pass", labelled("peer", []byte{wireEncrypt, 0, 63, 0, 0}), 1 << 20},
		{"a message of 20 MiB", labelled("peer", pack(wireUser, struct{ UserMsgLen int }{20 << 20})), 1 << 20},
		{"silence", nil, 0},
		{"half a label", []byte{wireLabel, 200, 'p'}, 0},
		{"a watch stream", []byte{0xE7}, 0},
	} {
		for _, edit := range []func(*cluster.Config){keyed(), keyed(testKey)} {
			cfg := cluster.Config{}
			edit(&cfg)
			t.Run(fmt.Sprintf("%s/keys=%d", tt.name, len(cfg.Keys)), func(t *testing.T) {
				cs := onLoopback(t, 3, edit)
				target := cs[0].Self().Addr.String()
				var conns []net.Conn
				var joined time.Duration
				peak := peakMemory(func() {
					var wg sync.WaitGroup
					for range 1000 {
						c, err := net.Dial("tcp", target)
						if err != nil {
							t.Fatal(err)
						}
						conns = append(conns, c)
						_, _ = c.Write(tt.b)
						if tt.flood > 0 {
							wg.Go(func() {
								_ = c.SetDeadline(time.Now().Add(2 * time.Second))
								for sent := 0; sent < tt.flood; sent += len(zeros) {
									if _, err := c.Write(zeros); err != nil {
										return
									}
								}
							})
						}
					}
					late := oneOnLoopback(t, "late", cs, edit)
					joined = waitReal(t, "an honest peer joins meanwhile", func() bool {
						for _, c := range append(cs[:3:3], late) {
							if c.View().Count(cluster.Alive) != 4 {
								return false
							}
						}
						return true
					})
					wg.Wait()
				})
				for _, c := range conns {
					c.Close()
				}
				t.Logf("+%.1f MB, honest join after %v", float64(peak)/1e6, joined)
				if peak > 50e6 {
					t.Errorf("memory grew by %.1f MB during the stream flood, want less than 50 MB", float64(peak)/1e6)
				}
				if n := len(cs[1].View().Members); n != 4 {
					t.Errorf("the view has %d members after a join during the flood, want 4", n)
				}
			})
		}
	}
}

// Datagrams of 60 KB that would each decompress to 40 MB do not exhaust memory.
func TestDecompressionBombsUseBoundedMemory(t *testing.T) {
	slow.Simulation(t)
	cs := onLoopback(t, 1, keyed())
	bomb := pack(wireCompress, struct {
		Algo uint8
		Buf  []byte
	}{0, lzwBomb(60 << 10)})
	small := pack(wireCompress, struct {
		Algo uint8
		Buf  []byte
	}{0, lzwBomb(20 << 10)})
	c, err := net.Dial("udp", cs[0].Self().Addr.String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	peak := peakMemory(func() {
		for range 50 {
			_, _ = c.Write(labelled("peer", bomb))
			_, _ = c.Write(labelled("peer", withCRC(bomb)))
			_, _ = c.Write(labelled("peer", compound(small, small)))
			time.Sleep(2 * time.Millisecond)
		}
		time.Sleep(100 * time.Millisecond)
	})
	t.Logf("+%.1f MB", float64(peak)/1e6)
	if peak > 50e6 {
		t.Errorf("memory grew by %.1f MB while receiving decompression bombs, want less than 50 MB", float64(peak)/1e6)
	}
}

// lzwBomb returns size bytes of LZW data that expand as much as possible.
func lzwBomb(size int) []byte {
	var b bytes.Buffer
	w := lzw.NewWriter(&b, lzw.LSB, 8)
	zeros := make([]byte, 64<<10)
	for b.Len() < size {
		_, _ = w.Write(zeros)
	}
	_ = w.Close()
	return b.Bytes()[:size]
}
