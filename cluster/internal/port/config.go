package port

import (
	"context"
	"net"
	"net/netip"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/internal/base/segment"
)

// Config configures a Port. Open reads it; nothing can be changed later.
type Config struct {
	// Network opens the sockets. Default: the operating system's network.
	Network Network
	// Bind is the address to listen on; port 0 picks a free one.
	Bind netip.AddrPort
	// Label is the name of the cluster, which precedes each message. Messages with another label
	// are refused.
	Label string
	// Keys encrypts and decrypts the messages. Default: no encryption.
	Keys Sealer
	// IsLoopbackKey reports whether a key's fingerprint is that of cluster.Config.LoopbackKey. It only
	// changes the advice after a failed join, and may be nil.
	IsLoopbackKey func(fingerprint string) bool
	// MaxNodes limits the nodes in one push/pull, memberlist's exchange of its full state. MaxFrame
	// limits the bytes of one user (application) message on a TCP stream.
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
	// OnOldKey is called for each message encrypted with an old key, one that a key rotation is
	// replacing. Either from or state identifies the sender. For a datagram, from is the source
	// address. For a stream, state is the application's data in its push/pull, or nil. OnOldKey
	// runs on the receiving goroutine and must not block. Default: none.
	OnOldKey func(fingerprint string, from netip.AddrPort, state []byte)
	// Logger receives the log lines of the port and of memberlist. memberlist logs routine events
	// as warnings or errors, so the port lowers the level of such lines. Default: none.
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
// there is a key there always is one, and once unencrypted messages are refused they stay refused.
// All methods are safe for concurrent use.
type Sealer interface {
	// PrimaryFingerprint returns the fingerprint of the primary key, the one that encrypts. It
	// returns "" if there is no key.
	PrimaryFingerprint() string
	// SendKey returns the key that encrypts messages to this address, or nil if they are to be sent
	// unencrypted.
	SendKey(to netip.AddrPort) Key
	// AcceptsUnencrypted reports whether unencrypted messages are accepted.
	AcceptsUnencrypted() bool
	// Open decrypts sealed, which was authenticated together with the additional data ad. It
	// returns a new slice with a copy of prefix followed by the decrypted message, and the key that
	// decrypted it. The port passes the unencrypted label header as prefix. from is the source
	// address of a datagram, and the zero value for a stream.
	Open(from netip.AddrPort, prefix, sealed, ad []byte) (message []byte, key Key, err error)
	// RecordIfNew records the nonce of sealed, which Open has decrypted, and reports whether the
	// message is new rather than a replay. It is called once for each message.
	RecordIfNew(sealed []byte) bool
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
	// IsOld reports whether the key is being replaced.
	IsOld() bool
}

func (c Config) withDefaults() Config {
	if c.Network == nil {
		c.Network = Machine()
	}
	if c.Keys == nil {
		c.Keys = noKeys{}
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

// noKeys is a Sealer without keys.
type noKeys struct{}

func (noKeys) PrimaryFingerprint() string { return "" }
func (noKeys) SendKey(netip.AddrPort) Key { return nil }
func (noKeys) AcceptsUnencrypted() bool   { return true }
func (noKeys) Open(_ netip.AddrPort, _, _, _ []byte) ([]byte, Key, error) {
	return nil, nil, errWrongKey
}
func (noKeys) RecordIfNew([]byte) bool { return true }

// Machine returns the real Network of this machine, which uses the operating system's sockets.
func Machine() Network { return systemNetwork{} }

type systemNetwork struct{}

func (systemNetwork) ListenPacket(addr netip.AddrPort) (net.PacketConn, error) {
	c, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(addr))
	if err != nil {
		return nil, err
	}
	_ = c.SetReadBuffer(2 << 20) // the kernel may cap this; many members may join at once
	return c, nil
}

func (systemNetwork) Listen(addr netip.AddrPort) (net.Listener, error) {
	lc := net.ListenConfig{Control: segment.Limit}
	lc.SetMultipathTCP(false) // MPTCP sockets lack some TCP options
	return lc.Listen(context.Background(), "tcp", addr.String())
}

func (systemNetwork) Dial(ctx context.Context, addr netip.AddrPort) (net.Conn, error) {
	d := net.Dialer{Control: segment.Limit}
	return d.DialContext(ctx, "tcp", addr.String())
}
