package port

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/hashicorp/memberlist"
)

const maxDatagram = 64 << 10

// packetConn is a datagram socket with netip addresses, which need no allocation, unlike net.Addr.
type packetConn interface {
	ReadFromUDPAddrPort(b []byte) (int, netip.AddrPort, error)
	WriteToUDPAddrPort(b []byte, to netip.AddrPort) (int, error)
	Close() error
}

// asPacketConn returns c as a packetConn. A *net.UDPConn needs no adapter.
func asPacketConn(c net.PacketConn) packetConn {
	if p, ok := c.(packetConn); ok {
		return p
	}
	return packetConnAdapter{c}
}

// packetConnAdapter implements packetConn for any net.PacketConn.
type packetConnAdapter struct{ net.PacketConn }

func (c packetConnAdapter) ReadFromUDPAddrPort(b []byte) (int, netip.AddrPort, error) {
	n, from, err := c.ReadFrom(b)
	if a, ok := from.(*net.UDPAddr); ok {
		return n, a.AddrPort(), err
	}
	return n, netip.AddrPort{}, err
}

func (c packetConnAdapter) WriteToUDPAddrPort(b []byte, to netip.AddrPort) (int, error) {
	return c.WriteTo(b, net.UDPAddrFromAddrPort(to))
}

// readPackets receives datagrams until Shutdown. It passes each to Config.OnWatchPacket, or
// decrypts and checks it and passes it to Config.FastPath or memberlist.
func (p *Port) readPackets() {
	buf := make([]byte, maxDatagram)
	for {
		n, source, err := p.udp.ReadFromUDPAddrPort(buf)
		at := time.Now()
		if err != nil {
			if p.ctx.Err() != nil || !p.backOff(err) {
				return
			}
			continue
		}
		if n < 1 {
			continue
		}
		source = netip.AddrPortFrom(source.Addr().Unmap(), source.Port())
		if buf[0] == WatchMagic {
			p.cfg.OnWatchPacket(buf[:n], source)
			continue
		}
		// openPacket copies, because memberlist keeps parts of the datagram.
		b, err := p.openPacket(buf[:n], source)
		_, message, label := cutLabel(b)
		hasOwnLabel := label == p.cfg.Label // memberlist logs and drops datagrams with other labels unread
		if err == nil && hasOwnLabel {
			err = checkPacket(message)
		}
		if errors.Is(err, errReplayed) {
			continue // not logged: a repeat may be a harmless duplicate made by the network
		}
		if err != nil {
			p.log.logRefused(source, err)
			continue
		}
		if hasOwnLabel && message[0] == msgUser && p.cfg.FastPath(message[1:]) {
			continue
		}
		select {
		case p.packets <- &memberlist.Packet{Buf: b, From: net.UDPAddrFromAddrPort(source), Timestamp: at}:
		case <-p.ctx.Done():
			return
		}
	}
}

// openPacket returns a decrypted copy of a datagram. A datagram whose label (cluster name) is not
// this cluster's is copied unchanged, so that memberlist logs and drops it.
func (p *Port) openPacket(b []byte, from netip.AddrPort) ([]byte, error) {
	header, sealed, label := cutLabel(b)
	keys := p.cfg.Keys
	if label != p.cfg.Label || keys.PrimaryFingerprint() == "" {
		return append([]byte(nil), b...), nil
	}
	message, key, err := keys.Open(from, header, sealed, []byte(label))
	if err != nil {
		if keys.AcceptsUnencrypted() {
			return append([]byte(nil), b...), nil
		}
		return nil, errWrongKey
	}
	if !keys.RecordIfNew(sealed) {
		return nil, errReplayed
	}
	if key.IsOld() {
		p.cfg.OnOldKey(key.Fingerprint(), from, nil)
	}
	return message, nil
}

// sealPacket encrypts the part of the datagram b after its label, with the key for the address to.
func (p *Port) sealPacket(b []byte, to netip.AddrPort) []byte {
	key := p.cfg.Keys.SendKey(to)
	if key == nil {
		return b
	}
	header, message, label := cutLabel(b)
	out := make([]byte, 0, len(b)+key.Overhead())
	return key.Seal(append(out, header...), message, []byte(label))
}

// WriteTo sends a datagram. It waits while the socket's send buffer is full.
func (p *Port) WriteTo(b []byte, addr string) (time.Time, error) {
	to, err := netip.ParseAddrPort(addr)
	if err != nil {
		return time.Time{}, fmt.Errorf("send to %s: %w", addr, err)
	}
	_, err = p.udp.WriteToUDPAddrPort(p.sealPacket(b, to), to)
	return time.Now(), err
}

// SendWatchPacket sends a heartbeat datagram of package watch without encryption. It ignores
// errors, and drops the datagram if the write might block; package watch then resends the heartbeat
// over TCP. A write can block because datagrams to dead hosts on a LAN stay in the send buffer
// until ARP times out.
func (p *Port) SendWatchPacket(b []byte, to netip.AddrPort) {
	if p.canSend() {
		_, _ = p.udp.WriteToUDPAddrPort(b, to)
	}
}

// WriteToAddress is WriteTo; the name in addr is ignored.
func (p *Port) WriteToAddress(b []byte, addr memberlist.Address) (time.Time, error) {
	return p.WriteTo(b, addr.Addr)
}

// checkPacket validates b, a decrypted datagram without its label, before memberlist gets it. It
// accepts only the forms that members send: an optional checksum, then one message or a compound of
// messages. It allocates nothing for a valid datagram.
func checkPacket(b []byte) error {
	if len(b) >= 5 && b[0] == msgCRC {
		b = b[5:]
	}
	if len(b) == 0 || b[0] != msgCompound {
		return checkPart(b, true)
	}
	// A compound has the type byte, a count, a 2-byte size for each part, and then the parts.
	if len(b) < 2 || len(b) < 2+2*int(b[1]) {
		return errTruncated
	}
	count := int(b[1])
	sizes := b[2:]
	parts := b[2+2*count:]
	for i := range count {
		n := int(binary.BigEndian.Uint16(sizes[2*i:]))
		if n > len(parts) {
			return errTruncated
		}
		if err := checkPart(parts[:n], i == 0); err != nil {
			return err
		}
		parts = parts[n:]
	}
	return nil
}

// checkPart checks one message of a datagram; first is true for the datagram's first message. Only
// that one may be a ping, so that one datagram cannot trigger up to 255 acks. Compressed messages
// are refused: 60 KB of them unpack to 40 MB.
func checkPart(b []byte, first bool) error {
	if len(b) == 0 {
		return errTruncated
	}
	switch b[0] {
	case msgUser:
		return nil // memberlist does not decode it
	case msgPing, msgIndirectPing:
		if !first {
			return fmt.Errorf("%w: a ping behind another message", errMalformed)
		}
	case msgAck, msgNack, msgSuspect, msgAlive, msgDead:
	default:
		return fmt.Errorf("%w: type %d", errMalformed, b[0])
	}
	in := messageReader{buffered: b, pos: 1}
	return in.skipFields()
}
