package port

import (
	"context"
	"errors"
	"fmt"
	stdlog "log"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/peerhq/peer/internal/base/naming"
	"github.com/peerhq/peer/internal/base/neterr"
)

const (
	maxDialTime = 2 * time.Second // caps memberlist's dial timeout, which is 10 s
	bindTries   = 10              // attempts to find a port that is free for both UDP and TCP
)

// Port is an open gossip port. It implements memberlist.NodeAwareTransport. All methods
// are safe for concurrent use.
//
// A Port runs one goroutine that reads datagrams, one that accepts TCP streams, and one for each
// accepted stream until it has been handed on. Shutdown ends them all and waits.
type Port struct {
	cfg      Config
	udp      packetConn
	canSend  func() bool // reports whether a write to packet would not block
	listener net.Listener
	packets  chan *memberlist.Packet
	streams  chan net.Conn
	log      *memberlistWriter
	limiter  *streamLimiter
	traces   sync.Map      // diagnostics (*joinTrace) of joins in progress, by JoinAttempt.Name
	numJoins atomic.Uint64 // number of JoinAttempts so far, to give each a unique name

	ctx    context.Context // canceled by Shutdown
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

var _ memberlist.NodeAwareTransport = (*Port)(nil)

// Open binds the UDP and the TCP port. Nothing is read until Serve is called; meanwhile the kernel
// queues incoming traffic. If the address cannot be bound, the error suggests a fix.
func Open(cfg Config) (*Port, error) {
	cfg = cfg.withDefaults()
	p := &Port{
		cfg:     cfg,
		packets: make(chan *memberlist.Packet),
		streams: make(chan net.Conn),
		log:     newMemberlistWriter(cfg.Logger, time.Now),
		limiter: newStreamLimiter(cfg),
	}
	for try := 1; ; try++ {
		err := p.bind(cfg.Bind)
		if err == nil {
			break
		}
		// If the kernel chose the TCP port, the same UDP port may be in use: try another.
		if cfg.Bind.Port() != 0 || try == bindTries || !neterr.AddrInUse(err) {
			return nil, explainBind(cfg.Bind, err)
		}
	}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	return p, nil
}

// bind listens on addr for TCP, and then on the same port number for UDP.
func (p *Port) bind(addr netip.AddrPort) error {
	l, err := p.cfg.Network.Listen(addr)
	if err != nil {
		return err
	}
	number := l.Addr().(*net.TCPAddr).AddrPort().Port()
	packet, err := p.cfg.Network.ListenPacket(netip.AddrPortFrom(addr.Addr(), number))
	if err != nil {
		l.Close()
		return err
	}
	p.listener = l
	p.udp = asPacketConn(packet)
	p.canSend = newSendBufferCheck(packet)
	return nil
}

// explainBind adds the likely cause and its fix to an error of bind.
func explainBind(bind netip.AddrPort, err error) error {
	switch {
	case neterr.AddrInUse(err):
		return fmt.Errorf("gossip port %s is in use: another agent may be running here; stop it or choose another port with %s: %w", bind, naming.Bind(), err)
	case neterr.AddrNotAvailable(err):
		return fmt.Errorf("this host has no address %s: choose one of its own with %s: %w", bind.Addr(), naming.Bind(), err)
	case errors.Is(err, syscall.EACCES):
		return fmt.Errorf("not allowed to listen on %s: choose a port above 1023 with %s: %w", bind, naming.Bind(), err)
	}
	return fmt.Errorf("listen for gossip on %s: %w", bind, err)
}

// Serve starts to receive, without blocking. It must be called once, when the callbacks in Config
// are ready to run. Receiving stalls until memberlist reads PacketCh and StreamCh.
func (p *Port) Serve() {
	p.wg.Go(p.readPackets)
	p.wg.Go(p.accept)
}

// Addr returns the bound address. Its IP may be unspecified.
func (p *Port) Addr() netip.AddrPort { return p.listener.Addr().(*net.TCPAddr).AddrPort() }

// Logger returns the logger for memberlist.Config.
func (p *Port) Logger() *stdlog.Logger { return stdlog.New(p.log, "", 0) }

// Context returns a context that Shutdown cancels.
func (p *Port) Context() context.Context { return p.ctx }

// Shutdown closes the port and waits for its goroutines. It may be called more than once,
// and without Serve.
func (p *Port) Shutdown() error {
	p.cancel()
	p.listener.Close()
	p.udp.Close()
	p.wg.Wait()
	return nil
}

// FinalAdvertiseAddr returns the address from memberlist.Config unchanged.
func (p *Port) FinalAdvertiseAddr(ip string, number int) (net.IP, int, error) {
	a, err := netip.ParseAddr(ip)
	if err != nil {
		return nil, 0, fmt.Errorf("advertise %q: %w", ip, err)
	}
	return a.AsSlice(), number, nil
}

// PacketCh returns the datagrams for memberlist.
func (p *Port) PacketCh() <-chan *memberlist.Packet { return p.packets }

// StreamCh returns the accepted streams for memberlist.
func (p *Port) StreamCh() <-chan net.Conn { return p.streams }

// backOff waits briefly after a temporary receive error, such as too many open files. It
// reports whether to continue.
func (p *Port) backOff(err error) bool {
	if errors.Is(err, net.ErrClosed) {
		return false
	}
	select {
	case <-time.After(50 * time.Millisecond):
		return true
	case <-p.ctx.Done():
		return false
	}
}
