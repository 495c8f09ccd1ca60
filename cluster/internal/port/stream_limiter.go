package port

import (
	"cmp"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// Any host that reaches the gossip port can open TCP streams, with or without a key. The
// streamLimiter counts accepted streams until they are closed or handed over to
// Config.OnWatchStream. When there are too many, it evicts (closes) the oldest stream of the source
// address that has the most streams. A legitimate exchange takes a few round trips and ends before
// it becomes the oldest. So an attacker's streams, which announce a large message and then stall,
// only displace one another.

const (
	maxStreams       = 256                   // limit on open accepted streams
	maxReservedBytes = 8 << 20               // limit on the memory of all streams' messages
	readTimeout      = 10 * time.Second      // the longest wait for a whole message
	evictionWait     = 50 * time.Millisecond // the longest wait for evicted streams to free memory
	drainTimeout     = time.Second           // the longest wait for a refused sender to read the error
	drainBytes       = 1 << 20               // the most bytes read and discarded from a refused sender
)

var errEvicted = errors.New("closed to make room for others")

// streamLimiter bounds the number and the memory of one port's streams. Its methods are safe for
// concurrent use.
type streamLimiter struct {
	label  string // the cluster's name, which messages must carry
	keys   Sealer
	limits limits // size limits of one message

	mu          sync.Mutex
	streams     []*limitedConn // the oldest first
	reserved    int            // bytes reserved by all streams
	pendingFree int            // bytes of evicted streams that are not free yet
}

func newStreamLimiter(cfg Config) *streamLimiter {
	return &streamLimiter{
		label: cfg.Label, keys: cfg.Keys,
		limits: limits{maxNodes: uint64(cfg.MaxNodes), maxUserMessage: uint64(cfg.MaxFrame)},
	}
}

// admit adds an accepted stream, and closes another one if there are too many.
func (sl *streamLimiter) admit(conn net.Conn) *limitedConn {
	c := &limitedConn{Conn: conn, limiter: sl, source: netip.IPv6Unspecified()}
	if a, ok := conn.RemoteAddr().(*net.TCPAddr); ok {
		c.source = sourceOf(a.AddrPort().Addr())
	}
	sl.mu.Lock()
	defer sl.mu.Unlock()
	if sl.countInbound() >= maxStreams {
		sl.evict(sl.oldestOfBusiestSource())
	}
	sl.streams = append(sl.streams, c)
	return c
}

// addDialled adds an outbound stream. trace records the answer if the stream is an attempt to join,
// and is nil otherwise.
func (sl *streamLimiter) addDialled(conn net.Conn, trace *joinTrace) *limitedConn {
	c := &limitedConn{Conn: conn, limiter: sl, trace: trace}
	sl.mu.Lock()
	defer sl.mu.Unlock()
	sl.streams = append(sl.streams, c)
	return c
}

// countInbound counts the accepted streams. The caller holds sl.mu.
func (sl *streamLimiter) countInbound() int {
	n := 0
	for _, c := range sl.streams {
		if c.source.IsValid() {
			n++
		}
	}
	return n
}

// oldestOfBusiestSource returns the oldest stream of the source that has the most streams. The
// caller holds sl.mu.
func (sl *streamLimiter) oldestOfBusiestSource() *limitedConn {
	count := make(map[netip.Addr]int, len(sl.streams))
	most := 0
	for _, c := range sl.streams {
		if c.source.IsValid() {
			count[c.source]++
			most = max(most, count[c.source])
		}
	}
	for _, c := range sl.streams {
		if c.source.IsValid() && count[c.source] == most {
			return c
		}
	}
	return nil
}

// evict closes c. The caller holds sl.mu; closing a socket does not block.
func (sl *streamLimiter) evict(c *limitedConn) {
	c.evicted = true
	c.pendingFree = c.reserved
	sl.pendingFree += c.reserved
	sl.untrack(c)
	c.Conn.Close()
}

// untrack stops counting c. The caller holds sl.mu.
func (sl *streamLimiter) untrack(c *limitedConn) {
	if c.untracked {
		return
	}
	c.untracked = true
	sl.reserved -= c.reserved
	for i, o := range sl.streams {
		if o == c {
			sl.streams = append(sl.streams[:i], sl.streams[i+1:]...)
			return
		}
	}
}

// reserve raises the memory reserved for c's message to total bytes. If all reservations together
// exceed maxReservedBytes, it evicts streams of the source that uses the most. Their memory is free
// only once their goroutines run, so reserve waits up to evictionWait for that.
func (c *limitedConn) reserve(total int) error {
	sl := c.limiter
	sl.mu.Lock()
	defer sl.mu.Unlock()
	for end := time.Now().Add(evictionWait); sl.pendingFree > maxReservedBytes && !c.evicted && time.Now().Before(end); {
		sl.mu.Unlock()
		time.Sleep(time.Millisecond)
		sl.mu.Lock()
	}
	if c.evicted {
		return errEvicted
	}
	if c.untracked {
		return net.ErrClosed
	}
	sl.reserved += total - c.reserved
	c.reserved = total
	for sl.reserved > maxReservedBytes {
		largest := sl.largestOfHeaviestSource()
		sl.evict(largest)
		if largest == c {
			return errEvicted
		}
	}
	return nil
}

// largestOfHeaviestSource returns the largest stream of the source whose streams take most memory
// together. Each dialled stream counts as a separate source. The caller holds sl.mu.
func (sl *streamLimiter) largestOfHeaviestSource() *limitedConn {
	sum := make(map[netip.Addr]int, len(sl.streams))
	for _, c := range sl.streams {
		if c.source.IsValid() {
			sum[c.source] += c.reserved
		}
	}
	return slices.MaxFunc(sl.streams, func(a, b *limitedConn) int {
		return cmp.Or(max(sum[a.source], a.reserved)-max(sum[b.source], b.reserved), a.reserved-b.reserved)
	})
}
