package port

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"
)

func encodeMessage(kind byte, vs ...any) []byte {
	b := bytes.NewBuffer([]byte{kind})
	enc := codec.NewEncoder(b, &codec.MsgpackHandle{})
	for _, v := range vs {
		if err := enc.Encode(v); err != nil {
			panic(err)
		}
	}
	return b.Bytes()
}

type (
	stateHeader struct {
		Nodes, UserStateLen int
		Join                bool
	}
	stateNode struct {
		Name        string
		Addr        []byte
		Port        uint16
		Meta        []byte
		Incarnation uint32
		State       int
		Vsn         []uint8
	}
	userHeader struct{ UserMsgLen int }
	pingBody   struct {
		SeqNo uint32
		Node  string
	}
	ackBody struct {
		SeqNo   uint32
		Payload []byte
	}
	errorBody struct{ Error string }
)

// pushPullMessage returns a push/pull message with n nodes and the given number of bytes of user
// state.
func pushPullMessage(n, user int) []byte {
	vs := []any{stateHeader{n, user, true}}
	for i := range n {
		vs = append(vs, stateNode{
			Name: fmt.Sprintf("peer-%d.example.org#%016x", i, (i+1)<<22), Addr: []byte{10, 0, byte(i >> 8), byte(i)}, Port: 7946,
			Meta: append([]byte{1, byte(i & 127)}, "1.2.3"...), Incarnation: 1 << 30, State: i % 4, Vsn: []uint8{1, 5, 2, 0, 0, 0},
		})
	}
	return append(encodeMessage(msgPushPull, vs...), make([]byte, user)...)
}

func reserveNothing(int) error { return nil }

// The message limits used in these tests.
const (
	testNodes = 20_000
	testFrame = 64<<10 + 128
)

var testLimits = limits{testNodes, testFrame}

func newTestLimiter() *streamLimiter {
	return newStreamLimiter(Config{MaxNodes: testNodes, MaxFrame: testFrame}.withDefaults())
}

func TestMessageReaderAcceptsValidMessages(t *testing.T) {
	for _, tt := range []struct {
		name string
		b    []byte
	}{
		{"alone", pushPullMessage(1, 30)},
		{"nobody", pushPullMessage(0, 0)},
		{"a thousand", pushPullMessage(1000, 300<<10)},
		{"the largest", pushPullMessage(testNodes/2, 512<<10)},
		{"user message", append(encodeMessage(msgUser, userHeader{testFrame - 100}), make([]byte, testFrame-100)...)},
		{"ping", encodeMessage(msgPing, pingBody{1 << 31, "p1#0000000000000005"})},
		{"ack", encodeMessage(msgAck, ackBody{7, nil})},
		{"error", encodeMessage(msgError, errorBody{strings.Repeat("x", 300)})},
		{"own error", errorMessage(reasonWrongLabel)},
		{"encrypted", append(binary.BigEndian.AppendUint32([]byte{msgEncrypted}, 100_000), make([]byte, 100_000)...)},
	} {
		for _, label := range []string{"", "l", strings.Repeat("l", 255)} {
			b := tt.b
			if label != "" {
				b = append(append([]byte{msgLabel, byte(len(label))}, label...), b...)
			}
			for how, r := range map[string]io.Reader{"at once": bytes.NewReader(b), "bit by bit": iotest.HalfReader(bytes.NewReader(b))} {
				in := &messageReader{r: r, limits: testLimits, reserve: reserveNothing}
				got, err := in.readLabel()
				if got != label || err != nil {
					t.Fatalf("%s %s: readLabel() = %q, %v, want %q", tt.name, how, got, err, label)
				}
				kind, err := in.readMessage()
				if err != nil || kind != tt.b[0] || in.pos != len(b) {
					t.Fatalf("%s %s: readMessage() = type %d after %d bytes, %v, want type %d after %d bytes", tt.name, how, kind, in.pos, err, tt.b[0], len(b))
				}
				out := make([]byte, len(b)+10)
				if n := in.copyAt(out, 0); !bytes.Equal(out[:n], b) {
					t.Errorf("%s %s: copyAt returned bytes that differ from the input", tt.name, how)
				}
				in.release()
			}
		}
	}
}

func TestMessageReaderRejectsMalformedMessages(t *testing.T) {
	body := func(b []byte) []byte { return b[1:] }
	for _, tt := range []struct {
		name string
		b    []byte
	}{
		{"compressed", encodeMessage(msgCompress, ackBody{})},
		{"a list for a header", []byte{msgPushPull, 0x93, 1, 1, 1}},
		{"a header with lists", encodeMessage(msgPushPull, map[string]any{"Nodes": []int{1}})},
		{"a header with a field twice", append([]byte{msgPushPull, 0x82}, append(append([]byte("\xa5Nodes\x01"), "\xa5Nodes"...), 0x02)...)},
		{"an unknown field", encodeMessage(msgPushPull, map[string]int{"Nodes": 0, "Other": 1})},
		{"negative", encodeMessage(msgPushPull, stateHeader{Nodes: -1})},
		{"a million nodes", encodeMessage(msgPushPull, stateHeader{Nodes: 1_000_000})},
		{"2^40 nodes", encodeMessage(msgPushPull, map[string]int64{"Nodes": 1 << 40})},
		{"20 MiB", encodeMessage(msgPushPull, stateHeader{UserStateLen: 20 << 20})},
		{"empty nodes", append(encodeMessage(msgPushPull, stateHeader{Nodes: 1000}), bytes.Repeat([]byte{0x80}, 1000)...)},
		{"nested nodes", append(encodeMessage(msgPushPull, stateHeader{Nodes: 1}), body(encodeMessage(0, map[string]any{"Name": map[string]int{"x": 1}, strings.Repeat("y", 60): 1}))...)},
		{"a long name", append(encodeMessage(msgPushPull, stateHeader{Nodes: 1}), body(encodeMessage(0, stateNode{Name: strings.Repeat("x", 5000)}))...)},
		{"more nodes than the cluster may have", pushPullMessage(testNodes+1, 0)},
		{"a longer frame than any", append(encodeMessage(msgUser, userHeader{testFrame + 1}), make([]byte, testFrame+1)...)},
		{"a long user message", encodeMessage(msgUser, userHeader{20 << 20})},
		{"a fraction", encodeMessage(msgUser, map[string]float64{"UserMsgLen": 1})},
		{"a large ping", encodeMessage(msgPing, map[string]string{"Node": strings.Repeat("x", 4000), "SourceNode": strings.Repeat("x", 4000)})},
		{"4 GB encrypted", []byte{msgEncrypted, 255, 255, 255, 255}},
		{"an empty label", []byte{msgLabel, 0, msgPing}},
		{"a label twice", []byte{msgLabel, 1, 'a', msgLabel, 1, 'a'}},
		{"HTTP", []byte("GET / HTTP/1.1\r\n\r\n")},
	} {
		in := &messageReader{r: bytes.NewReader(tt.b), limits: testLimits, reserve: reserveNothing}
		_, err := in.readLabel()
		if err == nil {
			_, err = in.readMessage()
		}
		if !errors.Is(err, errMalformed) {
			t.Errorf("%s: read error = %v, want errMalformed", tt.name, err)
		}
	}
}

// validDatagrams returns an unlabelled sample of each kind of datagram that memberlist sends.
func validDatagrams() [][]byte {
	type fields = map[string]any
	addr := []byte{10, 0, 0, 2}
	ping := encodeMessage(msgPing, pingBody{1 << 31, "x"})
	alive := encodeMessage(msgAlive, fields{"Incarnation": 1, "Node": "y", "Addr": addr, "Port": 7946, "Meta": nil, "Vsn": []byte{1, 5, 2, 0, 0, 0}})
	suspect := encodeMessage(msgSuspect, fields{"Incarnation": 1, "Node": "y", "From": "z"})
	dead := encodeMessage(msgDead, fields{"Incarnation": 2, "Node": "y", "From": "z"})
	user := []byte{msgUser, 0xc9, 0xff}
	return [][]byte{
		ping, alive, suspect, dead, user,
		encodeMessage(msgIndirectPing, fields{"SeqNo": 1, "Target": addr, "Port": 7946, "Node": "y", "Nack": true}),
		encodeMessage(msgAck, ackBody{1, make([]byte, 1300)}),
		encodeMessage(msgNack, fields{"SeqNo": 1}),
		checksummed(ping),
		checksummed(compound(ping, alive, suspect, dead, user)),
	}
}

func TestCheckPacketRejectsOnlyMalformedPackets(t *testing.T) {
	for _, b := range validDatagrams() {
		if err := checkPacket(b); err != nil {
			t.Errorf("checkPacket(%x) = %v, want nil", b, err)
		}
		if n := testing.AllocsPerRun(100, func() { _ = checkPacket(b) }); n > 0 {
			t.Errorf("checkPacket(%x) made %v allocations, want 0", b, n)
		}
	}
	ping := encodeMessage(msgPing, pingBody{1, "x"})
	bomb := encodeMessage(msgCompress, ackBody{0, make([]byte, 10)})
	for _, b := range [][]byte{
		{},
		{msgCompound},
		{msgCompound, 255},
		{msgCRC},
		{msgPing},
		{1, 2, 3},
		ping[:len(ping)-1], labelled(ping),
		bomb, checksummed(bomb), checksummed(checksummed(ping)), compound(ping, bomb), compound(bomb, ping),
		compound(ping, nil), compound(ping, ping), compound(compound(ping)), compound(checksummed(ping)),
	} {
		if err := checkPacket(b); !errors.Is(err, errMalformed) {
			t.Errorf("checkPacket(%x) = %v, want errMalformed", b, err)
		}
	}
}

func BenchmarkCheckPacket(b *testing.B) {
	ping := checksummed(encodeMessage(msgPing, pingBody{1 << 31, "p1#0000000000000005"}))
	b.ReportAllocs()
	for b.Loop() {
		_ = checkPacket(ping)
	}
}

// remoteConn is a connection with a fake remote address.
type remoteConn struct {
	net.Conn
	addr string
}

func (f remoteConn) RemoteAddr() net.Addr {
	a, err := net.ResolveTCPAddr("tcp", f.addr)
	if err != nil {
		panic(err)
	}
	return a
}

func admitFrom(t *testing.T, g *streamLimiter, addr string) *limitedConn {
	t.Helper()
	a, b := net.Pipe()
	t.Cleanup(func() { a.Close(); b.Close() })
	return g.admit(remoteConn{a, addr})
}

func evicted(c *limitedConn) bool {
	c.limiter.mu.Lock()
	defer c.limiter.mu.Unlock()
	return c.evicted
}

func TestStreamLimiterEvictsFromBusiestSource(t *testing.T) {
	g := newTestLimiter()
	honest := admitFrom(t, g, "10.0.0.1:5")
	var crowd []*limitedConn
	for i := range 2 * maxStreams {
		crowd = append(crowd, admitFrom(t, g, fmt.Sprintf("[2001:db8::%x]:9", i+1))) // a single /64
	}
	if evicted(honest) {
		t.Error("a flood from one /64 evicted another source's stream")
	}
	for i, c := range crowd {
		if want := i < len(crowd)-maxStreams+1; evicted(c) != want {
			t.Fatalf("stream %d of the flood: evicted = %v, want %v", i, evicted(c), want)
		}
	}
	if _, err := crowd[0].Conn.Read(make([]byte, 1)); err == nil {
		t.Error("an evicted stream is still open")
	}
	newcomer := admitFrom(t, g, "10.0.0.2:5")
	if evicted(newcomer) || evicted(honest) {
		t.Error("a stream outside the flood was evicted when a new source connected")
	}
	for _, c := range append(crowd, honest, newcomer) {
		c.Close()
		c.Close()
	}
	if len(g.streams) != 0 || g.reserved != 0 {
		t.Errorf("%d streams, %d bytes are left after closing all streams, want none", len(g.streams), g.reserved)
	}
}

func TestStreamLimiterBoundsMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTestLimiter()
		honest := admitFrom(t, g, "10.0.0.1:5")
		if err := honest.reserve(300 << 10); err != nil {
			t.Fatal(err)
		}
		for i := range 100 {
			c := admitFrom(t, g, fmt.Sprintf("10.0.1.%d:5", i))
			for n := 1 << 20; n < maxMessage; n += 1 << 20 {
				if err := c.reserve(n); err != nil && !errors.Is(err, errEvicted) {
					t.Fatal(err)
				}
				if g.reserved > maxReservedBytes {
					t.Fatalf("the stream limiter has reserved %d bytes, want at most %d", g.reserved, maxReservedBytes)
				}
			}
		}
		if evicted(honest) {
			t.Error("a small stream was evicted, want only the large ones evicted")
		}
		a, _ := net.Pipe()
		own := g.addDialled(a, nil) // dialled streams have priority, but the limit still applies
		if err := own.reserve(maxReservedBytes + 1); !errors.Is(err, errEvicted) {
			t.Errorf("reserve beyond the limit on a dialled stream = %v, want errEvicted", err)
		}
	})
}

// A request that stalls and then ends halfway fails with io.ErrUnexpectedEOF.
func TestTruncatedRequestReturnsUnexpectedEOF(t *testing.T) {
	a, b := net.Pipe()
	defer b.Close()
	g := newTestLimiter()
	c := g.admit(remoteConn{a, "10.0.0.1:5"})
	go func() {
		_, _ = b.Write(pushPullMessage(1, 30)[:20])
		time.Sleep(20 * time.Millisecond)
		b.Close()
	}()
	if err := c.readRequest(nil); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("readRequest() = %v, want io.ErrUnexpectedEOF", err)
	}
	c.Close()
}
