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
	// maxLead is how far the times of messages may be ahead of the clock. The next message
	// takes up to a share of what is left of it, so that hundreds at once leave room for more.
	maxLead     = 10 * time.Second
	leadDivisor = 64
	// senderIDLifetime is how long a sender keeps its name: 7 bytes of nanoseconds are 834 days.
	senderIDLifetime = 800 * 24 * time.Hour
	// maxTimestamps bounds the times that are remembered of one sender, and maxSenders the
	// senders. Both are far more than occur.
	maxTimestamps = 1024
	maxSenders    = 1 << 16
)

type senderID [5]byte

// nonceSource makes the nonces of one key.
type nonceSource struct {
	mu     sync.Mutex
	sender senderID
	began  time.Time
	last   time.Duration // of the last message, since began
}

func newNonceSource() *nonceSource {
	n := &nonceSource{}
	n.reset()
	return n
}

func (n *nonceSource) reset() {
	_, _ = rand.Read(n.sender[:]) // never fails
	n.began = time.Now()
	n.last = 0
}

func (n *nonceSource) next() [nonceSize]byte {
	n.mu.Lock()
	defer n.mu.Unlock()
	now := time.Now()
	return n.nextAt(now.Sub(n.began), now.Round(0).Sub(n.began.Round(0)))
}

// nextAt returns the nonce of a message that is sent after the time ran of the monotonic clock
// and the time wall of the other one. If they differ, this machine may have been restored from
// a snapshot, and has sent later messages already. Then it needs a new name.
func (n *nonceSource) nextAt(monotonic, wall time.Duration) (nonce [nonceSize]byte) {
	if (wall-monotonic).Abs() > replayWindow || monotonic > senderIDLifetime {
		n.reset()
		monotonic = 0
	}
	var random [4]byte
	_, _ = rand.Read(random[:]) // never fails
	n.last = max(n.last, monotonic)
	maxStep := max(monotonic+maxLead-n.last, 0) / leadDivisor
	n.last += 1 + time.Duration(binary.BigEndian.Uint32(random[:]))%(maxStep+1)
	binary.BigEndian.PutUint64(nonce[nonceSize-8:], uint64(n.last))
	copy(nonce[:], n.sender[:])
	return nonce
}

// replayFilter is what a receiver remembers of the messages that it has opened.
type replayFilter struct {
	mu      sync.Mutex
	windows map[senderID]*senderWindow
}

// senderWindow are those of one sender.
type senderWindow struct {
	seen  []time.Duration // sorted
	floor time.Duration   // what is not later is refused
}

// Fresh reports whether sealed, which Open has opened, was not received before and is not
// much older than its sender's newest message. It must be called once for each message.
func (r *Keyring) Fresh(sealed []byte) bool {
	nonce := sealed[1 : 1+nonceSize]
	from := senderID(nonce)
	at := time.Duration(binary.BigEndian.Uint64(nonce[nonceSize-8:]) & (1<<56 - 1))
	filter := &r.replays
	filter.mu.Lock()
	defer filter.mu.Unlock()
	w := filter.windows[from]
	if w == nil {
		if len(filter.windows) == maxSenders {
			for old := range filter.windows {
				delete(filter.windows, old)
				break
			}
		}
		w = &senderWindow{floor: at - replayWindow}
		filter.windows[from] = w
	}
	return w.add(at)
}

// add reports whether at is new.
func (w *senderWindow) add(at time.Duration) bool {
	i, found := slices.BinarySearch(w.seen, at)
	if found || at <= w.floor {
		return false
	}
	w.seen = slices.Insert(w.seen, i, at)
	w.floor = max(w.floor, at-replayWindow)
	if len(w.seen) == maxTimestamps {
		w.floor = max(w.floor, w.seen[maxTimestamps/2])
	}
	if len(w.seen) == min(cap(w.seen), maxTimestamps) { // before it grows
		old, _ := slices.BinarySearch(w.seen, w.floor+1)
		w.seen = slices.Delete(w.seen, 0, old)
	}
	return true
}
