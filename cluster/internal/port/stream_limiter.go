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

// Anybody who reaches the gossip port can open streams, with or without a key. The guard
// counts accepted streams until they are closed or turn out to be watch streams. It makes
// room for a new one by closing the oldest stream of the source that has most. An honest
// exchange takes a few round trips and ends before its turn comes; streams that claim
// much and send nothing only displace one another.

const (
	maxStreams       = 256     // accepted streams that are not closed
	maxReservedBytes = 8 << 20 // bytes of all their messages
	readTimeout      = 10 * time.Second
	evictionWait     = 50 * time.Millisecond // the longest wait for the memory of evicted streams
	drainTimeout     = time.Second           // the longest wait until a refusal was read
	drainBytes       = 1 << 20
)

var errEvicted = errors.New("closed to make room for others")

// streamLimiter counts and bounds the streams of one port. Its methods are safe for concurrent
// use.
type streamLimiter struct {
	label  string // of this cluster
	keys   Sealer
	limits limits

	mu          sync.Mutex
	streams     []*limitedConn // the oldest first
	reserved    int            // bytes
	pendingFree int            // bytes of evicted streams that are not free yet
}

func newStreamLimiter(cfg Config) *streamLimiter {
	return &streamLimiter{
		label: cfg.Label, keys: cfg.Keys,
		limits: limits{nodes: uint64(cfg.MaxNodes), frame: uint64(cfg.MaxFrame)},
	}
}

// admit adds an accepted stream, and closes another one if there are too many.
func (g *streamLimiter) admit(conn net.Conn) *limitedConn {
	c := &limitedConn{Conn: conn, limiter: g, source: netip.IPv6Unspecified()}
	if a, ok := conn.RemoteAddr().(*net.TCPAddr); ok {
		c.source = sourceOf(a.AddrPort().Addr())
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.inbound() >= maxStreams {
		g.evict(g.oldestOfBusiestSource())
	}
	g.streams = append(g.streams, c)
	return c
}

// addDialled adds a stream that this peer opened. trace may be nil.
func (g *streamLimiter) addDialled(conn net.Conn, trace *joinTrace) *limitedConn {
	c := &limitedConn{Conn: conn, limiter: g, trace: trace}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.streams = append(g.streams, c)
	return c
}

// inbound counts the accepted streams. The caller holds g.mu.
func (g *streamLimiter) inbound() int {
	n := 0
	for _, c := range g.streams {
		if c.source.IsValid() {
			n++
		}
	}
	return n
}

// oldestOfBusiestSource returns the oldest stream of the source that has most. The caller holds
// g.mu.
func (g *streamLimiter) oldestOfBusiestSource() *limitedConn {
	count := make(map[netip.Addr]int, len(g.streams))
	most := 0
	for _, c := range g.streams {
		if c.source.IsValid() {
			count[c.source]++
			most = max(most, count[c.source])
		}
	}
	for _, c := range g.streams {
		if c.source.IsValid() && count[c.source] == most {
			return c
		}
	}
	return nil
}

// evict closes c. The caller holds g.mu; closing a socket does not block.
func (g *streamLimiter) evict(c *limitedConn) {
	c.evicted = true
	c.pendingFree = c.reserved
	g.pendingFree += c.reserved
	g.untrack(c)
	c.Conn.Close()
}

// untrack stops counting c. The caller holds g.mu.
func (g *streamLimiter) untrack(c *limitedConn) {
	if c.untracked {
		return
	}
	c.untracked = true
	g.reserved -= c.reserved
	for i, o := range g.streams {
		if o == c {
			g.streams = append(g.streams[:i], g.streams[i+1:]...)
			return
		}
	}
}

// reserve allows the message of c to take total bytes. If all messages together exceed
// maxHeld, it evicts streams of the source that takes most. Their memory is free once
// their goroutines run next, so hold waits up to owedFor for it.
func (c *limitedConn) reserve(total int) error {
	g := c.limiter
	g.mu.Lock()
	defer g.mu.Unlock()
	for end := time.Now().Add(evictionWait); g.pendingFree > maxReservedBytes && !c.evicted && time.Now().Before(end); {
		g.mu.Unlock()
		time.Sleep(time.Millisecond)
		g.mu.Lock()
	}
	if c.evicted {
		return errEvicted
	}
	if c.untracked {
		return net.ErrClosed
	}
	g.reserved += total - c.reserved
	c.reserved = total
	for g.reserved > maxReservedBytes {
		largest := g.largestOfHeaviestSource()
		g.evict(largest)
		if largest == c {
			return errEvicted
		}
	}
	return nil
}

// largestOfHeaviestSource returns the largest stream of the source whose streams take most memory
// together. A dialled stream is a source of its own. The caller holds g.mu.
func (g *streamLimiter) largestOfHeaviestSource() *limitedConn {
	sum := make(map[netip.Addr]int, len(g.streams))
	for _, c := range g.streams {
		if c.source.IsValid() {
			sum[c.source] += c.reserved
		}
	}
	return slices.MaxFunc(g.streams, func(a, b *limitedConn) int {
		return cmp.Or(max(sum[a.source], a.reserved)-max(sum[b.source], b.reserved), a.reserved-b.reserved)
	})
}
