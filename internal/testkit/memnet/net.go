package memnet

import (
	"fmt"
	"net/netip"
	"sync"
	"time"
)

// Link is one direction of the network path between two hosts. It carries datagrams (UDP) and the
// segments of streams (TCP). The zero Link has no loss and no latency.
type Link struct {
	Refuse   bool          // a firewall answers every stream segment with RST; datagrams pass
	BlockUDP bool          // datagrams are lost, streams pass
	BlockNew bool          // dials in this direction are dropped; all other traffic passes
	MTU      int           // longer datagrams are lost; 0 means no limit
	Loss     float64       // probability that a datagram or a stream segment is lost, 0 to 1
	Latency  time.Duration // one-way delay of every datagram and segment
	Jitter   time.Duration // maximum uniformly random extra delay; streams stay in order
}

// Wire is a typical link within a data centre. testcluster.Virtual uses it between all hosts.
var Wire = Link{Latency: 200 * time.Microsecond, Jitter: 50 * time.Microsecond}

// Net is a simulated network. Create one with [New]; all its methods may be
// called from any goroutine.
type Net struct {
	ids  uniqueIDReader
	seed uint64

	mu          sync.Mutex // guards all below, and every Host, socket and stream of this Net
	hosts       map[netip.Addr]*Host
	defaultLink Link
	links       map[direction]Link   // overrides of defaultLink
	cuts        map[direction]bool   // directions in which all packets are dropped
	seq         map[direction]uint64 // packets sent so far in each direction
}

// A direction is an ordered pair of hosts: a sender and a receiver.
type direction struct{ from, to netip.Addr }

// New returns an empty network in which link connects every pair of hosts. Loss and
// jitter of a packet depend only on seed, the pair of hosts, and the packet's number
// between them, and not on the traffic of other hosts.
func New(seed uint64, link Link) *Net {
	return &Net{
		seed:        seed,
		defaultLink: link,
		hosts:       map[netip.Addr]*Host{},
		links:       map[direction]Link{},
		cuts:        map[direction]bool{},
		seq:         map[direction]uint64{},
	}
}

// Host returns the host with this address, and creates it if it is new. Each host also
// has its own loopback addresses. It panics if addr is not an IP address.
func (n *Net) Host(addr string) *Host {
	ip, err := netip.ParseAddr(addr)
	if err != nil || !ip.IsValid() || ip.IsLoopback() || ip.IsUnspecified() {
		panic(fmt.Sprintf("memnet: %q is no address for a host", addr))
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	h := n.hosts[ip]
	if h == nil {
		h = newHost(n, ip)
		n.hosts[ip] = h
	}
	return h
}

// SetDefault sets the link between all hosts whose link has not been set individually.
func (n *Net) SetDefault(l Link) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.defaultLink = l
}

// SetLink sets the link in the direction from one host to another.
func (n *Net) SetLink(from, to *Host, l Link) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.links[direction{from.addr, to.addr}] = l
}

// ChangeLink calls f to modify the current link from one host to another.
func (n *Net) ChangeLink(from, to *Host, f func(*Link)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	p := direction{from.addr, to.addr}
	l := n.linkOf(p)
	f(&l)
	n.links[p] = l
}

// ResetLink makes the link from one host to another the default one again.
func (n *Net) ResetLink(from, to *Host) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.links, direction{from.addr, to.addr})
}

// ChangeLinks calls f to modify the default link and every override of it.
func (n *Net) ChangeLinks(f func(*Link)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f(&n.defaultLink)
	for p, l := range n.links {
		f(&l)
		n.links[p] = l
	}
}

// Cut drops all packets between the hosts in a and those in b.
func (n *Net) Cut(a, b []*Host) {
	n.CutOneWay(a, b)
	n.CutOneWay(b, a)
}

// CutOneWay drops all packets that hosts in from send to hosts in to.
func (n *Net) CutOneWay(from, to []*Host) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, f := range from {
		for _, t := range to {
			if f != t {
				n.cuts[direction{f.addr, t.addr}] = true
			}
		}
	}
}

// Isolate drops all packets between h and other hosts, including those that are created
// later.
func (n *Net) Isolate(h *Host) {
	n.mu.Lock()
	defer n.mu.Unlock()
	h.isolated = true
}

// Heal undoes every Cut, CutOneWay and Isolate, and clears Refuse,
// BlockUDP, BlockNew and MTU of every link. Loss and latency stay as they were set.
func (n *Net) Heal() {
	n.ChangeLinks(func(l *Link) {
		l.Refuse = false
		l.BlockUDP = false
		l.BlockNew = false
		l.MTU = 0
	})
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.cuts)
	for _, h := range n.hosts {
		h.isolated = false
	}
}

// delivery is the outcome of sending one packet.
type delivery struct {
	lost    bool
	refused bool // only for streams: RST comes back
	delay   time.Duration
}

// route decides whether a packet is lost, refused or delayed. stream is true for a TCP
// segment. Packets within one host always arrive at once. The caller holds n.mu.
func (n *Net) route(from, to netip.Addr, stream bool) delivery {
	if from == to || from.IsLoopback() || to.IsLoopback() {
		return delivery{}
	}
	p := direction{from, to}
	l := n.linkOf(p)
	src := n.hosts[from]
	dst := n.hosts[to]
	offline := func(h *Host) bool { return h == nil || h.isolated || h.state == hostOff }
	switch {
	case offline(src) || offline(dst):
		return delivery{lost: true}
	case n.cuts[p]:
		return delivery{lost: true}
	case l.BlockUDP && !stream:
		return delivery{lost: true}
	}
	n.seq[p]++
	f := delivery{delay: l.Latency, refused: l.Refuse && stream}
	if l.Jitter > 0 {
		f.delay += time.Duration(n.random(p, n.seq[p], 1) * float64(l.Jitter))
	}
	f.lost = l.Loss > 0 && n.random(p, n.seq[p], 2) < l.Loss
	return f
}

// linkOf returns the link of p. The caller holds n.mu.
func (n *Net) linkOf(p direction) Link {
	if l, ok := n.links[p]; ok {
		return l
	}
	return n.defaultLink
}

// random returns a pseudo-random number in [0, 1) by hashing its arguments with the seed. salt
// separates the draws for one packet, such as jitter and loss.
func (n *Net) random(p direction, seq, salt uint64) float64 {
	x := mix(n.seed ^ salt)
	for _, a := range []netip.Addr{p.from, p.to} {
		b := a.As16()
		for i := 0; i < len(b); i += 8 {
			var w uint64
			for _, c := range b[i : i+8] {
				w = w<<8 | uint64(c)
			}
			x = mix(x ^ w)
		}
	}
	// The top 53 bits of the hash fill the mantissa of a float64.
	return float64(mix(x^seq)>>11) / (1 << 53)
}

// mix is the finalizer of SplitMix64.
func mix(x uint64) uint64 {
	x += 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// after runs f with n.mu held when d has passed, at once when d is not
// positive. The caller holds n.mu.
func (n *Net) after(d time.Duration, f func()) *time.Timer {
	if d <= 0 {
		f()
		return nil
	}
	return time.AfterFunc(d, func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		f()
	})
}
