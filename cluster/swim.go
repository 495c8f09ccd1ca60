package cluster

import (
	"math/rand/v2"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/peerhq/peer/cluster/internal/core"
	"github.com/peerhq/peer/cluster/internal/keys"
	"github.com/peerhq/peer/cluster/internal/probe"
	"github.com/peerhq/peer/cluster/internal/wire"
)

// memberlist's SWIM runs beside the core, as its floor. This file sets its pace, and keeps its
// table complete.

const (
	// probeInterval is twice that of a LAN, because partners notice silence long before SWIM.
	probeInterval = 2 * time.Second
	// probeTimeout is how long an ack may take to bring heartbeats, loads and a round-trip time.
	// Some links take 600 ms. A nack takes the timeouts of two members and a round trip. If it
	// misses probeInterval, memberlist takes a dead neighbour for trouble of its own. That
	// leaves 400 ms for the round trip, and 200 ms with a member of v0.3.0, which waits 1 s.
	probeTimeout = 800 * time.Millisecond

	// gossipInterval is the time between two datagrams of gossip; pings and acks carry some too.
	// It bounds what memberlist repeats of the core's news: a newcomer gossips its whole table,
	// and after a partition each member is suspected and refutes it.
	gossipInterval = time.Second
	// retransmitMult limits how often each member forwards a message: this number times the
	// decimal digits of the member count. With 2, each of 300 members gets a message six
	// times on average. memberlist's default of 4 is for clusters without another way to
	// repair what gossip missed.
	retransmitMult = 2

	// checksumSize is what memberlist adds to a datagram beyond its UDPBufferSize, in bytes.
	checksumSize = 5

	// maxIntroductions is how many members are introduced at once: half of memberlist's queue.
	maxIntroductions = 512
)

// swimConfig returns the settings of memberlist that are the same in each session.
func swimConfig() *memberlist.Config {
	m := memberlist.DefaultLANConfig()
	m.ProbeInterval = probeInterval
	m.ProbeTimeout = probeTimeout
	// A suspicion lasts as long as with LAN timing, 4 s for ten members. Nobody has to confirm
	// it: the core asks the partners before it believes the verdict.
	m.SuspicionMult = 2
	m.GossipInterval = gossipInterval
	m.GossipNodes = 1
	m.RetransmitMult = retransmitMult
	m.PushPullInterval = 0      // the core exchanges tables when they differ; see also introduceMissing
	m.EnableCompression = false // LZW allocates 78 KB for each packet, and our packets are small
	m.UDPBufferSize = probe.LongestDatagram - checksumSize - keys.Overhead
	return m
}

// introduceMissing tells memberlist of the members in rotation that it lacks or holds dead, so that
// it pings them. Its gossip misses some, and no exchange of tables follows if the core has missed
// nothing.
func (d delegate) introduceMissing() {
	c := d.c
	var missing []core.ID
	for _, m := range c.View().Members {
		if !m.Self && m.State == Alive && !c.nodes.has(m.Instance) {
			missing = append(missing, core.ID(m.Instance))
		}
	}
	if len(missing) == 0 {
		return
	}
	// Those that memberlist goes on to hold dead must not use up the limit each time.
	rand.Shuffle(len(missing), func(i, j int) { missing[i], missing[j] = missing[j], missing[i] })
	var recs []core.Rec
	c.loop.exec(func(k *core.Core) {
		for _, id := range missing[:min(len(missing), maxIntroductions)] {
			if rec, ok := k.Lookup(id); ok && rec.State == core.Alive {
				recs = append(recs, rec)
			}
		}
	})
	versions := swimConfig().BuildVsnArray()
	for _, rec := range recs {
		c.port.Introduce(nodeName(rec.Name, Instance(rec.ID)), incarnationAt(rec.Epoch), rec.Addr, wire.AppendMeta(nil), versions)
	}
}

// incarnationAt returns the incarnation with which a member is introduced in an epoch. Only the
// member itself raises its epoch. So each time that it does, it also refutes one verdict of SWIM,
// without gossip. The steps leave room for memberlist's own refutations, and the bound keeps a
// forged epoch from using up the incarnations.
func incarnationAt(epoch uint64) uint32 { return uint32(min(epoch-1, 1<<20))<<10 + 1 }
