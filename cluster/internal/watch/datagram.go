package watch

import (
	"crypto/hmac"
	"encoding/binary"
	"net/netip"
)

// Two peers that exchange heartbeats have an authenticated TCP connection, the stream. The peer
// that dialled it (the dialler) sends heartbeats, and the other (the acceptor) echoes them. Both
// use UDP where possible, because that is cheaper: a heartbeat and its echo are two datagrams of 59
// bytes with headers. On the stream they take three segments of 72 bytes, because TCP acknowledges
// the echo as well.

const (
	datagramHeaderSize = 1 + 4 + 4 // Magic, stream ID, heartbeat number
	datagramSize       = datagramHeaderSize + frameMACSize
	// frameDatagram is the type byte that goes into a datagram's MAC, where a frame on the stream
	// has its own type. It is not sent: the direction of a datagram tells a heartbeat from an echo.
	frameDatagram = 'd'
)

// datagramCodec signs and verifies the heartbeat datagrams of one stream. One goroutine at a time
// may send and one may receive.
type datagramCodec struct {
	id           uint32         // identifies the stream at both ends
	to           netip.AddrPort // where heartbeats are sent; set only at the dialler
	signer       signer
	verifier     signer
	lastReceived uint32 // the highest heartbeat number received
	buf          [datagramSize]byte
}

// encode returns the datagram for heartbeat n, or for its echo. The next call reuses the
// slice.
func (d *datagramCodec) encode(n uint32) []byte {
	b := append(d.buf[:0], Magic)
	b = binary.BigEndian.AppendUint32(b, d.id)
	b = binary.BigEndian.AppendUint32(b, n)
	return append(b, d.signer.sign(uint64(n), frameDatagram)...)
}

// verify returns the heartbeat number in the datagram b, and whether its MAC is valid.
func (d *datagramCodec) verify(b []byte) (n uint32, ok bool) {
	n = binary.BigEndian.Uint32(b[5:])
	return n, hmac.Equal(b[datagramHeaderSize:datagramSize], d.verifier.sign(uint64(n), frameDatagram))
}

// HandlePacket handles a datagram that begins with Magic, and echoes a heartbeat. Datagrams
// that belong to no stream, have a wrong MAC or are not newer than the last are dropped.
// Only one goroutine at a time may call it.
func (w *Watcher) HandlePacket(b []byte, from netip.AddrPort) {
	if len(b) < datagramSize {
		return
	}
	w.mu.Lock()
	s := w.byDatagramID[binary.BigEndian.Uint32(b[1:])]
	w.mu.Unlock()
	if s == nil {
		return
	}
	n, ok := s.datagrams.verify(b)
	if !ok {
		w.badMACs.Add(1)
		return
	}
	if n <= s.datagrams.lastReceived {
		return
	}
	s.datagrams.lastReceived = n
	if s.outbound {
		s.beats.recordUDPEcho(n, w.now())
	} else {
		w.cfg.Send(s.datagrams.encode(n), from)
	}
	w.markHeard(s)
}
