package watch

import (
	"crypto/hmac"
	"encoding/binary"
	"net/netip"
)

// A heartbeat and its echo are two datagrams of 59 bytes with headers. On the stream they
// take three segments of 72, because TCP acknowledges the echo as well.

const (
	datagramHead = 1 + 4 + 4
	datagramSize = datagramHead + frameMAC
	// frameDatagram replaces the frame type in the MAC of a datagram, which has no type:
	// the dialler sends heartbeats, the acceptor echoes.
	frameDatagram = 'd'
)

// datagrams signs and checks the datagrams of one stream. One goroutine at a time may
// send and one may receive.
type datagrams struct {
	id     uint32         // identifies the stream at both ends
	to     netip.AddrPort // the acceptor's gossip port; unused by the acceptor
	sealer half
	opener half
	seen   uint32 // the highest number received
	out    [datagramSize]byte
}

// encode returns the datagram for heartbeat n, or for its echo. The next call reuses the
// slice.
func (d *datagrams) encode(n uint32) []byte {
	b := append(d.out[:0], Magic)
	b = binary.BigEndian.AppendUint32(b, d.id)
	b = binary.BigEndian.AppendUint32(b, n)
	return append(b, d.sealer.sign(uint64(n), frameDatagram)...)
}

// open returns the number in the datagram b, and whether its MAC is right.
func (d *datagrams) open(b []byte) (n uint32, ok bool) {
	n = binary.BigEndian.Uint32(b[5:])
	return n, hmac.Equal(b[datagramHead:datagramSize], d.opener.sign(uint64(n), frameDatagram))
}

// Packet handles a datagram that begins with Magic, and echoes a heartbeat. Datagrams
// that belong to no stream, have a wrong MAC or are not newer than the last are dropped.
// Only one goroutine at a time may call it.
func (w *Watcher) Packet(b []byte, from netip.AddrPort) {
	if len(b) < datagramSize {
		return
	}
	w.mu.Lock()
	s := w.byID[binary.BigEndian.Uint32(b[1:])]
	w.mu.Unlock()
	if s == nil {
		return
	}
	n, ok := s.datagrams.open(b)
	if !ok {
		w.strangers.Add(1)
		return
	}
	if n <= s.datagrams.seen {
		return
	}
	s.datagrams.seen = n
	if s.out {
		s.beats.echoOf(n, w.now())
	} else {
		w.cfg.Send(s.datagrams.encode(n), from)
	}
	w.hear(s)
}
