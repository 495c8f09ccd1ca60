package keys

import (
	"bytes"
	"slices"
	"time"
)

// keySet is the set of installed gossip keys. It is immutable, so that the packet path reads it
// without a lock.
type keySet struct {
	keys  []keyEntry // the first, the primary key, encrypts; all decrypt
	epoch uint64     // logical timestamp of the last key command; older commands are refused
	stage stage      // progress of the switch to encryption
}

// keyEntry is one key of a set.
type keyEntry struct {
	*Key
	// until is when an old key, one that a new primary key has replaced, is removed. During this
	// grace period, members that use it are accepted and are sent the new key. It is zero for keys
	// that are not old.
	until time.Time
}

// IsOld reports whether the key is being replaced.
func (k keyEntry) IsOld() bool { return !k.until.IsZero() }

// stage is a step in the switch from plain text to encryption. A member enters the next stage
// when all members have reached its current one.
type stage byte

const (
	// stageStable means that no switch is in progress: with keys everything is encrypted, without
	// keys nothing is.
	stageStable stage = iota
	// stageAcceptEncrypted accepts encrypted messages and plain text. It sends plain text, except
	// to members that already encrypt.
	stageAcceptEncrypted
	// stageSendEncrypted accepts both forms and sends encrypted messages.
	stageSendEncrypted
)

// sendKey returns the key to encrypt with, or nil for plain text. During a switch to
// encryption, a receiver that already encrypts gets encrypted messages.
func (s *keySet) sendKey(receiverEncrypts bool) *Key {
	stillPlain := s.stage == stageAcceptEncrypted && !receiverEncrypts
	if len(s.keys) == 0 || stillPlain {
		return nil
	}
	return s.keys[0].Key
}

// acceptsPlain reports whether plain text is accepted.
func (s *keySet) acceptsPlain() bool { return len(s.keys) == 0 || s.stage != stageStable }

// open decrypts sealed, which was authenticated together with the additional data ad. It returns a
// new slice with a copy of prefix followed by the decrypted message, and the key that decrypted it.
func (s *keySet) open(prefix, sealed, ad []byte) (message []byte, key *keyEntry, err error) {
	// Do not decrypt in place: a wrong key would overwrite the ciphertext before the next is
	// tried.
	buf := append(make([]byte, 0, len(prefix)+len(sealed)), prefix...)
	for i := range s.keys {
		if message, err := s.keys[i].open(buf, sealed, ad); err == nil {
			return message, &s.keys[i], nil
		}
	}
	return nil, nil, errNoKeyDecrypts
}

// find returns the index of the key with this fingerprint, -1 if there is none.
func (s *keySet) find(fingerprint string) int {
	return slices.IndexFunc(s.keys, func(k keyEntry) bool { return k.fingerprint == fingerprint })
}

// fingerprints returns the fingerprints of all keys, in order.
func (s *keySet) fingerprints() []string {
	out := make([]string, len(s.keys))
	for i, k := range s.keys {
		out[i] = k.fingerprint
	}
	return out
}

// signingKeys returns the keys to sign and verify with; the first one signs. An empty key means
// that messages are signed without a secret.
func (s *keySet) signingKeys(receiverEncrypts bool) [][]byte {
	var raw [][]byte
	for _, k := range s.keys {
		raw = append(raw, k.raw)
	}
	switch {
	case len(raw) == 0:
		return [][]byte{nil}
	case s.stage == stageAcceptEncrypted && !receiverEncrypts:
		return append([][]byte{nil}, raw...)
	case s.stage != stageStable:
		return append(raw, nil)
	}
	return raw
}

// withKey returns a copy of s that contains k. If k is present as an old key, its expiry is cleared.
func (s *keySet) withKey(k *Key) *keySet {
	n := s.clone()
	if i := n.find(k.fingerprint); i >= 0 {
		n.keys[i].until = time.Time{}
		return n
	}
	n.keys = append(n.keys, keyEntry{Key: k})
	return n
}

// withPrimary returns a copy of s with k as the primary key. The previous primary key becomes old,
// and expires at until. If retireAll is true, so does every other key.
func (s *keySet) withPrimary(k *Key, until time.Time, retireAll bool) *keySet {
	n := s.withKey(k)
	first := n.find(k.fingerprint)
	for i := range n.keys {
		replaced := retireAll || i == 0
		if replaced && i != first && !n.keys[i].IsOld() {
			n.keys[i].until = until
		}
	}
	key := n.keys[first]
	n.keys = slices.Insert(slices.Delete(n.keys, first, first+1), 0, key)
	return n
}

// withFreeSlot makes room for one more key: if s is full, it returns s without the old key that
// expires first.
func (s *keySet) withFreeSlot() *keySet {
	oldest := -1
	for i, k := range s.keys {
		if !k.IsOld() {
			continue
		}
		if oldest < 0 || !k.until.After(s.keys[oldest].until) {
			oldest = i
		}
	}
	if len(s.keys) < maxKeys || oldest < 0 {
		return s
	}
	return s.withoutKey(s.keys[oldest].fingerprint)
}

// withoutKey returns s without the key of this fingerprint. It never removes the first one.
func (s *keySet) withoutKey(fingerprint string) *keySet {
	n := s.clone()
	if i := n.find(fingerprint); i > 0 {
		n.keys = slices.Delete(n.keys, i, i+1)
	}
	return n
}

// withoutExpired returns s without the old keys whose grace period has ended at now.
func (s *keySet) withoutExpired(now time.Time) *keySet {
	expired := func(k keyEntry) bool { return k.IsOld() && now.After(k.until) }
	if len(s.keys) == 0 || !slices.ContainsFunc(s.keys[1:], expired) {
		return s
	}
	n := s.clone()
	n.keys = append(n.keys[:1:1], slices.DeleteFunc(n.keys[1:], expired)...)
	return n
}

func (s *keySet) clone() *keySet {
	n := *s
	n.keys = slices.Clone(s.keys)
	return &n
}

// equal reports whether s and o are the same in all fields.
func (s *keySet) equal(o *keySet) bool {
	return s.stage == o.stage && s.epoch == o.epoch && slices.EqualFunc(s.keys, o.keys, func(a, b keyEntry) bool {
		return bytes.Equal(a.raw, b.raw) && a.until.Equal(b.until)
	})
}
