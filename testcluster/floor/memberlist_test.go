package floor

import (
	"context"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/peerhq/peer/cluster"
)

// bare is a member that runs memberlist alone. Tags and drains are its metadata,
// an event is a broadcast that each member forwards, and a message is SendBestEffort.
type bare struct {
	ml    *memberlist.Memberlist
	queue memberlist.TransmitLimitedQueue

	mu       sync.Mutex
	meta     string
	nodes    map[string]node
	received map[kind]string
}

type node struct {
	state cluster.State
	addr  netip.AddrPort
	meta  string
}

func startBare(w *world, i int, name string, seeds []string) (member, error) {
	tr, err := newTransport(w, w.machines[i])
	if err != nil {
		return nil, err
	}
	cfg := memberlist.DefaultLANConfig()
	b := &bare{nodes: map[string]node{}, received: map[kind]string{}}
	b.queue.RetransmitMult = cfg.RetransmitMult
	b.queue.NumNodes = func() int { return size }
	cfg.Name = name
	cfg.Transport = tr
	cfg.Delegate = b
	cfg.Events = b
	cfg.LogOutput = io.Discard
	cfg.EnableCompression = false // does not affect timing, but takes a third of the CPU
	if os.Getenv("PEER_TEST_LOG") != "" {
		cfg.LogOutput = os.Stderr
	}
	if b.ml, err = memberlist.Create(cfg); err != nil {
		return nil, err
	}
	w.wg.Go(func() { _, _ = b.ml.Join(seeds) }) // the views show whether it worked
	return b, nil
}

func (b *bare) sees(name string) (cluster.State, netip.AddrPort) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.nodes[name].state, b.nodes[name].addr
}

func (b *bare) announce(k kind, value string) error {
	switch k {
	case event:
		b.NotifyMsg(append([]byte{byte(k)}, value...))
	case message:
		for _, n := range b.ml.Members() {
			_ = b.ml.SendBestEffort(n, append([]byte{byte(k)}, value...)) // lost, if a firewall rejects it
		}
	default:
		b.mu.Lock()
		b.meta = value
		b.mu.Unlock()
		_ = b.ml.UpdateNode(time.Nanosecond) // it times out, and the broadcast stays queued
	}
	return nil
}

func (b *bare) has(name string, k kind) string {
	b.mu.Lock()
	defer b.mu.Unlock()
	if k == event || k == message {
		return b.received[k]
	}
	return b.nodes[name].meta
}

func (b *bare) leave() { _ = b.ml.Leave(5 * time.Second) }
func (b *bare) stop()  { _ = b.ml.Shutdown() }

func (b *bare) note(n *memberlist.Node, s cluster.State) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.nodes[n.Name] = node{s, netip.MustParseAddrPort(n.Address()), string(n.Meta)}
}

func (b *bare) NotifyJoin(n *memberlist.Node)   { b.note(n, cluster.Alive) }
func (b *bare) NotifyUpdate(n *memberlist.Node) { b.note(n, cluster.Alive) }
func (b *bare) NotifyLeave(n *memberlist.Node)  { b.note(n, cluster.Failed) } // includes graceful leaves

func (b *bare) NodeMeta(int) []byte {
	b.mu.Lock()
	defer b.mu.Unlock()
	return []byte(b.meta)
}

func (b *bare) NotifyMsg(msg []byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	k := kind(msg[0])
	value := string(msg[1:])
	if k == event && b.received[k] != value {
		b.queue.QueueBroadcast(broadcast(msg))
	}
	b.received[k] = value
}

func (b *bare) GetBroadcasts(overhead, limit int) [][]byte {
	return b.queue.GetBroadcasts(overhead, limit)
}
func (*bare) LocalState(bool) []byte        { return nil }
func (*bare) MergeRemoteState([]byte, bool) {}

type broadcast string

func (broadcast) Invalidates(memberlist.Broadcast) bool { return false }
func (b broadcast) Message() []byte                     { return []byte(b) }
func (broadcast) Finished()                             {}

// transport is a memberlist.Transport on a machine.
type transport struct {
	m       *machine
	udp     net.PacketConn
	tcp     net.Listener
	packets chan *memberlist.Packet
	streams chan net.Conn
	done    chan struct{}
}

func newTransport(w *world, m *machine) (*transport, error) {
	udp, err := m.ListenPacket(m.bind)
	if err != nil {
		return nil, err
	}
	tcp, err := m.Listen(m.bind)
	if err != nil {
		return nil, err
	}
	t := &transport{m, udp, tcp, make(chan *memberlist.Packet), make(chan net.Conn), make(chan struct{})}
	w.wg.Go(func() {
		for buf := make([]byte, 2048); ; {
			n, from, err := udp.ReadFrom(buf)
			if err != nil {
				return
			}
			select {
			case t.packets <- &memberlist.Packet{Buf: append([]byte(nil), buf[:n]...), From: from, Timestamp: time.Now()}:
			case <-t.done:
			}
		}
	})
	w.wg.Go(func() {
		for {
			conn, err := tcp.Accept()
			if err != nil {
				return
			}
			select {
			case t.streams <- conn:
			case <-t.done:
			}
		}
	})
	return t, nil
}

func (t *transport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return t.m.public.Addr().AsSlice(), int(t.m.public.Port()), nil
}

func (t *transport) WriteTo(b []byte, addr string) (time.Time, error) {
	_, err := t.udp.WriteTo(b, net.UDPAddrFromAddrPort(netip.MustParseAddrPort(addr)))
	return time.Now(), err
}

func (t *transport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return t.m.Dial(ctx, netip.MustParseAddrPort(addr))
}

func (t *transport) PacketCh() <-chan *memberlist.Packet { return t.packets }
func (t *transport) StreamCh() <-chan net.Conn           { return t.streams }

func (t *transport) Shutdown() error {
	close(t.done)
	t.udp.Close()
	t.tcp.Close()
	return nil
}
