package watch

import (
	"sync"
	"time"
)

const (
	// maxPending is how many heartbeats may lack their echo. With one every 750 ms that
	// is 12 s, long after the caller has redialled. It keeps a stopped peer from filling
	// its buffer.
	maxPending = 16
	// udpReliableAfter is how many datagrams in a row must have been echoed before heartbeats
	// are sent as datagrams alone. Where one packet in five is lost, one try in forty
	// reaches it, and not for long. Where none is lost, it takes seconds.
	udpReliableAfter = 8
	// repeatAfter is when a heartbeat that was sent as a datagram alone is repeated on
	// the stream: as early as TCP would have retransmitted it.
	repeatAfter = 150 * time.Millisecond
	// udpBlockedAfter is how many heartbeats in a row must be echoed on the stream alone before
	// UDP counts as blocked. Where one packet in ten is lost, that is wrong for one beat in 150.
	udpBlockedAfter = 3
)

// beatTracker records the heartbeats that one side sent on a stream, numbered from 1, and their
// echoes. An echo answers all earlier heartbeats too.
type beatTracker struct {
	mu         sync.Mutex
	sent       uint32
	lastEchoed uint32            // the newest that was echoed
	sentAt     [maxPending]int64 // when heartbeat n was sent, at n%maxPending, in ns since Watcher.start
	minRTT     int64             // the shortest time that an echo has taken, 0 before the first

	lastUDPEcho   uint32 // the newest whose datagram was echoed
	udpEchoStreak int    // how many datagrams in a row were echoed

	// The stream keeps the order, so echoes on it have no number.
	streamSent, streamEchoed uint32             // how many heartbeats were written to the stream, and echoed there
	streamBeats              [maxPending]uint32 // the number of the nth of them, at n%maxPending
}

// next adds a heartbeat sent at now and returns its number, 0 if too many lack their
// echo. It is to be sent as a datagram, and if stream is true on the stream as well.
func (b *beatTracker) next(now int64) (n uint32, stream bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.sent-b.lastEchoed >= maxPending {
		return 0, false
	}
	if b.lastUDPEcho == b.sent {
		b.udpEchoStreak++
	} else {
		b.udpEchoStreak = 0
	}
	b.sent++
	b.sentAt[b.sent%maxPending] = now
	return b.sent, b.udpEchoStreak <= udpReliableAfter && b.addToStream()
}

// tryRepeat reports whether to write the newest heartbeat to the stream, because its
// datagram or the echo seems to be lost.
func (b *beatTracker) tryRepeat(now int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.lastEchoed != b.sent && now-b.sentAt[b.sent%maxPending] >= int64(repeatAfter) &&
		(b.streamSent == 0 || b.streamBeats[b.streamSent%maxPending] != b.sent) && b.addToStream()
}

// addToStream records that the newest heartbeat is written to the stream. It reports
// false if too many there lack their echo. The caller holds b.mu.
func (b *beatTracker) addToStream() bool {
	if b.streamSent-b.streamEchoed >= maxPending {
		return false
	}
	b.streamSent++
	b.streamBeats[b.streamSent%maxPending] = b.sent
	return true
}

// recordStreamEcho records an echo from the stream.
func (b *beatTracker) recordStreamEcho(now int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.streamEchoed < b.streamSent {
		b.streamEchoed++
		b.markEchoed(b.streamBeats[b.streamEchoed%maxPending], now)
	}
}

// recordUDPEcho records the echo of heartbeat n from a datagram.
func (b *beatTracker) recordUDPEcho(n uint32, now int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if n <= b.sent {
		b.lastUDPEcho = max(b.lastUDPEcho, n)
		b.markEchoed(n, now)
	}
}

// markEchoed records that heartbeat n has been echoed. The caller holds b.mu.
func (b *beatTracker) markEchoed(n uint32, now int64) {
	if n <= b.lastEchoed {
		return
	}
	b.lastEchoed = n
	if took := now - b.sentAt[n%maxPending]; b.minRTT == 0 || took < b.minRTT {
		b.minRTT = max(took, 1)
	}
}

// udpStatus reports whether the datagrams of the last heartbeats were echoed, and whether only their
// copies on the stream were. At first it reports neither.
func (b *beatTracker) udpStatus() (works, blocked bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	blocked = b.lastEchoed-b.lastUDPEcho >= udpBlockedAfter || b.lastUDPEcho == 0 && b.lastEchoed > 1
	return b.lastUDPEcho > 0 && !blocked, blocked
}

// pending returns for how long the oldest echo is overdue, 0 if all have come. The round trip is
// taken off, so that a long way does not look like lost packets.
func (b *beatTracker) pending(now int64) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.lastEchoed == b.sent {
		return 0
	}
	// Never 0 here, even for a heartbeat sent at now.
	return time.Duration(max(now-b.sentAt[(b.lastEchoed+1)%maxPending]-b.minRTT, 1))
}
