package lockclient

import (
	"context"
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
	// slotsTimeout is how long a node of a Cluster may be silent when it is asked for the slots.
	// Others know them too, but go-redis waits for this one.
	slotsTimeout = time.Second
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
	opt.MaintNotificationsConfig = noNotifications()
	return opt, nil
}

func noNotifications() *maintnotifications.Config {
	return &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}
}

// connect sets c.rdb to the go-redis client that finds and dials the Redis, without using the
// network. Connections end with life at the latest, because go-redis dials with its own context.
func (c *Client) connect(life context.Context) error {
	silenceLogger()
	opt, err := options(c.cfg)
	if err != nil {
		return err
	}
	c.addr, c.timeout, c.clustered = address(opt), opt.ReadTimeout, opt.IsClusterMode
	way := transport{c.cfg.Dial, opt.TLSConfig}
	opt.TLSConfig = nil // the transport does the handshake
	if opt.MasterName != "" {
		template := *opt.Simple()
		template.Username, template.Password, template.CredentialsProvider = opt.SentinelUsername, opt.SentinelPassword, nil
		template.DB, template.PoolSize = 0, 1
		template.ReadTimeout, template.WriteTimeout = minCallTimeout, minCallTimeout
		template.Dialer = dialer(life, func(ctx context.Context, _ *purpose, network, addr string) (net.Conn, error) {
			return way.open(ctx, network, addr, life)
		})
		c.sentinels = newSentinels(life, opt.MasterName, opt.Addrs, func(addr string) *redis.Client {
			one := template
			one.Addr, one.MaintNotificationsConfig = addr, noNotifications()
			return redis.NewClient(&one)
		}, c.dials)
		opt.DialTimeout *= 2 // a dial of the primary begins with a question
	}
	opt.Dialer = dialer(life, func(ctx context.Context, p *purpose, network, addr string) (net.Conn, error) {
		dial := func(ctx context.Context, addr string, lives ...context.Context) (net.Conn, error) {
			return c.dials.dial(ctx, addr, func() (net.Conn, error) { return way.open(ctx, network, addr, lives...) })
		}
		if c.sentinels == nil {
			return dial(ctx, addr, p.life)
		}
		return c.sentinels.dial(ctx, func(ctx context.Context, primary term) (net.Conn, error) {
			return dial(ctx, primary.addr, p.life, primary)
		})
	})
	if holdOff := c.cfg.QuietAfterStart; holdOff > 0 {
		// Renewals are allowed: they do not recreate a lost lock.
		opt.OnConnect = func(ctx context.Context, cn *redis.Conn) error {
			if p, ok := ctx.Value(purposeKey{}).(*purpose); ok && p.renewal {
				return nil
			}
			return refuseJustStarted(ctx, cn, holdOff, c.dials)
		}
	}
	if !c.clustered {
		c.rdb = redis.NewClient(opt.Simple())
		return nil
	}
	cluster := opt.Cluster()
	cluster.ClusterStateReloadInterval = readSlots
	cluster.DisableRoutingPolicies = true // they ask random nodes for COMMAND before a redirection
	nodes := redis.NewClusterClient(cluster)
	nodes.OnNewNode(func(node *redis.Client) { node.AddHook(slotsHook{node.WithTimeout(slotsTimeout), c.dials}) })
	c.rdb = nodes
	return nil
}
