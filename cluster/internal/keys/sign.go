package keys

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"net/netip"
)

const macSize = 16

// sign returns the MAC of frame, an encoded message of this package. The MAC depends on the key
// bytes raw and on label, the cluster's name.
func sign(raw []byte, label string, frame []byte) []byte {
	h := hmac.New(sha256.New, append([]byte("peer watch "), raw...))
	fmt.Fprintf(h, "keys\x00%d\x00%s\x00", len(label), label)
	h.Write(frame)
	return h.Sum(nil)[:macSize]
}

// SigningKeys returns the keys with which package watch authenticates its heartbeat connections.
// All of them verify, and the first one signs messages to the given address. An empty key means
// that messages are signed with the cluster's label alone, which separates clusters but does not
// authenticate.
func (r *Keyring) SigningKeys(to netip.AddrPort) [][]byte {
	set := r.set.Load()
	return set.signingKeys(r.switcher.peerEncrypts(set, to))
}

var errNotCurrentKey = fmt.Errorf("%w: keys: not signed with an installed key", errMalformed)

// signFrame appends the MAC to a frame.
func (r *Keyring) signFrame(key *Key, frame []byte) []byte {
	return append(frame, sign(key.raw, r.cfg.Label, frame)...)
}

// verifyFrame checks the MAC of the signed frame b against all installed keys. It returns the body
// between the frame's type byte and its MAC, and the key that signed it.
func (r *Keyring) verifyFrame(b []byte) (body []byte, signer keyEntry, err error) {
	if len(b) < 1+macSize {
		return nil, keyEntry{}, fmt.Errorf("%w: keys", errMalformed)
	}
	frame := b[:len(b)-macSize]
	mac := b[len(b)-macSize:]
	for _, k := range r.set.Load().keys {
		if hmac.Equal(mac, sign(k.raw, r.cfg.Label, frame)) {
			return frame[1:], k, nil
		}
	}
	return nil, keyEntry{}, errNotCurrentKey
}
