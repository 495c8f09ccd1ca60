package keys

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
)

// The encrypted form of a message is memberlist's: a version byte, a nonce of 12 bytes, and the
// output of AES-GCM. The nonce holds a sender ID and a timestamp, by which receivers detect
// replays.

const (
	formatVersion = 1
	nonceSize     = 12

	// Overhead is how many bytes encryption adds to a message.
	Overhead = 1 + nonceSize + 16
)

// errNoKeyDecrypts is returned if no key decrypts a message.
var errNoKeyDecrypts = errors.New("no installed key decrypts the message")

// Key is one gossip key. Its methods are safe for concurrent use.
type Key struct {
	raw         []byte
	fingerprint string
	aead        cipher.AEAD
	nonces      *nonceSource
}

func newKey(raw []byte) (*Key, error) {
	block, err := aes.NewCipher(raw)
	if err != nil {
		return nil, fmt.Errorf("gossip key of %d bytes, want 32 (or 16, 24); make one with: peer keygen", len(raw))
	}
	aead, err := cipher.NewGCM(block)
	if err != nil {
		return nil, err
	}
	return &Key{raw: append([]byte(nil), raw...), fingerprint: Fingerprint(raw), aead: aead, nonces: newNonceSource()}, nil
}

// Seal appends the encrypted message to dst, authenticated together with ad.
func (k *Key) Seal(dst, message, ad []byte) []byte {
	dst = append(dst, formatVersion)
	nonce := k.nonces.next()
	dst = append(dst, nonce[:]...)
	return k.aead.Seal(dst, nonce[:], message, ad)
}

// open decrypts sealed and appends the message to dst.
func (k *Key) open(dst, sealed, ad []byte) ([]byte, error) {
	if len(sealed) < Overhead || sealed[0] != formatVersion {
		return nil, errNoKeyDecrypts
	}
	return k.aead.Open(dst, sealed[1:1+nonceSize], sealed[1+nonceSize:], ad)
}

// Overhead returns the number of bytes that Seal adds to a message.
func (k *Key) Overhead() int { return Overhead }

// Fingerprint returns 16 hexadecimal digits that identify k without revealing it.
func (k *Key) Fingerprint() string { return k.fingerprint }

// Fingerprint returns 16 hexadecimal digits that identify key without revealing it.
func Fingerprint(key []byte) string {
	h := sha256.New()
	h.Write([]byte("peer gossip key\x00")) // domain separation
	h.Write(key)
	return hex.EncodeToString(h.Sum(nil)[:8])
}
