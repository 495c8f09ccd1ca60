package port

import (
	"encoding/binary"
	"errors"
)

// The port encrypts (seals) messages in memberlist's own format. A message begins with a label, the
// cluster's name, which stays unencrypted. In a datagram, everything after the label is encrypted.
// On a stream, the ciphertext is preceded by a type byte and its length, which are authenticated
// together with the label.
//
// memberlist's own encryption is not used, because it hinders key changes: its settings cannot be
// changed while it runs, it answers with the new key a sender that has only the old one, and it
// does not report which sender used which key.

// encryptedHeaderSize is the size of the type byte and the length before a stream's ciphertext.
const encryptedHeaderSize = 1 + 4

// errReplayed is returned for a message that was recorded and sent again.
var errReplayed = errors.New("replayed message")

// These errors report a key mismatch, with the same texts as memberlist.
var (
	errWrongKey     = errors.New("no installed keys could decrypt the message")
	errNotEncrypted = errors.New("encryption is configured but remote state is not encrypted")
	errNoKey        = errors.New("remote state is encrypted and encryption is not configured")
)

// sealStream returns the encrypted form of a stream's message.
func sealStream(key Encrypter, message []byte, label string) []byte {
	size := key.Overhead() + len(message)
	b := make([]byte, 0, encryptedHeaderSize+size)
	b = append(b, msgEncrypted)
	b = binary.BigEndian.AppendUint32(b, uint32(size))
	ad := append(b[:encryptedHeaderSize:encryptedHeaderSize], label...)
	return key.Seal(b, message, ad)
}

// cutLabel splits b into its label header and the message after it. If b has no label, header is
// nil.
func cutLabel(b []byte) (header, message []byte, label string) {
	if len(b) < 2 || b[0] != msgLabel || len(b) < 2+int(b[1]) {
		return nil, b, ""
	}
	n := 2 + int(b[1])
	return b[:n:n], b[n:], string(b[2:n])
}
