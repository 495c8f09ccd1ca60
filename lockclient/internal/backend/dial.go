package backend

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// dialTimeout bounds connecting and the TLS handshake, after the host name has been resolved.
	dialTimeout = 5 * time.Second
	// lookupInterval is how often the names of open connections are resolved again. Managed Redis
	// services point a DNS name at a new server in a failover or an upgrade, and the old server may
	// go on granting locks.
	lookupInterval = 10 * time.Second
	// maxReached bounds dialer.reached. It is the recommended limit for the nodes of a Cluster.
	maxReached = 1000
)

// A dialer opens the connections of a client that was made from a URL, and can close them.
type dialer struct {
	lifetime  context.Context
	cfg       *Config
	tls       *tls.Config // nil without TLS
	limiter   dialLimiter
	resolving atomic.Int32 // the number of dials that are waiting for DNS

	mu      sync.Mutex
	sockets map[*socket]bool
	reached map[string]bool // the addresses that have accepted a connection
}

// A target describes a connection to dial.
type target struct {
	network, addr string
	server        string          // Server.addr, or the address of a Sentinel
	announcer     string          // source of addr, for error messages; see dialError
	rateLimited   bool            // failures count against the dialLimiter
	lifetime      context.Context // the connection is closed when it is done; may be nil
}

type dialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

// A pubSubDial marks the context of a redis.PubSub. The PubSub's connection is closed when that
// context ends. A second dial with the context fails, because go-redis would otherwise resubscribe
// silently and hide that messages were lost.
type pubSubDial struct {
	ctx  context.Context
	used atomic.Bool
}

type pubSubKey struct{}

// withPubSubDial marks ctx with a new pubSubDial.
func withPubSubDial(ctx context.Context) context.Context {
	return context.WithValue(ctx, pubSubKey{}, &pubSubDial{ctx: ctx})
}

// wrap adapts dial for go-redis. If a dial returned an error, go-redis would write to its global
// logger, redial in the background and refuse calls meanwhile. So a failed dial returns a
// failedConn, whose first use reports the error.
func (d *dialer) wrap(dial dialFunc) dialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		pubSub, _ := ctx.Value(pubSubKey{}).(*pubSubDial)
		if pubSub != nil && pubSub.used.Swap(true) {
			return failedConn{net.ErrClosed}, nil
		}
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(d.lifetime, cancel)()
		conn, err := dial(ctx, network, addr)
		if _, ok := errors.AsType[*dialError](err); err != nil && !ok {
			err = &dialError{addr: addr, err: err}
		}
		if err != nil {
			return failedConn{err}, nil
		}
		return conn, nil
	}
}

// openLimited is like open, but fails at once if too many dials have failed.
func (d *dialer) openLimited(ctx context.Context, to target) (net.Conn, error) {
	to.rateLimited = true
	return d.limiter.dial(ctx, to.addr, func() (net.Conn, error) { return d.open(ctx, to) })
}

// open returns a connection, with TLS if the URL says so. Its error is a *dialError.
func (d *dialer) open(ctx context.Context, to target) (net.Conn, error) {
	addrs, err := d.resolve(ctx, to)
	if err != nil {
		return nil, &dialError{addr: to.addr, announcer: to.announcer, err: err}
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	raw, err := dialAny(ctx, d.cfg.Dial, to.network, addrs)
	if err != nil {
		return nil, &dialError{addr: to.addr, announcer: to.announcer, reached: d.hasReached(to.addr), err: err}
	}
	d.markReached(to.addr)
	s := &socket{Conn: raw, dialer: d, server: to.server}
	s.host, _, _ = net.SplitHostPort(to.addr)
	contexts := []context.Context{d.lifetime, to.lifetime}
	if pubSub, ok := ctx.Value(pubSubKey{}).(*pubSubDial); ok {
		contexts = append(contexts, pubSub.ctx)
		s.pubSub = true
	}
	d.add(s, contexts)
	files := d.cfg.Files.Reload()
	if d.tls == nil {
		return &pooledConn{Conn: s, socket: s, target: to}, nil
	}
	cfg := d.tls.Clone()
	files.AddTo(cfg)
	cfg.ServerName = cmp.Or(d.cfg.ServerName, cfg.ServerName, s.host)
	secure := tls.Client(s, cfg)
	if err := secure.HandshakeContext(ctx); err != nil {
		s.Close()
		return nil, &dialError{addr: to.addr, handshake: true, err: err}
	}
	return &pooledConn{Conn: secure, socket: s, target: to}, nil
}

func (d *dialer) markReached(addr string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.reached == nil || len(d.reached) > maxReached {
		d.reached = map[string]bool{}
	}
	d.reached[addr] = true
}

func (d *dialer) hasReached(addr string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.reached[addr]
}

// add registers s, and closes it when any of the contexts is done.
func (d *dialer) add(s *socket, contexts []context.Context) {
	s.lastRead.Store(int64(time.Since(clockOrigin)))
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.sockets == nil {
		d.sockets = map[*socket]bool{}
	}
	d.sockets[s] = true
	for _, ctx := range contexts {
		if ctx != nil {
			s.stopFuncs = append(s.stopFuncs, context.AfterFunc(ctx, func() { s.Close() }))
		}
	}
}

func (d *dialer) all() []*socket {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Collect(maps.Keys(d.sockets))
}

// drop closes the connections for which f is true, and discards their unsent data.
func (d *dialer) drop(f func(*socket) bool) {
	for _, s := range d.all() {
		if f(s) {
			s.stale.Store(true)
			s.Close()
		}
	}
}

// retire stops the reuse of the connections for which f is true. A command in flight still gets its
// reply. The connection of a subscription is closed at once.
func (d *dialer) retire(f func(*socket) bool) {
	for _, s := range d.all() {
		switch {
		case !f(s):
		case s.pubSub:
			s.Close()
		default:
			s.retired.Store(true)
		}
	}
}

// reresolveLoop periodically resolves the host names of open connections, and retires each connection
// whose address is no longer among the results. A failed lookup changes nothing.
func (d *dialer) reresolveLoop() {
	for sleep(d.lifetime, lookupInterval, nil) {
		answers := map[string][]netip.Addr{}
		d.retire(func(s *socket) bool {
			remote, ok := s.RemoteAddr().(*net.TCPAddr)
			if _, err := netip.ParseAddr(s.host); err == nil || !ok {
				return false
			}
			addrs, asked := answers[s.host]
			if !asked {
				addrs, _ = d.lookup(d.lifetime, s.host)
				answers[s.host] = addrs
			}
			return len(addrs) > 0 && !slices.ContainsFunc(addrs, func(a netip.Addr) bool { return remote.IP.Equal(a.AsSlice()) })
		})
	}
}
