package port

import (
	"encoding/binary"
	"errors"
)

// The port encrypts, in memberlist's own format. Only the part of a datagram after its
// label is encrypted. The message of a stream is preceded by a type byte and its length.
// Both are authenticated together with the label. memberlist could encrypt too, but its
// settings cannot be changed while it runs, it answers a message in an old key with the
// new one, and it does not tell who sent a message.

// errReplayed is returned for a message that was recorded and sent again.
var errReplayed = errors.New("sent before")

// Why a message is refused for its key, in the words of memberlist.
var (
	errWrongKey     = errors.New("no installed keys could decrypt the message")
	errNotEncrypted = errors.New("encryption is configured but remote state is not encrypted")
	errNoKey        = errors.New("remote state is encrypted and encryption is not configured")
)

// sealStream returns the encrypted form of a stream's message.
func sealStream(key Encrypter, message []byte, label string) []byte {
	size := key.Overhead() + len(message)
	b := make([]byte, 0, 5+size)
	b = append(b, msgEncrypted)
	b = binary.BigEndian.AppendUint32(b, uint32(size))
	return key.Seal(b, message, append(b[:5:5], label...))
}

// cutLabel splits b into its label header and the message after it. Without a label
// header is nil.
func cutLabel(b []byte) (header, message []byte, label string) {
	if len(b) < 2 || b[0] != msgLabel || len(b) < 2+int(b[1]) {
		return nil, b, ""
	}
	n := 2 + int(b[1])
	return b[:n:n], b[n:], string(b[2:n])
}
