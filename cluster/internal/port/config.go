package port

import (
	"context"
	"net"
	"net/netip"

	"github.com/hashicorp/go-hclog"
)

// Config configures a Port. Open reads it; nothing can be changed later.
type Config struct {
	// Network opens the sockets. Default: Machine.
	Network Network
	// Bind is the address to listen on; port 0 picks a free one.
	Bind netip.AddrPort
	// Label is the cluster's label. Messages with another label are refused.
	Label string
	// Keys encrypts and decrypts. Default: plain text.
	Keys Sealer
	// MaxNodes limits the nodes in one push/pull, and MaxFrame the bytes of one user message on a
	// stream.
	MaxNodes, MaxFrame int
	// OnWatchStream takes over each heartbeat stream of package watch, after its first byte,
	// WatchMagic, was read. It runs on its own goroutine, owns conn, and must return soon after
	// Port.Context has ended. Default: such streams are closed.
	OnWatchStream func(conn net.Conn)
	// OnWatchPacket receives each datagram that begins with WatchMagic. It runs on the
	// receiving goroutine, must not block and must not keep b. Default: such datagrams
	// are dropped.
	OnWatchPacket func(b []byte, from netip.AddrPort)
	// FastPath receives the datagrams that consist of one memberlist user message. It gets the
	// message's body, and reports whether it has handled the message. It runs on the receiving
	// goroutine and must not block, but may keep b. Other datagrams go to memberlist, which passes
	// them through two more goroutines.
	// Default: all go to memberlist.
	FastPath func(b []byte) bool
	// OnOldKey is called for each message encrypted with a key that is being replaced, with the
	// key's fingerprint. For a datagram, from is the source address. For a stream, state is the
	// user state of its push/pull, or nil; it identifies the sender. It runs on the receiving
	// goroutine and must not block. Default: none.
	OnOldKey func(fingerprint string, from netip.AddrPort, state []byte)
	// Logger receives the lines of memberlist and the port, with corrected levels.
	// Default: none.
	Logger hclog.Logger
}

// Network opens sockets; tests replace it. Its errors are those of package net. All
// methods are safe for concurrent use.
type Network interface {
	ListenPacket(addr netip.AddrPort) (net.PacketConn, error)
	Listen(addr netip.AddrPort) (net.Listener, error)
	Dial(ctx context.Context, addr netip.AddrPort) (net.Conn, error)
}

// Sealer encrypts and decrypts gossip with the current keys. Keys may change at any time, but once
// there is a key there always is one, and once plain text is refused it stays refused. All methods
// are safe for concurrent use.
type Sealer interface {
	// Primary returns the fingerprint of the primary key, "" if there is none.
	Primary() string
	// Sends returns the key for messages to this address, or nil to send plain text.
	Sends(to netip.AddrPort) Key
	// TakesPlain reports whether plain text is accepted.
	TakesPlain() bool
	// Open decrypts sealed, which was authenticated together with the additional data ad. It
	// returns head followed by the message, in a new slice, and the key that decrypted it. from is
	// the source of a datagram, and invalid for a stream.
	Open(from netip.AddrPort, head, sealed, ad []byte) (message []byte, by Key, err error)
	// Fresh reports whether sealed, which Open has decrypted, is new rather than a replay. It is
	// called once for each message.
	Fresh(sealed []byte) bool
}

// Encrypter encrypts messages with one key.
type Encrypter interface {
	// Seal appends the encrypted message to dst, authenticated together with ad.
	Seal(dst, message, ad []byte) []byte
	// Overhead is how many bytes Seal adds to a message.
	Overhead() int
}

// Key is one key of a Sealer. It is an alias, so that the package that implements it does
// not have to import this one.
type Key = interface {
	Encrypter
	// Fingerprint identifies the key without revealing it.
	Fingerprint() string
	// Old reports whether the key is being replaced.
	Old() bool
}

func (c Config) withDefaults() Config {
	if c.Network == nil {
		c.Network = Machine()
	}
	if c.Keys == nil {
		c.Keys = plainText{}
	}
	if c.OnWatchPacket == nil {
		c.OnWatchPacket = func([]byte, netip.AddrPort) {}
	}
	if c.FastPath == nil {
		c.FastPath = func([]byte) bool { return false }
	}
	if c.OnOldKey == nil {
		c.OnOldKey = func(string, netip.AddrPort, []byte) {}
	}
	if c.Logger == nil {
		c.Logger = hclog.NewNullLogger()
	}
	return c
}

// plainText is a Sealer without keys.
type plainText struct{}

func (plainText) Primary() string          { return "" }
func (plainText) Sends(netip.AddrPort) Key { return nil }
func (plainText) TakesPlain() bool         { return true }
func (plainText) Open(_ netip.AddrPort, _, _, _ []byte) ([]byte, Key, error) {
	return nil, nil, errWrongKey
}
func (plainText) Fresh([]byte) bool { return true }

// Machine returns the Network that uses the operating system's sockets.
func Machine() Network { return systemNetwork{} }

type systemNetwork struct{}

// maxSegment is the maximum TCP segment size in bytes. A tunnel may pass only packets of 1,280
// bytes, the minimum MTU of IPv6. If a firewall drops the ICMP messages of path MTU discovery,
// larger segments never arrive.
const maxSegment = 1200

func (systemNetwork) ListenPacket(addr netip.AddrPort) (net.PacketConn, error) {
	c, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(addr))
	if err != nil {
		return nil, err
	}
	_ = c.SetReadBuffer(2 << 20) // the kernel may cap this; many members may join at once
	return c, nil
}

func (systemNetwork) Listen(addr netip.AddrPort) (net.Listener, error) {
	lc := net.ListenConfig{Control: limitSegment}
	lc.SetMultipathTCP(false) // MPTCP sockets lack some TCP options
	return lc.Listen(context.Background(), "tcp", addr.String())
}

func (systemNetwork) Dial(ctx context.Context, addr netip.AddrPort) (net.Conn, error) {
	d := net.Dialer{Control: limitSegment}
	return d.DialContext(ctx, "tcp", addr.String())
}
