package keys

import (
	"crypto/rand"
	"encoding/binary"
	"slices"
	"sync"
	"time"
)

// A recorded message must have no effect when somebody sends it again. So a nonce is not
// random: it names the sender, and tells how long after the choice of that name it was sent.
// A receiver remembers the latest of these times for each sender. No clocks are compared.
//
//	sender  5 random bytes, drawn for each start and each key
//	time    7 bytes, nanoseconds, always rising by a random amount
//
// No nonce is used twice, because the time rises. Two copies of a running machine go on with
// one name, and their timers fire at the same times. Because of the random amounts they choose
// the same nonce only once in four months if each sends ten messages a second. The kernels of
// copies draw different random numbers at once since Linux 5.18, and before it after minutes.
//
// Earlier builds draw the whole nonce: each of their messages looks like that of a new sender.

const (
	// replayWindow is how much later than the sender's newest message one may arrive. It
	// exceeds the time for which the port waits for the end of a stream.
	replayWindow = 30 * time.Second
	// aheadMost is how far the times of messages may be ahead of the clock. The next message
	// takes up to a share of what is left of it, so that hundreds at once leave room for more.
	aheadMost  = 10 * time.Second
	aheadShare = 64
	// senderLife is how long a sender keeps its name: 7 bytes of nanoseconds are 834 days.
	senderLife = 800 * 24 * time.Hour
	// maxTimes bounds the times that are remembered of one sender, and maxSenders the
	// senders. Both are far more than occur.
	maxTimes   = 1024
	maxSenders = 1 << 16
)

type sender [5]byte

// nonces makes the nonces of one key.
type nonces struct {
	mu     sync.Mutex
	sender sender
	began  time.Time
	last   time.Duration // of the last message, since began
}

func newNonces() *nonces {
	n := &nonces{}
	n.draw()
	return n
}

func (n *nonces) draw() {
	_, _ = rand.Read(n.sender[:]) // never fails
	n.began = time.Now()
	n.last = 0
}

func (n *nonces) next() [nonceSize]byte {
	n.mu.Lock()
	defer n.mu.Unlock()
	now := time.Now()
	return n.after(now.Sub(n.began), now.Round(0).Sub(n.began.Round(0)))
}

// after returns the nonce of a message that is sent after the time ran of the monotonic clock
// and the time wall of the other one. If they differ, this machine may have been restored from
// a snapshot, and has sent later messages already. Then it needs a new name.
func (n *nonces) after(ran, wall time.Duration) (nonce [nonceSize]byte) {
	if (wall-ran).Abs() > replayWindow || ran > senderLife {
		n.draw()
		ran = 0
	}
	var random [4]byte
	_, _ = rand.Read(random[:]) // never fails
	n.last = max(n.last, ran)
	most := max(ran+aheadMost-n.last, 0) / aheadShare
	n.last += 1 + time.Duration(binary.BigEndian.Uint32(random[:]))%(most+1)
	binary.BigEndian.PutUint64(nonce[nonceSize-8:], uint64(n.last))
	copy(nonce[:], n.sender[:])
	return nonce
}

// history is what a receiver remembers of the messages that it has opened.
type history struct {
	mu   sync.Mutex
	seen map[sender]*times
}

// times are those of one sender.
type times struct {
	seen  []time.Duration // sorted
	floor time.Duration   // what is not later is refused
}

// Fresh reports whether sealed, which Open has opened, was not received before and is not
// much older than its sender's newest message. It must be called once for each message.
func (r *Keyring) Fresh(sealed []byte) bool {
	nonce := sealed[1 : 1+nonceSize]
	from := sender(nonce)
	at := time.Duration(binary.BigEndian.Uint64(nonce[nonceSize-8:]) & (1<<56 - 1))
	h := &r.history
	h.mu.Lock()
	defer h.mu.Unlock()
	t := h.seen[from]
	if t == nil {
		if len(h.seen) == maxSenders {
			for old := range h.seen {
				delete(h.seen, old)
				break
			}
		}
		t = &times{floor: at - replayWindow}
		h.seen[from] = t
	}
	return t.add(at)
}

// add reports whether at is new.
func (t *times) add(at time.Duration) bool {
	i, found := slices.BinarySearch(t.seen, at)
	if found || at <= t.floor {
		return false
	}
	t.seen = slices.Insert(t.seen, i, at)
	t.floor = max(t.floor, at-replayWindow)
	if len(t.seen) == maxTimes {
		t.floor = max(t.floor, t.seen[maxTimes/2])
	}
	if len(t.seen) == min(cap(t.seen), maxTimes) { // before it grows
		old, _ := slices.BinarySearch(t.seen, t.floor+1)
		t.seen = slices.Delete(t.seen, 0, old)
	}
	return true
}
