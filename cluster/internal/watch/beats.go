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
	// sureAfter is how many datagrams in a row must have been echoed before heartbeats
	// are sent as datagrams alone. Where one packet in five is lost, one try in forty
	// reaches it, and not for long. Where none is lost, it takes seconds.
	sureAfter = 8
	// repeatAfter is when a heartbeat that was sent as a datagram alone is repeated on
	// the stream: as early as TCP would have retransmitted it.
	repeatAfter = 150 * time.Millisecond
	// blockedAfter is how many heartbeats in a row must be echoed on the stream alone before
	// UDP counts as blocked. Where one packet in ten is lost, that is wrong for one beat in 150.
	blockedAfter = 3
)

// beats records the heartbeats that one side sent on a stream, numbered from 1, and their
// echoes. An echo answers all earlier heartbeats too.
type beats struct {
	mu       sync.Mutex
	sent     uint32
	answered uint32            // the newest that was echoed
	at       [maxPending]int64 // when heartbeat n was sent, at n%maxPending, in ns since Watcher.start
	rtt      int64             // the shortest time that an echo has taken, 0 before the first

	datagram uint32 // the newest whose datagram was echoed
	inARow   int    // how many datagrams in a row were echoed

	// The stream keeps the order, so echoes on it have no number.
	written, echoed uint32             // how many heartbeats were written to the stream, and echoed there
	onStream        [maxPending]uint32 // the number of the nth of them, at n%maxPending
}

// next adds a heartbeat sent at now and returns its number, 0 if too many lack their
// echo. It is to be sent as a datagram, and if stream is true on the stream as well.
func (b *beats) next(now int64) (n uint32, stream bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.sent-b.answered >= maxPending {
		return 0, false
	}
	if b.datagram == b.sent {
		b.inARow++
	} else {
		b.inARow = 0
	}
	b.sent++
	b.at[b.sent%maxPending] = now
	return b.sent, b.inARow <= sureAfter && b.addToStream()
}

// repeat reports whether to write the newest heartbeat to the stream, because its
// datagram or the echo seems to be lost.
func (b *beats) repeat(now int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.answered != b.sent && now-b.at[b.sent%maxPending] >= int64(repeatAfter) &&
		(b.written == 0 || b.onStream[b.written%maxPending] != b.sent) && b.addToStream()
}

// addToStream records that the newest heartbeat is written to the stream. It reports
// false if too many there lack their echo. The caller holds b.mu.
func (b *beats) addToStream() bool {
	if b.written-b.echoed >= maxPending {
		return false
	}
	b.written++
	b.onStream[b.written%maxPending] = b.sent
	return true
}

// echo records an echo from the stream.
func (b *beats) echo(now int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.echoed < b.written {
		b.echoed++
		b.answer(b.onStream[b.echoed%maxPending], now)
	}
}

// echoOf records the echo of heartbeat n from a datagram.
func (b *beats) echoOf(n uint32, now int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if n <= b.sent {
		b.datagram = max(b.datagram, n)
		b.answer(n, now)
	}
}

// answer records that heartbeat n has been echoed. The caller holds b.mu.
func (b *beats) answer(n uint32, now int64) {
	if n <= b.answered {
		return
	}
	b.answered = n
	if took := now - b.at[n%maxPending]; b.rtt == 0 || took < b.rtt {
		b.rtt = max(took, 1)
	}
}

// udp reports whether the datagrams of the last heartbeats were echoed, and whether only their
// copies on the stream were. At first it reports neither.
func (b *beats) udp() (works, blocked bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	blocked = b.answered-b.datagram >= blockedAfter || b.datagram == 0 && b.answered > 1
	return b.datagram > 0 && !blocked, blocked
}

// pending returns for how long the oldest echo is overdue, 0 if all have come. The round trip is
// taken off, so that a long way does not look like lost packets.
func (b *beats) pending(now int64) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.answered == b.sent {
		return 0
	}
	// Never 0 here, even for a heartbeat sent at now.
	return time.Duration(max(now-b.at[(b.answered+1)%maxPending]-b.rtt, 1))
}
