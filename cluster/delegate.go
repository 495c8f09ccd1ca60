package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/peerhq/peer/cluster/internal/address"
	"github.com/peerhq/peer/cluster/internal/core"
	"github.com/peerhq/peer/cluster/internal/wire"
)

// delegate receives memberlist's callbacks. The event methods run with memberlist's table locked,
// and the packet methods in its receive path. So they copy their arguments, block only on the input
// queue of the core (the membership state machine), and never call memberlist.
type delegate struct {
	c       *Cluster
	session Instance // this peer's ID when the calling memberlist was created; a new ID gets a new memberlist
}

var (
	_ memberlist.Delegate      = delegate{}
	_ memberlist.EventDelegate = delegate{}
	_ memberlist.AliveDelegate = delegate{}
	_ memberlist.MergeDelegate = delegate{}
	_ memberlist.PingDelegate  = delegate{}
)

var (
	errTableFull = errors.New("the member table is full")
	errForged    = errors.New("the announcement conflicts with a known member: either it is forged, or two members advertise the same address")
	errVersions  = errors.New("its protocol versions are incompatible with the other members")
)

// maxNodes bounds memberlist's own table, because announcements may be forged.
const maxNodes = 16_384

// nodeSet mirrors the instances (IDs of single runs of members) in memberlist's table that
// memberlist does not consider dead.
type nodeSet struct {
	mu        sync.Mutex
	instances map[Instance]struct{}
}

func (n *nodeSet) add(i Instance) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.instances[i] = struct{}{}
}

func (n *nodeSet) remove(i Instance) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.instances, i)
}

func (n *nodeSet) clear() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.instances)
}

func (n *nodeSet) has(i Instance) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	_, ok := n.instances[i]
	return ok
}

// hasRoomFor reports whether i is in the set or may be added.
func (n *nodeSet) hasRoomFor(i Instance) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	_, known := n.instances[i]
	return known || len(n.instances) < maxNodes
}

// NotifyAlive rejects nodes with an invalid name, metadata, address or protocol versions.
// memberlist would accept them. A single announcement without versions would corrupt its table
// permanently, and it drops such announcements only if an AliveDelegate is set.
func (d delegate) NotifyAlive(n *memberlist.Node) error {
	c := d.c
	name, inst, err := parseNodeName(n.Name)
	if err != nil {
		return err
	}
	if _, err := wire.ParseMeta(n.Meta); err != nil {
		return err
	}
	addr, err := nodeAddr(n)
	if err != nil {
		return err
	}
	if err := address.CheckAnnounced(addr, c.advertised()); err != nil {
		return fmt.Errorf("member %s: %w", name, err)
	}
	self := c.instance()
	switch {
	case !protocolCompatible(n):
		return errVersions
	case inst == self && (name != c.cfg.Name || addr != c.advertised()):
		return errForged
	case inst > self && addr == c.advertised() && name != c.cfg.Name:
		return errForged // that address is this peer's own
	case !c.nodes.hasRoomFor(inst):
		return errTableFull
	}
	return nil
}

// NotifyMerge fails a push/pull with a cluster whose members all speak incompatible wire
// versions. Otherwise a seed of that cluster would count as joined. An entry for this peer in the
// remote table does not count as a compatible member.
func (d delegate) NotifyMerge(all []*memberlist.Node) error {
	var incompatible error
	for _, n := range all {
		if _, err := wire.ParseMeta(n.Meta); errors.Is(err, wire.ErrVersion) {
			incompatible = err
		} else if name, _, _ := parseNodeName(n.Name); name != d.c.cfg.Name {
			return nil
		}
	}
	return incompatible
}

// protocolCompatible reports whether n's memberlist protocol versions are compatible with ours.
// While the table has one incompatible member, memberlist refuses every push/pull in the whole
// cluster.
func protocolCompatible(n *memberlist.Node) bool {
	const ours = memberlist.ProtocolVersion2Compatible
	return n.PMin <= ours && ours <= n.PMax && n.PMin <= n.PCur && n.PCur <= memberlist.ProtocolVersionMax &&
		n.DMin == 0 && n.DCur == 0
}

func nodeAddr(n *memberlist.Node) (netip.AddrPort, error) {
	ip, _ := netip.AddrFromSlice(n.Addr)
	addr := netip.AddrPortFrom(ip.Unmap(), n.Port)
	if !core.IsUsableAddr(addr) {
		return netip.AddrPort{}, fmt.Errorf("%w: address", core.ErrWire)
	}
	return addr, nil
}

// NotifyJoin is called with memberlist's table locked.
func (d delegate) NotifyJoin(n *memberlist.Node) { d.reportSwimState(n, false) }

// NotifyUpdate is called with memberlist's table locked.
func (d delegate) NotifyUpdate(n *memberlist.Node) { d.reportSwimState(n, false) }

// NotifyLeave is called with memberlist's table locked, for nodes that died or left.
func (d delegate) NotifyLeave(n *memberlist.Node) { d.reportSwimState(n, true) }

// reportSwimState tells the core whether memberlist's SWIM failure detector considers n dead.
func (d delegate) reportSwimState(n *memberlist.Node, dead bool) {
	if d.session != d.c.instance() {
		// Ignore a memberlist that has been replaced. Its timers still fire after Shutdown, and
		// nothing would revoke the deaths that they report.
		return
	}
	_, inst, err := parseNodeName(n.Name)
	if err != nil {
		return
	}
	if dead {
		d.c.nodes.remove(inst)
	} else {
		d.c.nodes.add(inst)
	}
	d.c.loop.step(core.SwimStatus{Peer: core.ID(inst), Dead: dead})
}

// NodeMeta is called when memberlist announces this peer.
func (d delegate) NodeMeta(int) []byte { return wire.AppendMeta(nil) }

// NotifyMsg is called from the packet goroutine and from stream goroutines. memberlist
// reuses buf.
func (d delegate) NotifyMsg(buf []byte) {
	if in := d.c.receiver.readFrame(bytes.Clone(buf)); in != nil {
		d.c.loop.step(in)
	}
}

// GetBroadcasts is called for every packet that has room left.
func (d delegate) GetBroadcasts(overhead, limit int) [][]byte {
	return d.c.broadcasts.GetBroadcasts(overhead, limit)
}

// LocalState returns the state that this peer sends in a push/pull.
func (d delegate) LocalState(bool) []byte { return d.c.receiver.localState() }

// MergeRemoteState is called after memberlist has merged the node list.
func (d delegate) MergeRemoteState(buf []byte, _ bool) { d.c.receiver.mergeState(buf) }

// AckPayload is called in the receive path to answer a ping.
func (d delegate) AckPayload() []byte { return d.c.publisher.ack.Load().Append(nil, d.c.now()) }

// NotifyPingComplete is called for every ack that arrives over UDP. It records the round-trip time
// and the heartbeats and service loads that the payload carries.
func (d delegate) NotifyPingComplete(n *memberlist.Node, rtt time.Duration, payload []byte) {
	_, inst, err := parseNodeName(n.Name)
	if err != nil {
		return
	}
	c := d.c
	a, err := wire.ParseAck(payload)
	if err != nil {
		c.logger.Debug("dropped malformed gossip", "member", n.Name, "err", err)
		return
	}
	c.loads.merge(a.Loads, c.now())
	id := core.ID(inst)
	c.loop.submit(task{input: core.Ack{Peer: id, Hash: a.Hash, Beats: a.Beats}, fn: func(*core.Core) {
		if p := c.publisher.pulses[id]; p != nil {
			p.rtt.Store(int64(max(rtt, 1)))
		}
	}})
}
