package watch

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/internal/testkit/seeds"
)

// The steps in a FuzzAccept script. Each step is followed by a one-byte argument.
const (
	stepFrame          = iota // a signed frame of this type, in two pieces
	stepForgedFrame           // a frame of this type without the right MAC
	stepDatagram              // a signed datagram with this number
	stepForgedDatagram        // the ID of the stream and the rest of the script, cut to this length
	stepWait                  // this many tenths of a second
	steps
)

// FuzzAccept sends an arbitrary hello to a Watcher, and then runs a script on the stream. The
// argument signs says how many of the dialler's two handshake messages are signed. Unsigned input
// must have no effect.
func FuzzAccept(f *testing.F) {
	unsigned := func(edit func(*hello)) []byte {
		h := goldenHello
		edit(&h)
		b := h.encode(&goldenKey)
		return b[1 : len(b)-macSize]
	}
	good := unsigned(func(*hello) {})
	for signs := range byte(3) {
		f.Add(good, signs, []byte{stepFrame, frameBeat, stepFrame, frameEcho, stepWait, 20, stepFrame, '?', stepFrame, Leaving})
	}
	f.Add(good, byte(2), []byte{stepForgedFrame, Leaving, stepDatagram, 1})
	f.Add(good, byte(2), []byte{stepDatagram, 2, stepDatagram, 2, stepDatagram, 1, stepFrame, Goodbye, stepDatagram, 3})
	f.Add(good, byte(2), append([]byte{stepForgedDatagram, 8, stepForgedDatagram, datagramSize}, bytes.Repeat([]byte{stepWait}, 12)...))
	f.Add(unsigned(func(h *hello) { h.kind = kindProbe }), byte(2), []byte{})
	f.Add(unsigned(func(h *hello) { h.wantID++ }), byte(2), []byte{})
	f.Add(unsigned(func(h *hello) { h.versions = [2]byte{8, 9} }), byte(2), []byte{})
	seeds.Add(f)
	f.Fuzz(func(t *testing.T, hi []byte, signs byte, script []byte) {
		synctest.Test(t, func(t *testing.T) {
			var wg sync.WaitGroup
			defer wg.Wait()
			a := newAcceptor()
			defer a.Close()
			conn, other := net.Pipe()
			defer conn.Close()
			wg.Go(func() { a.Accept(other) })

			sent := append([]byte{Magic}, hi...)
			if signs > 0 {
				sent = append(sent, goldenKey.mac("hello", sent)...)
			}
			wg.Go(func() { _, _ = conn.Write(sent[1:]) })
			got, err := readMessage(conn, replyBodySize)
			h, _, refused := parseHello(sent, []secret{goldenKey})
			if refused != nil {
				if got != nil {
					t.Errorf("an unauthenticated hello got the reply %x, want none", got)
				}
				a.want(t)
				return
			}
			r, wrong := parseReply(got, &goldenKey, sent)
			if err != nil || wrong != nil {
				t.Fatalf("reply %x: read error %v, parse error %v, want neither", got, err, wrong)
			}
			confirm := make([]byte, macSize)
			if signs > 1 {
				confirm = goldenKey.mac("confirm", sent, got)
			}
			_, _ = conn.Write(confirm)
			if signs < 2 || h.kind != kindWatch || h.wantID != goldenHello.wantID || h.versions[0] > Version || h.versions[1] < Version {
				a.want(t)
				return
			}
			a.want(t, Up)
			wg.Go(func() { _, _ = io.Copy(io.Discard, conn) })
			a.play(t, newStream(conn, true, &goldenKey, h.nonce, r.nonce), script)
		})
	})
}

// acceptor is a Watcher with the golden key that records what it does.
type acceptor struct {
	*Watcher
	echoes int // datagrams that it sent

	mu     sync.Mutex
	events []Kind // excluding Heard events
}

func newAcceptor() *acceptor {
	a := &acceptor{}
	a.Watcher = New(Config{
		Self: goldenHello.wantID, Label: "golden",
		Keys:    func(netip.AddrPort) [][]byte { return [][]byte{[]byte("0123456789abcdef0123456789abcdef")} },
		IsKnown: func(uint64) bool { return true },
		Send:    func([]byte, netip.AddrPort) { a.echoes++ },
		OnEvent: func(e Event) {
			a.mu.Lock()
			defer a.mu.Unlock()
			if e.Kind != Heard {
				a.events = append(a.events, e.Kind)
			}
		},
	})
	return a
}

// want fails the test unless the events since the last call match kinds.
func (a *acceptor) want(t *testing.T, kinds ...Kind) {
	t.Helper()
	synctest.Wait()
	a.mu.Lock()
	defer a.mu.Unlock()
	if !slices.Equal(a.events, kinds) {
		t.Fatalf("stream events on the accepting side = %v, want %v", a.events, kinds)
	}
	a.events = nil
}

// play runs script on s, the dialler's end of an open stream, and checks the acceptor after each
// step.
func (a *acceptor) play(t *testing.T, s *stream, script []byte) {
	t.Helper()
	open := true
	heard := time.Now()
	newest := byte(0)
	echoes := 0
	for ; len(script) >= 2; script = script[2:] {
		var events []Kind
		switch arg := script[1]; script[0] % steps {
		case stepFrame:
			frame := s.signer.appendFrame(nil, arg)
			cut := len(script) % frameSize
			_, _ = s.conn.Write(frame[:cut])
			_, _ = s.conn.Write(frame[cut:])
			if open && arg == Leaving {
				events = []Kind{Left}
			}
			open = open && arg != Leaving && arg != Goodbye
			heard = time.Now()
		case stepForgedFrame:
			frame := make([]byte, frameSize)
			copy(frame, script[1:])
			_, _ = s.conn.Write(frame)
			open = false
		case stepDatagram:
			a.HandlePacket(s.datagrams.encode(uint32(arg)), netip.AddrPort{})
			if open && arg > newest {
				heard = time.Now()
				newest = arg
				echoes = echoes + 1
			}
		case stepForgedDatagram:
			b := append(binary.BigEndian.AppendUint32([]byte{Magic}, s.datagrams.id), script[2:]...)
			a.HandlePacket(slices.Clip(b[:min(len(b), int(arg))]), netip.AddrPort{})
		case stepWait:
			time.Sleep(time.Duration(arg) * time.Second / 10)
		}
		a.want(t, events...)
		links := a.Links(nil)
		wrongHeard := open && len(links) == 1 && !links[0].LastHeard.Equal(heard)
		if open != (len(links) == 1) || wrongHeard || a.echoes != echoes {
			t.Fatalf("after input %x: Links() = %+v with %d echoes, want open = %v, LastHeard = %v and %d echoes", script[:2], links, a.echoes, open, heard, echoes)
		}
	}
}
