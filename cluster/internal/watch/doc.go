// Package watch keeps authenticated TCP connections (streams) between cluster members, called peers
// here, and reports which peer answers, fell silent, broke its stream or refuses connections. A
// peer dials one stream to each member that it monitors. It sends a heartbeat whenever the caller
// calls [Watcher.SendHeartbeats], and the other end echoes it. When the process at the other end
// dies, its kernel ends the stream within milliseconds.
//
// A heartbeat is a datagram. While datagrams are lost or blocked it is also written to
// the stream, where TCP retransmits it. That costs almost twice as much, in bytes and in
// kernel time.
//
// The package only collects evidence. It knows a peer as an ID and an address, has no
// table of members and does not choose whom to watch: the caller calls [Watcher.Dial] and
// [Watcher.Disconnect], and judges each [Event] and [Link]. It opens no port: [Config.Dial]
// makes connections, and the caller passes accepted ones to [Watcher.Accept].
//
// # Promises
//
//   - An event about a peer was reported by the kernel (refused, broken, timed out), or
//     was sent in this very handshake or stream by a holder of a current key. A stream
//     outlives its key by at most two calls of [Watcher.CheckKeys].
//   - A recorded stream has no effect when it is replayed: both ends choose a nonce, and
//     the acceptor keeps the stream only after a confirmation that covers its nonce.
//   - A frame with a wrong MAC ends its stream and is no evidence about the peer. A hello
//     with a wrong MAC gets no answer.
//   - Heartbeats and echoes allocate nothing, and no lock that another stream needs is
//     held while they are written.
//   - A datagram that is forged, changed or replayed has no effect.
//   - [Watcher.Close] returns after the last goroutine has ended.
//
// It promises no secrecy: IDs and nonces are sent in the clear. Without a key the MACs
// depend on the cluster's label alone, which separates clusters but does not stop an
// attacker. An attacker on the path between two peers can still end a stream or refuse a
// dial, as any router can.
//
// # Wire format, version 2
//
// Numbers are big endian. Version 1, a handshake without a confirmation, is no longer
// supported.
//
//	hello    dialler → acceptor
//	    1    magic, 0xE7
//	    1    lowest version that the dialler speaks
//	    1    highest version that the dialler speaks
//	    2    length of the body, 33 to 512
//	   33    body: kind (1 watch, 2 probe), ID of the dialler 8, ID wanted 8, nonce 16
//	    …    rest of the body: fields of later versions, ignored, but covered by the MAC
//	   16    MAC "hello" over all before
//
//	reply    acceptor → dialler
//	    1    version chosen: the highest in common, 0 for none
//	    1    lowest version that the acceptor speaks
//	    1    highest version that the acceptor speaks
//	    2    length of the body, 24 to 512
//	   24    body: ID of the acceptor 8, nonce 16
//	    …    rest of the body, as above
//	   16    MAC "reply" over the whole hello and all before
//
//	confirm  dialler → acceptor, kind watch only
//	   16    MAC "confirm" over the whole hello and the whole reply
//
//	frame    in both directions, after the confirm
//	    1    type: 'b' beat, 'e' echo, 'G' goodbye, 'L' leave; an unknown one is ignored
//	    8    MAC over the frame's number (8 bytes, from 0, not sent) and its type
//
//	datagram  beat of the dialler, or the acceptor's echo
//	    1    magic, 0xE7
//	    4    the first 4 bytes of the acceptor's nonce, which name the stream
//	    4    number of the beat, from 1
//	    8    MAC, as that of a frame with this number and type 'd'
//
// A receiver accepts datagrams with rising numbers and drops all others. A peer that does
// not know datagrams echoes none, and gets its heartbeats on the stream.
//
// The dialler closes the connection after the reply if it only probes, if another
// instance answers, or if the two have no version in common.
//
// All keys come from HMAC-SHA256:
//
//	secret  = HMAC(key, "peer watch" 00 label)        key: the key that signed the hello, may be empty
//	MAC "name" over m = HMAC(secret, name 00 m), the first 16 bytes
//	frames  = HMAC(secret, direction 00 nonce of the hello, nonce of the reply)
//	MAC of a frame = HMAC(frames, number, type), the first 8 bytes
//
// where direction is "dialler" for the frames that the dialler writes, and "acceptor" for
// the frames that the acceptor writes.
package watch
