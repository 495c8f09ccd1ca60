package watch

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// This file encodes the first two messages of the handshake that opens a stream, a TCP connection
// for heartbeats. The side that dials (the dialler) sends a hello, and the side that accepts (the
// acceptor) sends a reply. Each has a header, a body and a MAC; the package documentation has the
// byte layout.

const (
	// Magic is the first byte of a watch stream.
	Magic = 0xE7
	// Version is the wire version of this package.
	Version = 2

	// The kind of a hello says what the dialler wants.
	kindWatch = 1 // keep the stream, and exchange heartbeats
	kindProbe = 2 // only report the acceptor's ID, and keep no stream

	headerSize    = 5                     // three bytes of magic or versions, and the body's length
	helloBodySize = 1 + 8 + 8 + nonceSize // kind, dialler's ID, wanted ID, nonce
	replyBodySize = 8 + nonceSize         // acceptor's ID, nonce
	maxBody       = 512                   // bounds the bytes read before authentication
)

var (
	// ErrAuth means that authentication failed: the other side has none of the current keys, or
	// does not speak this protocol.
	ErrAuth = errors.New("the other side has none of this cluster's keys: check the key and the label on both")
	// ErrWrongPeer means that a peer with another ID than the wanted one answers.
	ErrWrongPeer = errors.New("another instance answers there")
	// ErrVersion means that two peers have no wire version in common. The error
	// that wraps it names both ranges.
	ErrVersion = errors.New("no wire version in common")
)

func versionError(ours, theirs [2]byte) error {
	return fmt.Errorf("%w: this member speaks %d to %d, the other %d to %d: upgrade the older one",
		ErrVersion, ours[0], ours[1], theirs[0], theirs[1])
}

// commonVersion returns the highest version in both ranges, 0 if there is none.
func commonVersion(a, b [2]byte) byte {
	if v := min(a[1], b[1]); v >= max(a[0], b[0]) {
		return v
	}
	return 0
}

// hello is the dialler's first message.
type hello struct {
	versions     [2]byte // the lowest and the highest wire version of the dialler
	kind         byte
	from, wantID uint64 // the dialler's ID, and the ID that it expects to answer
	nonce        nonce
}

// reply answers a hello.
type reply struct {
	version  byte // the chosen wire version; 0 if there is none in common
	versions [2]byte
	id       uint64
	nonce    nonce
}

func (h hello) encode(k *secret) []byte {
	b := append(make([]byte, 0, headerSize+helloBodySize+macSize), Magic, h.versions[0], h.versions[1], 0, helloBodySize, h.kind)
	b = binary.BigEndian.AppendUint64(b, h.from)
	b = binary.BigEndian.AppendUint64(b, h.wantID)
	b = append(b, h.nonce[:]...)
	return append(b, k.mac("hello", b)...)
}

// parseHello parses b and returns the secret that signed it, ErrAuth if none did.
func parseHello(b []byte, secrets []secret) (h hello, signedBy *secret, err error) {
	body, mac, err := splitMessage(b, helloBodySize)
	if err != nil || b[0] != Magic {
		return hello{}, nil, ErrAuth
	}
	for i := range secrets {
		if secrets[i].verify(mac, "hello", b[:len(b)-macSize]) {
			h = hello{
				versions: [2]byte{b[1], b[2]},
				kind:     body[0],
				from:     binary.BigEndian.Uint64(body[1:]),
				wantID:   binary.BigEndian.Uint64(body[9:]),
				nonce:    nonce(body[17:]),
			}
			return h, &secrets[i], nil
		}
	}
	return hello{}, nil, ErrAuth
}

func (r reply) encode(k *secret, hello []byte) []byte {
	b := append(make([]byte, 0, headerSize+replyBodySize+macSize), r.version, r.versions[0], r.versions[1], 0, replyBodySize)
	b = binary.BigEndian.AppendUint64(b, r.id)
	b = append(b, r.nonce[:]...)
	return append(b, k.mac("reply", hello, b)...)
}

// parseReply parses b, the reply to the encoded message hello. It returns ErrAuth unless b was
// signed with k.
func parseReply(b []byte, k *secret, hello []byte) (reply, error) {
	body, mac, err := splitMessage(b, replyBodySize)
	if err != nil || !k.verify(mac, "reply", hello, b[:len(b)-macSize]) {
		return reply{}, ErrAuth
	}
	return reply{
		version:  b[0],
		versions: [2]byte{b[1], b[2]},
		id:       binary.BigEndian.Uint64(body),
		nonce:    nonce(body[8:]),
	}, nil
}

// splitMessage returns the body and the MAC of a complete hello or reply. The body must have at
// least minBody bytes.
func splitMessage(b []byte, minBody int) (body, mac []byte, err error) {
	if len(b) < headerSize+minBody+macSize {
		return nil, nil, ErrAuth
	}
	n := int(binary.BigEndian.Uint16(b[3:]))
	if n < minBody || n > maxBody || len(b) != headerSize+n+macSize {
		return nil, nil, ErrAuth
	}
	return b[headerSize : headerSize+n], b[headerSize+n:], nil
}

// readMessage reads a complete hello or reply with a body of at least minBody bytes. first contains
// the bytes that were already read.
func readMessage(r io.Reader, minBody int, first ...byte) ([]byte, error) {
	b := make([]byte, headerSize, headerSize+minBody+macSize)
	have := copy(b, first)
	if _, err := io.ReadFull(r, b[have:]); err != nil {
		return nil, err
	}
	n := int(binary.BigEndian.Uint16(b[3:]))
	if n < minBody || n > maxBody {
		return nil, ErrAuth
	}
	b = append(b, make([]byte, n+macSize)...)
	_, err := io.ReadFull(r, b[headerSize:])
	return b, err
}
