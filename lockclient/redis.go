package lockclient

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"
	"github.com/redis/go-redis/v9/maintnotifications"
)

const (
	dialTimeout = 5 * time.Second
	// A call without a deadline times out after the time to live, within these bounds: a
	// shorter timeout would fail for round trips that a lock survives.
	minCallTimeout = 5 * time.Second
	maxCallTimeout = 30 * time.Second
	// guideTimeout is how long a server may be silent that is only asked where the primary is:
	// a Sentinel, or a node of a Cluster. Others know it too, but go-redis waits for this one.
	guideTimeout = time.Second
	// readSlots is how often a client reads which primaries a Cluster has. The pings of an
	// idle client cause that too, so its first call after a failover goes to the new primary.
	readSlots = pingEvery
)

// silenceLogger stops go-redis from writing to standard error; its errors are also
// returned. Its logger is global for the process.
var silenceLogger = sync.OnceFunc(func() { redis.SetLogger(&logging.VoidLogger{}) })

// options returns the options for go-redis from cfg, its URL and its files. cfg has its
// defaults.
func options(cfg Config) (*redis.UniversalOptions, error) {
	opt, err := parseURL(cfg.URL)
	if err != nil {
		return nil, fmt.Errorf("parse redis url: %w", err)
	}
	if opt.TLSConfig != nil && cfg.TLS != nil {
		opt.TLSConfig = cfg.TLS
	} else if err := cfg.readTLS(opt.TLSConfig); err != nil {
		return nil, err
	}
	if cfg.Username != "" {
		opt.Username = cfg.Username
	}
	if err := cfg.files.readPassword(cfg.PasswordFile); err != nil {
		return nil, err
	}
	if cfg.files.Password != nil {
		opt.Password = *cfg.files.Password
		opt.CredentialsProvider = func() (string, string) {
			return opt.Username, newest(cfg.PasswordFile, *cfg.files.Password)
		}
	}
	cfg.files.read = true
	opt.Protocol = 2 // RESP3 has nothing that is used here, and is slower to parse
	opt.ContextTimeoutEnabled = true
	opt.MaxRetries = -1 // Client.send retries
	opt.DialerRetries = 1
	opt.DialTimeout = dialTimeout
	opt.ReadTimeout = min(max(cfg.TTL, minCallTimeout), maxCallTimeout)
	opt.WriteTimeout = opt.ReadTimeout
	opt.PoolTimeout = opt.ReadTimeout
	opt.PipelinePoolSize = -1         // the pool is only for WAIT, and to read the slots of a Cluster
	opt.ConnMaxIdleTime = time.Minute // before a firewall forgets them
	opt.ReadBufferSize, opt.WriteBufferSize = 4<<10, 4<<10
	opt.DisableIdentity = true
	opt.MaintNotificationsConfig = &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}
	return opt, nil
}

// connect returns the go-redis client that finds and dials the Redis of cfg, without
// using the network. Connections end with life at the latest, because go-redis dials with
// its own context.
func connect(life context.Context, cfg Config, dials *dialLimiter, primary *primary) (rdb redis.UniversalClient, timeout time.Duration, addr string, err error) {
	silenceLogger()
	opt, err := options(cfg)
	if err != nil {
		return nil, 0, "", err
	}
	dial, tlsConfig := cfg.Dial, opt.TLSConfig
	opt.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		p, ok := ctx.Value(purposeKey{}).(*purpose)
		if !ok {
			p = &purpose{life: life}
		} else if opt.MasterName != "" && network != toPrimary {
			p = &purpose{life: p.life} // Sentinels are dialled side by side, and are not what p asks for
		}
		lives := []context.Context{p.life}
		switch network {
		case toPrimary:
			network = "tcp"
			lives = append(lives, primary.term(life, addr))
		case whereIsPrimary:
			return nil, primaryAt(addr)
		}
		ctx, cancel := context.WithTimeout(ctx, dialTimeout)
		defer cancel()
		defer context.AfterFunc(p.life, cancel)()
		conn, err := dials.dial(ctx, addr, func() (net.Conn, error) {
			conn, err := dial(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			conn = newGreetedConn(conn, lives...)
			if tlsConfig != nil {
				cfg := tlsConfig
				if cfg.ServerName == "" {
					cfg = cfg.Clone()
					cfg.ServerName, _, _ = net.SplitHostPort(addr)
				}
				secure := tls.Client(conn, cfg)
				if err := secure.HandshakeContext(ctx); err != nil {
					conn.Close()
					if _, said := replyIn(err); said {
						return nil, err
					}
					return nil, &handshakeError{err}
				}
				conn = secure
			}
			return conn, nil
		})
		if err != nil {
			// After an error go-redis's pool would start to dial by itself.
			return failedConn{err}, nil
		}
		p.conn = conn
		return conn, nil
	}
	opt.TLSConfig = nil // the dialer does the handshake
	if holdOff := cfg.QuietAfterStart; holdOff > 0 {
		// Renewals are allowed: they do not recreate a lost lock.
		opt.OnConnect = func(ctx context.Context, cn *redis.Conn) error {
			if p, ok := ctx.Value(purposeKey{}).(*purpose); ok && p.renewal {
				return nil
			}
			return refuseJustStarted(ctx, cn, holdOff, dials)
		}
	}
	if opt.IsClusterMode {
		cluster := opt.Cluster()
		cluster.ClusterStateReloadInterval = readSlots
		cluster.DisableRoutingPolicies = true // they ask random nodes for COMMAND before a redirection
		nodes := redis.NewClusterClient(cluster)
		nodes.OnNewNode(func(node *redis.Client) { node.AddHook(slotsHook{node.WithTimeout(guideTimeout), dials}) })
		return nodes, opt.ReadTimeout, address(opt), nil
	}
	if opt.MasterName == "" {
		return redis.NewClient(opt.Simple()), opt.ReadTimeout, address(opt), nil
	}
	failover := opt.Failover()
	primary.of = redis.NewFailoverClient(failover)
	primary.of.AddHook(primary)
	// go-redis has copied the options for the primary, and reads those for a Sentinel later.
	failover.DialTimeout, failover.ReadTimeout, failover.WriteTimeout = 2*guideTimeout, guideTimeout, guideTimeout
	failover.OnConnect = nil
	return primary.of, opt.ReadTimeout, address(opt), nil
}

// A failedConn stands for a failed dial: each use returns its error.
type failedConn struct{ err error }

func (c failedConn) Read([]byte) (int, error)         { return 0, c.err }
func (c failedConn) Write([]byte) (int, error)        { return 0, c.err }
func (c failedConn) Close() error                     { return nil }
func (c failedConn) LocalAddr() net.Addr              { return &net.TCPAddr{} }
func (c failedConn) RemoteAddr() net.Addr             { return &net.TCPAddr{} }
func (c failedConn) SetDeadline(time.Time) error      { return nil }
func (c failedConn) SetReadDeadline(time.Time) error  { return nil }
func (c failedConn) SetWriteDeadline(time.Time) error { return nil }

// A handshakeError is the error of a TLS handshake. It does not unwrap, because go-redis
// would keep only the inner error.
type handshakeError struct{ err error }

func (e *handshakeError) Error() string { return "tls handshake: " + e.err.Error() }
