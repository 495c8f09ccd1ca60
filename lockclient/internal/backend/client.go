package backend

import (
	"context"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/peerhq/peer/internal/base/redisconn"
)

// clientOptions returns the options for go-redis from cfg's URL, and reads cfg's files.
func clientOptions(cfg Config) (*redis.UniversalOptions, error) {
	opt, err := redisconn.Options(redisconn.Settings{URL: cfg.URL, Username: cfg.Username, ServerName: cfg.ServerName, TLS: cfg.TLS, Files: cfg.Files})
	if err != nil {
		return nil, err
	}
	opt.Protocol = 2 // RESP3 has nothing that is used here, and is slower to parse
	opt.MaxRetries = -1
	opt.DialerRetries = 1
	opt.DialTimeout = 2 * (lookupTimeout + dialTimeout) // a dial of the primary may first have to ask the Sentinels
	opt.ReadTimeout = cfg.Timeout
	opt.WriteTimeout = cfg.Timeout
	opt.PoolTimeout = cfg.Timeout
	opt.PoolSize = 64                     // exceeds all concurrent pipelines, WAITs and liveness probes
	opt.PipelinePoolSize = -1             // no separate pipeline pool, which would dial again
	opt.MaxIdleConns = maxOverlapping + 1 // concurrent batches and WAITs, plus a renewal
	// Use the connections in rotation and close idle ones, before a firewall forgets them.
	opt.PoolFIFO = true
	opt.ConnMaxIdleTime = time.Minute
	opt.ReadBufferSize = 8 << 10
	opt.WriteBufferSize = 16 << 10
	opt.DisableIdentity = true
	opt.MaintNotificationsConfig = noNotifications()
	return opt, nil
}

// AddrAndDB returns the address of a Redis for display, and the number of its database. The address
// is empty if the client does not reveal it, or if there is no client and the URL does not parse.
func AddrAndDB(rdb redis.UniversalClient, raw string) (addr string, db int) {
	if rdb != nil {
		return userClientAddrAndDB(rdb)
	}
	if opt, err := redisconn.ParseURL(raw); err == nil {
		return redisconn.Address(opt), opt.DB
	}
	return "", 0
}

// UsesCluster reports whether rdb, or else the URL raw, is for a Cluster.
func UsesCluster(rdb redis.UniversalClient, raw string) bool {
	if rdb != nil {
		return clusterOf(rdb) != nil
	}
	opt, err := redisconn.ParseURL(raw)
	return err == nil && opt.IsClusterMode && opt.MasterName == ""
}

// UsesSentinels reports whether rdb, or else the URL raw, finds its primary through Sentinels.
func UsesSentinels(rdb redis.UniversalClient, raw string) bool {
	if rdb != nil {
		inner, _ := unwrap(rdb)
		client, ok := inner.(*redis.Client)
		return ok && client.Options().Addr == failoverAddr
	}
	return redisconn.ListsSentinels(raw)
}

// UsesTLS reports whether url is valid and asks for TLS.
func UsesTLS(url string) bool {
	opt, err := redisconn.ParseURL(url)
	return err == nil && opt.TLSConfig != nil
}

func noNotifications() *maintnotifications.Config {
	return &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}
}

// credentials returns a go-redis credentials provider. The provider returns user and the content of
// the password file that pick selects from f. If that file is not configured, it returns password
// instead.
func credentials(f *redisconn.Files, user, password string, pick func(redisconn.Contents) *string) func() (string, string) {
	return func() (string, string) {
		if p := pick(f.Contents()); p != nil { // the preceding dial has reloaded the files
			return user, *p
		}
		return user, password
	}
}

// newClient returns a client of go-redis for the URL, which Check has accepted.
func (b *Backend) newClient() redis.UniversalClient {
	cfg := &b.cfg
	opt, _ := clientOptions(*cfg)
	b.dialer.lifetime = b.lifetime
	b.dialer.cfg = cfg
	b.dialer.tls = opt.TLSConfig
	opt.TLSConfig = nil
	opt.CredentialsProvider = credentials(cfg.Files, opt.Username, opt.Password, func(c redisconn.Contents) *string { return c.Password })
	switch {
	case opt.MasterName != "":
		return b.newSentinelClient(opt)
	case opt.IsClusterMode:
		opt.Dialer = b.dialer.wrap(func(ctx context.Context, network, addr string) (net.Conn, error) {
			to := target{network: network, addr: addr, server: addr}
			if seed, _, _ := net.SplitHostPort(opt.Addrs[0]); strings.HasPrefix(addr, ":") { // a redirection without a host
				to.addr = net.JoinHostPort(seed, addr[1:])
			}
			if !slices.Contains(opt.Addrs, addr) {
				to.announcer = "the Cluster announces"
			}
			return b.dialer.openLimited(ctx, to)
		})
		return b.newClusterClient(opt)
	}
	opt.Dialer = b.dialer.wrap(func(ctx context.Context, network, addr string) (net.Conn, error) {
		return b.dialer.openLimited(ctx, target{network: network, addr: addr})
	})
	return redis.NewClient(opt.Simple())
}

// newSentinelClient returns a client that dials the server that the Sentinels currently name as the
// primary.
func (b *Backend) newSentinelClient(opt *redis.UniversalOptions) *redis.Client {
	sentinelOpt := *opt.Simple()
	sentinelOpt.Username = ""
	sentinelOpt.Password = ""
	sentinelOpt.CredentialsProvider = credentials(b.cfg.Files, opt.SentinelUsername, opt.SentinelPassword, func(c redisconn.Contents) *string {
		return c.SentinelPassword
	})
	sentinelOpt.DB = 0
	sentinelOpt.PoolSize = 1
	sentinelOpt.ReadTimeout = dialTimeout
	sentinelOpt.WriteTimeout = dialTimeout
	sentinelOpt.Dialer = b.dialer.wrap(func(ctx context.Context, network, addr string) (net.Conn, error) {
		return b.dialer.open(ctx, target{network: network, addr: addr, server: addr})
	})
	b.sentinels = newSentinels(b, opt.MasterName, opt.Addrs, func(addr string) *redis.Client {
		clientOpt := sentinelOpt
		clientOpt.Addr = addr
		clientOpt.MaintNotificationsConfig = noNotifications()
		return redis.NewClient(&clientOpt)
	})
	b.sentinels.serverOptions = *opt.Simple()
	b.sentinels.needsManualSetup = b.dialer.tls != nil || redisconn.HasACLUsers(opt)
	opt.Dialer = b.dialer.wrap(func(ctx context.Context, network, _ string) (net.Conn, error) {
		return b.sentinels.dial(ctx, func(ctx context.Context, primary term) (net.Conn, error) {
			return b.dialer.openLimited(ctx, target{network: network, addr: primary.addr, announcer: sentinelsAnnounce, lifetime: primary})
		})
	})
	return redis.NewClient(opt.Simple())
}
