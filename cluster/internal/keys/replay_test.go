package keys

import (
	"bytes"
	"crypto/subtle"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/internal/testkit/seeds"
)

func TestReplayedNoncesAreRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ring := func() *Keyring {
			r, err := New(Config{Keys: [][]byte{bytes.Repeat([]byte{1}, 32)}})
			if err != nil {
				t.Fatal(err)
			}
			return r
		}
		a := ring()
		b := ring()
		receiver := ring()
		seal := func(r *Keyring) []byte { return r.SendKey(netip.AddrPort{}).Seal(nil, []byte("m"), nil) }
		take := func(name string, sealed []byte, want bool) {
			t.Helper()
			if got := receiver.RecordIfNew(sealed); got != want {
				t.Errorf("%s: RecordIfNew() = %v, want %v", name, got, want)
			}
		}
		first := seal(a)
		second := seal(a)
		third := seal(a)
		late := seal(a)
		take("first message", first, true)
		take("replay of the first message", first, false)
		take("third message, arriving early", third, true)
		take("second message, arriving late", second, true)
		take("replay of the second message", second, false)
		time.Sleep(replayWindow - time.Second)
		take("new message", seal(a), true)
		take("message delayed within replayWindow", late, true)
		slow := seal(a)
		time.Sleep(replayWindow + time.Second)
		take("another sender", seal(b), true)
		take("new message after a pause", seal(a), true)
		take("message delayed beyond replayWindow", slow, false)
		take("late replay of the first message", first, false)

		recorded := seal(a)
		take("message before a burst", recorded, true)
		for range 10 * maxTimestamps {
			take("message in a burst", seal(a), true)
		}
		take("replay after a burst", recorded, false)
		take("other sender after the burst", seal(b), true)
		for _, s := range receiver.replays.windows {
			if len(s.seen) > maxTimestamps {
				t.Errorf("%d timestamps are stored for one sender, want at most %d", len(s.seen), maxTimestamps)
			}
		}
		for range maxSenders + 10 {
			receiver.RecordIfNew(newNonceSource().sealed())
		}
		if n := len(receiver.replays.windows); n != maxSenders {
			t.Errorf("%d senders are remembered, want %d", n, maxSenders)
		}
	})
}

// A machine restored from a snapshot would reuse nonces. When its wall clock is corrected, the jump
// makes it choose a new sender ID.
func TestClockJumpChangesSenderID(t *testing.T) {
	n := newNonceSource()
	before := n.nextAt(time.Hour, time.Hour+replayWindow)
	if senderID(before[:]) != n.sender {
		t.Error("the sender ID changed after a small clock step, want it unchanged")
	}
	restored := n.nextAt(time.Minute, time.Hour)
	if senderID(restored[:]) == senderID(before[:]) {
		t.Error("the sender ID is unchanged after a clock jump, want a new one")
	}
}

// Two clones of a running machine share a sender ID and a clock, but almost never produce the same
// nonce.
func TestClonedMachinesUseDifferentNonces(t *testing.T) {
	for _, tt := range []struct {
		name  string
		every time.Duration
	}{{"idle", 200 * time.Millisecond}, {"busy", 10 * time.Microsecond}} {
		a := newNonceSource()
		b := &nonceSource{sender: a.sender, began: a.began}
		seen := map[[nonceSize]byte]bool{}
		const messages = 500
		for i := range time.Duration(messages) {
			seen[a.nextAt(i*tt.every, i*tt.every)] = true
			seen[b.nextAt(i*tt.every, i*tt.every)] = true
		}
		if repeated := 2*messages - len(seen); repeated > 1 { // allow one chance collision
			t.Errorf("%s: %d of %d nonces repeated, want at most 1", tt.name, repeated, messages)
		}
	}
}

// One process never repeats a nonce, however many messages it sends at once and however long
// it runs.
func TestNoncesStrictlyIncrease(t *testing.T) {
	n := newNonceSource()
	last := n.nextAt(0, 0)
	for range 20_000 {
		next := n.nextAt(0, 0)
		if bytes.Compare(last[:], next[:]) >= 0 {
			t.Fatalf("nonce %x followed %x, want increasing nonces", next, last)
		}
		last = next
	}
	if n.last > maxLead+time.Millisecond {
		t.Errorf("the nonce time is %v ahead of the clock, want at most maxLead", n.last)
	}
	name := n.sender
	last = n.nextAt(senderIDLifetime, senderIDLifetime)
	if senderID(last[:]) != name {
		t.Error("the sender ID changed within senderIDLifetime")
	}
	last = n.nextAt(senderIDLifetime+1, senderIDLifetime+1)
	if senderID(last[:]) == name {
		t.Error("the sender ID is unchanged after senderIDLifetime, want a new one")
	}
}

// sealed returns the prefix of a sealed message that RecordIfNew reads.
func (n *nonceSource) sealed() []byte {
	nonce := n.next()
	return append([]byte{formatVersion}, nonce[:]...)
}

func BenchmarkFresh(b *testing.B) {
	r, err := New(Config{})
	if err != nil {
		b.Fatal(err)
	}
	n := newNonceSource()
	b.ReportAllocs()
	for b.Loop() {
		if !r.RecordIfNew(n.sealed()) {
			b.Fatal("RecordIfNew(new message) = false, want true")
		}
	}
}

// FuzzOpen uses its input in three ways: as a sealed message, as an XOR mask over a valid message,
// and as a series of nonces. Only the unmodified valid message may decrypt, and no nonce may be
// accepted twice.
func FuzzOpen(f *testing.F) {
	cfg := Config{Keys: [][]byte{bytes.Repeat([]byte{1}, 32), bytes.Repeat([]byte{2}, 16)}}
	r, err := New(cfg)
	if err != nil {
		f.Fatal(err)
	}
	const label = "peer"
	recorded := r.set.Load().keys[1].Seal(nil, []byte("message"), []byte(label))
	f.Add([]byte{}, label)
	f.Add([]byte{}, "other")
	f.Add([]byte{formatVersion}, label)
	f.Add(append([]byte{formatVersion}, make([]byte, 3*nonceSize)...), label)
	seeds.Add(f)
	f.Fuzz(func(t *testing.T, b []byte, ad string) {
		open := func(sealed []byte) (string, error) {
			message, _, err := r.Open(netip.AddrPort{}, []byte("head "), sealed, []byte(ad))
			return string(message), err
		}
		if got, err := open(b); err == nil {
			t.Fatalf("Open(%x) = %q, want an error", b, got)
		}
		changed := append(bytes.Clone(recorded), b[min(len(b), len(recorded)):]...)
		subtle.XORBytes(changed, recorded, b)
		got, err := open(changed)
		want := bytes.Equal(changed, recorded) && ad == label
		wrongText := want && got != "head message"
		if want != (err == nil) || wrongText {
			t.Fatalf("Open(message XOR %x, label %q) = %q, %v, want success = %v", b, ad, got, err, want)
		}

		clear(r.replays.windows)
		senders := map[senderID]bool{}
		seen := map[[nonceSize]byte]bool{}
		for range 2 {
			for rest := b; len(rest) >= nonceSize; rest = rest[nonceSize:] {
				nonce := [nonceSize]byte(rest)
				fresh := r.RecordIfNew(append([]byte{formatVersion}, nonce[:]...))
				acceptedReplay := fresh && seen[nonce]
				rejectedNewSender := !fresh && !senders[senderID(rest)]
				if acceptedReplay || rejectedNewSender {
					t.Fatalf("input %x: RecordIfNew(%x) = %v, want %v", b, nonce, fresh, !fresh)
				}
				senders[senderID(rest)] = true
				seen[nonce] = true
			}
		}
	})
}
