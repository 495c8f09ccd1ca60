package port

import (
	"bytes"
	"context"
	"encoding/binary"
	"hash/crc32"
	"net"
	"net/netip"
	"runtime/metrics"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/peerhq/peer/internal/testkit/seeds"
)

// The tests in this file send untrusted bytes through a port to a real memberlist.

var (
	targetAddr    = netip.MustParseAddrPort("10.0.0.1:7946")
	untrustedAddr = netip.MustParseAddrPort("10.0.0.66:7946")
)

// fakeNetwork is the in-memory network of one port. The test plays an unauthenticated sender at the
// other end.
type fakeNetwork struct {
	net.PacketConn // nil: the port uses the methods of packetConn

	datagrams chan []byte
	streams   chan []byte
	answer    []byte      // the reply on each stream that the port opens
	sent      chan []byte // the datagrams from the port
	closed    context.Context
	close     context.CancelFunc
}

func (s *fakeNetwork) ListenPacket(netip.AddrPort) (net.PacketConn, error) { return s, nil }
func (s *fakeNetwork) Listen(netip.AddrPort) (net.Listener, error)         { return s, nil }
func (s *fakeNetwork) Addr() net.Addr                                      { return net.TCPAddrFromAddrPort(targetAddr) }
func (s *fakeNetwork) Close() error                                        { s.close(); return nil }

func (s *fakeNetwork) Dial(context.Context, netip.AddrPort) (net.Conn, error) {
	return replayConn{r: bytes.NewReader(s.answer)}, nil
}

func (s *fakeNetwork) Accept() (net.Conn, error) {
	select {
	case b := <-s.streams:
		return replayConn{r: bytes.NewReader(b)}, nil
	case <-s.closed.Done():
		return nil, net.ErrClosed
	}
}

func (s *fakeNetwork) ReadFromUDPAddrPort(buf []byte) (int, netip.AddrPort, error) {
	select {
	case b := <-s.datagrams:
		return copy(buf, b), untrustedAddr, nil
	case <-s.closed.Done():
		return 0, netip.AddrPort{}, net.ErrClosed
	}
}

func (s *fakeNetwork) WriteToUDPAddrPort(b []byte, _ netip.AddrPort) (int, error) {
	select {
	case s.sent <- b:
	default:
	}
	return len(b), nil
}

// replayConn is a connection that reads from r and discards writes.
type replayConn struct {
	net.Conn
	r *bytes.Reader
}

func (c replayConn) Read(b []byte) (int, error)     { return c.r.Read(b) }
func (replayConn) Write(b []byte) (int, error)      { return len(b), nil }
func (replayConn) Close() error                     { return nil }
func (replayConn) SetDeadline(time.Time) error      { return nil }
func (replayConn) SetReadDeadline(time.Time) error  { return nil }
func (replayConn) SetWriteDeadline(time.Time) error { return nil }
func (replayConn) RemoteAddr() net.Addr             { return net.TCPAddrFromAddrPort(untrustedAddr) }

// target is a memberlist behind a port with the label "peer". It must run in a synctest bubble.
type target struct {
	*fakeNetwork
	keys *struct{ Sealer } // may be replaced between two messages
	ml   *memberlist.Memberlist
}

func newTarget(t *testing.T) *target {
	t.Helper()
	s := &fakeNetwork{datagrams: make(chan []byte), streams: make(chan []byte), sent: make(chan []byte, 8)}
	s.closed, s.close = context.WithCancel(context.Background())
	keys := &struct{ Sealer }{noKeys{}}
	p, err := Open(Config{Network: s, Bind: targetAddr, Label: "peer", Keys: keys, MaxNodes: testNodes, MaxFrame: testFrame})
	if err != nil {
		t.Fatal(err)
	}
	cfg := memberlist.DefaultLANConfig()
	cfg.Name = "x"
	cfg.Label = "peer"
	cfg.Transport = p
	cfg.Logger = p.Logger()
	cfg.AdvertiseAddr = targetAddr.Addr().String()
	cfg.EnableCompression = false
	cfg.ProbeInterval = 0
	cfg.GossipInterval = 0
	cfg.PushPullInterval = 0 // the target only responds, and initiates nothing
	ml, err := memberlist.Create(cfg)
	if err != nil {
		t.Fatal(err)
	}
	p.Serve()
	t.Cleanup(func() {
		time.Sleep(time.Minute) // let the timers of suspicions and indirect pings fire
		_ = ml.Shutdown()
		if n := len(p.limiter.streams); n > 0 || p.limiter.reserved != 0 {
			t.Errorf("the limiter still counts %d streams and %d reserved bytes after Shutdown, want none", n, p.limiter.reserved)
		}
	})
	return &target{s, keys, ml}
}

func allocated() int {
	s := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(s)
	return int(s[0].Value.Uint64())
}

// attack sends b as a datagram, as a stream and as the response to a join. It tries b unmodified,
// with a valid label and checksum, and encrypted. The test fails if the target allocates too much
// for the size of b, or replies with more than one datagram.
func attack(t *testing.T, b []byte) {
	t.Helper()
	_, message, _ := cutLabel(b)
	if len(message) >= 5 && message[0] == msgCRC {
		message = checksummed(message[5:])
	}
	head := []byte("\xf4\x04peer")
	key := newAES(t, '1')
	key.old = true // so that the port looks for the sender in a push/pull
	keyed := aesKeys{keys: []*aesKey{key}}
	plain := slices.Concat(head, message)
	sealed := sealStream(key, message, "peer")
	// The runtime's count of small allocations can lag by about a megabyte. Also, memberlist
	// allocates a decoder of several kilobytes for each part of a compound message, and a part can
	// be as short as four bytes.
	most := 2<<20 + 2<<10*len(b)

	synctest.Test(t, func(t *testing.T) {
		x := newTarget(t)
		for _, way := range []struct {
			name                     string
			keys                     Sealer
			datagram, stream, answer []byte
		}{
			{"as it is", noKeys{}, b, b, nil},
			{"labelled", noKeys{}, plain, plain, message},
			{"without the key", keyed, plain, plain, message},
			{"encrypted", keyed, key.Seal(slices.Clone(head), message, []byte("peer")), slices.Concat(head, sealed), sealed},
		} {
			x.keys.Sealer = way.keys
			x.answer = way.answer
			try := func(how string, send func()) {
				before := allocated()
				send()
				synctest.Wait()
				if got := allocated() - before; got > most {
					t.Errorf("%s, %s: an input of %d bytes allocated %d MiB, want at most %d bytes", how, way.name, len(b), got>>20, most)
				}
				if len(x.sent) > 1 {
					t.Errorf("%s, %s: the port replied with several datagrams, want at most one", how, way.name)
				}
				for len(x.sent) > 0 {
					<-x.sent
				}
			}
			try("datagram", func() { x.datagrams <- way.datagram })
			try("stream", func() { x.streams <- way.stream })
			if way.answer != nil {
				try("answer", func() { _, _ = x.ml.Join([]string{untrustedAddr.String()}) })
			}
		}
	})
}

func checksummed(b []byte) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{msgCRC}, crc32.ChecksumIEEE(b)), b...)
}

func compound(parts ...[]byte) []byte {
	b := []byte{msgCompound, byte(len(parts))}
	for _, p := range parts {
		b = binary.BigEndian.AppendUint16(b, uint16(len(p)))
	}
	return append(b, slices.Concat(parts...)...)
}

// oversizedClaim returns a message of this kind whose only field is an extension that claims 64 MiB.
func oversizedClaim(kind byte) []byte {
	return append([]byte{kind}, "\x81\xa1x\xc9\x04\x00\x00\x00\xff"...)
}

// oversizedClaims are short messages that try to cause large allocations or many replies.
var oversizedClaims = []struct {
	name string
	b    []byte
}{
	{"a time of 4 GiB", []byte("\xf4\x04peer\x00\x81\xa1x\xc9\xff\xff\xff\xff\xff")},
	{"an indirect ping", oversizedClaim(msgIndirectPing)},
	{"an ack", oversizedClaim(msgAck)},
	{"a nack", oversizedClaim(msgNack)},
	{"a suspicion", oversizedClaim(msgSuspect)},
	{"an announcement", oversizedClaim(msgAlive)},
	{"a verdict", oversizedClaim(msgDead)},
	{"an error", oversizedClaim(msgError)},
	{"the header of a push/pull", oversizedClaim(msgPushPull)},
	{"a node", append(encodeMessage(msgPushPull, stateHeader{Nodes: 1}), oversizedClaim(0)[1:]...)},
	{"behind a checksum", checksummed(oversizedClaim(msgPing))},
	{"in a compound", compound([]byte{msgUser}, oversizedClaim(msgPing))},
	{"in a compound that is cut off", compound(oversizedClaim(msgPing), []byte{msgUser, 0})[:2+4+10+1]},
	{"compressed", oversizedClaim(msgCompress)},
	{"a string", []byte("\x00\x81\xa4Node\xdb\x04\x00\x00\x00")},
	{"a field name", []byte("\x00\x81\xdb\x04\x00\x00\x00")},
	{"bytes", []byte("\x02\x81\xa7Payload\xc6\x04\x00\x00\x00")},
	{"a list", []byte("\x02\x81\xa7Payload\xdd\x04\x00\x00\x00")},
	{"a map", []byte("\x00\x81\xa1x\xdf\x04\x00\x00\x00")},
	{"lists in lists", append([]byte("\x00\x81\xa1x"), bytes.Repeat([]byte{0x91}, 2000)...)},
	{"a million nodes", encodeMessage(msgPushPull, stateHeader{Nodes: 1_000_000})},
	{"a state of 20 MiB", encodeMessage(msgPushPull, stateHeader{UserStateLen: 20 << 20})},
	{"a user message of 20 MiB", encodeMessage(msgUser, userHeader{20 << 20})},
	{"255 pings", compound(slices.Repeat([][]byte{{msgPing, 0x80}}, 255)...)},
	{"255 indirect pings", compound(slices.Repeat([][]byte{encodeMessage(msgIndirectPing, map[string][]byte{"Target": {10, 0, 0, 9}})}, 255)...)},
}

func TestOversizedLengthClaimsAllocateLittle(t *testing.T) {
	for _, tt := range oversizedClaims {
		t.Run(tt.name, func(t *testing.T) { attack(t, tt.b) })
	}
}

// FuzzIntake sends arbitrary input to memberlist, with and without the key.
func FuzzIntake(f *testing.F) {
	for _, tt := range oversizedClaims {
		f.Add(tt.b)
	}
	for _, b := range validDatagrams() {
		f.Add(b)
	}
	f.Add(pushPullMessage(3, 20))
	f.Add(append(encodeMessage(msgUser, userHeader{3}), "abc"...))
	f.Add(append(binary.BigEndian.AppendUint32([]byte{msgEncrypted}, 4), "abcd"...))
	f.Add(errorMessage(reasonWrongKey))
	seeds.Add(f)
	f.Fuzz(func(t *testing.T, b []byte) {
		held := 0
		in := &messageReader{r: bytes.NewReader(b), limits: testLimits, reserve: func(n int) error { held = n; return nil }}
		defer in.release()
		_, err := in.readLabel()
		if err == nil {
			_, err = in.readMessage()
		}
		if held > len(b)+chunkSize {
			t.Errorf("reserved %d bytes for an input of %d, want at most one chunk more", held, len(b))
		}
		if err == nil && (in.pos > len(b) || in.pos > maxMessage+maxSmallMessage) {
			t.Errorf("readMessage consumed %d of %d bytes, beyond the input or the size limit", in.pos, len(b))
		}
		if errorText(b) != "" && b[0] != msgError {
			t.Errorf("errorText returned text for message type %d, want it only for msgError", b[0])
		}
		attack(t, b)
	})
}
