package port

import (
	"encoding/binary"
	"math"
	"net"
	"net/netip"
	"time"

	"github.com/hashicorp/memberlist"
)

// memberlist has no function that adds a node to its table, and none that leaves the cluster
// without waiting for gossip. This file encodes memberlist's alive and dead messages by hand to do
// both.

// InjectAlive tells the local memberlist that the node called name is alive, by injecting an alive
// message. memberlist ignores the message if it knows the node in this incarnation or a later one.
// meta is the node's metadata, and versions is the result of memberlist.Config.BuildVsnArray.
func (p *Port) InjectAlive(name string, incarnation uint32, addr netip.AddrPort, meta, versions []byte) {
	b := append(p.labelHeader(), msgAlive, 0x86) // a MessagePack map of 6 fields
	b = appendNumber(b, "Incarnation", incarnation)
	b = appendBytes(b, "Node", []byte(name))
	b = appendBytes(b, "Addr", addr.Addr().AsSlice())
	b = appendNumber(b, "Port", uint32(addr.Port()))
	b = appendBytes(b, "Meta", meta)
	b = appendBytes(b, "Vsn", versions)
	select {
	case p.packets <- &memberlist.Packet{Buf: b, From: net.UDPAddrFromAddrPort(addr), Timestamp: time.Now()}:
	case <-p.ctx.Done():
	}
}

// SendLeave sends one member a datagram which says that the node called name has left. memberlist
// ignores such a message if its incarnation is below the node's, and does not expose the node's
// incarnation. So the message carries the highest possible one, and the node can never return under
// that name.
func (p *Port) SendLeave(name string, to netip.AddrPort) {
	b := append(p.labelHeader(), msgDead, 0x83) // a MessagePack map of 3 fields
	b = appendNumber(b, "Incarnation", math.MaxUint32)
	b = appendBytes(b, "Node", []byte(name))
	b = appendBytes(b, "From", []byte(name))
	// If the datagram is lost, the receiver learns of the leave by gossip or a failed ping.
	_, _ = p.udp.WriteToUDPAddrPort(p.sealPacket(b, to), to)
}

// labelHeader returns the header with the cluster's label that precedes each message.
func (p *Port) labelHeader() []byte {
	if p.cfg.Label == "" {
		return nil
	}
	return append([]byte{msgLabel, byte(len(p.cfg.Label))}, p.cfg.Label...)
}

// appendNumber appends a field of a MessagePack map, as uint 32.
func appendNumber(b []byte, key string, n uint32) []byte {
	return binary.BigEndian.AppendUint32(append(appendKey(b, key), 0xce), n)
}

// appendBytes appends a field of a MessagePack map, as str 16.
func appendBytes(b []byte, key string, v []byte) []byte {
	b = binary.BigEndian.AppendUint16(append(appendKey(b, key), 0xda), uint16(len(v)))
	return append(b, v...)
}

// appendKey appends a key of less than 32 bytes.
func appendKey(b []byte, key string) []byte { return append(append(b, 0xa0|byte(len(key))), key...) }
