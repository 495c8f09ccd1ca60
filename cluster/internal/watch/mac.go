package watch

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"hash"
)

const (
	macSize   = 16
	nonceSize = 16

	// A frame is a message on a stream (a heartbeat connection) after its handshake: a type byte
	// and a MAC. That MAC is shorter than the MAC of a handshake message, because a wrong MAC ends
	// the stream and so a forger has only one try.
	frameMACSize = 8
	frameSize    = 1 + frameMACSize

	// Each direction of a stream has its own key, derived with one of these strings.
	fromDialler  = "dialler"
	fromAcceptor = "acceptor"
)

// nonce makes each handshake unique.
type nonce [nonceSize]byte

func newNonce() (n nonce) {
	_, _ = rand.Read(n[:]) // never fails
	return n
}

// secret is the key for handshakes. It is derived from a gossip key and the cluster's label (its
// name), so that its MACs are valid for no other protocol or cluster.
type secret [sha256.Size]byte

func newSecret(key []byte, label string) secret {
	return secret(prf(key, "peer watch", []byte(label)))
}

// mac returns the MAC of the concatenated parts. purpose names the type of the message, so that the
// MAC of one type is never valid for another.
func (k *secret) mac(purpose string, parts ...[]byte) []byte {
	return prf(k[:], purpose, parts...)[:macSize]
}

// verify reports whether mac is the MAC of parts under k.
func (k *secret) verify(mac []byte, purpose string, parts ...[]byte) bool {
	return hmac.Equal(mac, k.mac(purpose, parts...))
}

// prf returns HMAC-SHA256 under key of purpose, a zero byte and the parts.
func prf(key []byte, purpose string, parts ...[]byte) []byte {
	h := hmac.New(sha256.New, key)
	h.Write([]byte(purpose))
	h.Write([]byte{0})
	for _, p := range parts {
		h.Write(p)
	}
	return h.Sum(nil)
}

// signer computes the MACs for one direction of a stream, to sign or to verify its frames or
// datagrams. It contains its own buffers, so that a frame allocates nothing. It is not safe for
// concurrent use.
type signer struct {
	mac    hash.Hash
	number uint64      // sequence number of the next frame
	msg    [8 + 1]byte // the MAC's input: sequence number and frame type
	sum    [sha256.Size]byte
}

// newSigner returns a signer whose key is derived from the direction and both handshake nonces.
func (k *secret) newSigner(direction string, hello, reply nonce) signer {
	return signer{mac: hmac.New(sha256.New, prf(k[:], direction, hello[:], reply[:]))}
}

// appendFrame appends the next frame, a type byte and its MAC, to b.
func (s *signer) appendFrame(b []byte, typ byte) []byte {
	return append(append(b, typ), s.nextMAC(typ)...)
}

// verify returns the type of the frame b, which has frameSize bytes, and whether its MAC is valid
// for the next sequence number.
func (s *signer) verify(b []byte) (typ byte, ok bool) {
	return b[0], hmac.Equal(b[1:frameSize], s.nextMAC(b[0]))
}

// nextMAC returns the MAC of the next frame. The next call reuses the slice.
func (s *signer) nextMAC(typ byte) []byte {
	s.number++
	return s.sign(s.number-1, typ)
}

// sign returns the MAC for a sequence number and frame type. The next call reuses the slice.
func (s *signer) sign(number uint64, typ byte) []byte {
	binary.BigEndian.PutUint64(s.msg[:], number)
	s.msg[8] = typ
	s.mac.Reset()
	s.mac.Write(s.msg[:])
	return s.mac.Sum(s.sum[:0])[:frameMACSize]
}
