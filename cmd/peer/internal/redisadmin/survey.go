package redisadmin

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/peerhq/peer/internal/base/redisconn"
)

const (
	// dialTimeout lets TCP repeat a lost first packet.
	dialTimeout = 2 * time.Second
	// replyTimeout leaves a server time to write its configuration to a busy disk.
	replyTimeout = 5 * time.Second
)

// A scope says what a survey asks, beyond the Sentinels' views and the primary's INFO.
type scope struct {
	servers     func(report) []string // more servers to ask, given the Sentinels' answers
	viaLoopback bool                  // see endpoint
	passwords   []string              // to try if the configured one is refused
	inspect     func(ctx context.Context, rdb *redis.Client, n *node) error
}

// survey asks the Sentinels in the URL, and then the servers.
func (a *admin) survey(ctx context.Context, sc scope) report {
	r := report{hosts: a.askSentinels(ctx, sc)}
	addrs := sc.servers(r)
	for _, s := range r.monitoring() {
		addrs = append(addrs, s.view.Primary)
	}
	r.servers = a.askServers(ctx, sc, addrs)
	return r
}

// askSentinels asks the Sentinels in the URL at the same time.
func (a *admin) askSentinels(ctx context.Context, sc scope) []host {
	hosts := make([]host, len(a.opt.Addrs))
	var wg sync.WaitGroup
	for i, addr := range a.opt.Addrs {
		wg.Go(func() {
			h := &hosts[i]
			h.name = hostOf(addr)
			h.ips, _ = a.locate(ctx, h.name)
			h.sentinel = a.ask(ctx, sc, endpoint{addr: addr, isSentinel: true, password: a.want.sentinelPassword})
			h.isLocal = h.sentinel.isLocal
		})
	}
	wg.Wait()
	return hosts
}

// askServers asks the servers at addrs at the same time.
func (a *admin) askServers(ctx context.Context, sc scope, addrs []string) map[string]node {
	addrs = slices.Compact(slices.Sorted(slices.Values(addrs)))
	answers := make([]node, len(addrs))
	var wg sync.WaitGroup
	for i, addr := range addrs {
		wg.Go(func() { answers[i] = a.ask(ctx, sc, endpoint{addr: addr, password: a.want.password}) })
	}
	wg.Wait()
	servers := map[string]node{}
	for _, n := range answers {
		servers[n.addr] = n
	}
	return servers
}

// locate returns the addresses of a host, and whether it is this one. Debian gives a host's own name a
// loopback address.
func (a *admin) locate(ctx context.Context, name string) (ips []string, isLocal bool) {
	found, _ := a.cfg.Lookup(ctx, "ip", name) // the dial reports an error
	for _, ip := range found {
		ip = ip.Unmap()
		ips = append(ips, ip.String())
		isLocal = isLocal || ip.IsLoopback() || slices.Contains(a.cfg.LocalIPs, ip)
	}
	return ips, isLocal
}

// IsOneOfSeveralHosts reports whether the URL lists both this host and another.
func (a *admin) IsOneOfSeveralHosts(ctx context.Context) bool {
	local := 0
	for _, addr := range a.opt.Addrs {
		if _, isLocal := a.locate(ctx, hostOf(addr)); isLocal {
			local++
		}
	}
	return local > 0 && local < len(a.opt.Addrs)
}

// ask returns what the server or Sentinel at e says about itself.
func (a *admin) ask(ctx context.Context, sc scope, e endpoint) node {
	n := node{endpoint: e, label: "Redis on " + strings.TrimSuffix(e.addr, ":"+redisPort)}
	if e.isSentinel {
		n.label = "Sentinel on " + strings.TrimSuffix(e.addr, ":26379")
	}
	_, n.isLocal = a.locate(ctx, hostOf(e.addr))
	n.viaLoopback = n.isLocal && sc.viaLoopback
	for _, password := range append([]string{e.password}, sc.passwords...) {
		n.password = password
		n.err = a.read(ctx, sc, &n)
		if !redis.IsAuthError(n.err) {
			break
		}
	}
	n.denied = redis.IsAuthError(n.err) || redis.IsPermissionError(n.err)
	return n
}

func (a *admin) read(ctx context.Context, sc scope, n *node) error {
	rdb, err := a.connect(ctx, n.endpoint)
	if err != nil {
		return err
	}
	defer rdb.Close()
	if n.isSentinel {
		n.view, err = redisconn.AskSentinel(ctx, rdb, a.want.name)
	} else {
		n.info, err = readInfo(ctx, rdb)
	}
	if err != nil || sc.inspect == nil {
		return err
	}
	return sc.inspect(ctx, rdb, n)
}

func readInfo(ctx context.Context, rdb *redis.Client) (map[string]string, error) {
	text, err := rdb.Info(ctx).Result()
	return parseInfo(text), err
}

func parseInfo(text string) map[string]string {
	info := map[string]string{}
	for line := range strings.Lines(text) {
		field, value, _ := strings.Cut(strings.TrimSpace(line), ":")
		info[field] = value
	}
	return info
}

// readSettings adds to n what only an administrator may read.
func readSettings(ctx context.Context, rdb *redis.Client, n *node) error {
	var err error
	if n.isSentinel {
		n.info, err = readInfo(ctx, rdb)
	}
	if err != nil || n.checkVersion() != nil { // the plan refuses an old version
		return err
	}
	pipe := rdb.Pipeline()
	users := pipe.ACLList(ctx)
	config := redis.NewMapStringStringCmd(ctx, "CONFIG", "GET", "*")
	id := redis.NewStringCmd(ctx, "SENTINEL", "MYID")
	primaries := redis.NewMapStringStringSliceCmd(ctx, "SENTINEL", "MASTERS")
	if n.isSentinel {
		config = redis.NewMapStringStringCmd(ctx, "SENTINEL", "CONFIG", "GET", "sentinel-pass")
		_ = pipe.BatchProcess(ctx, id, primaries) // only queues them
	}
	_ = pipe.Process(ctx, config)
	_, err = pipe.Exec(ctx)
	n.users = users.Val()
	n.config = config.Val()
	n.id = id.Val()
	for _, primary := range primaries.Val() {
		n.watched = append(n.watched, primary["name"])
	}
	return err
}

// listens reports whether something accepts connections at addr.
func (a *admin) listens(ctx context.Context, addr string) bool {
	conn, err := a.dial(ctx, addr)
	return err == nil && conn.Close() == nil
}

func (a *admin) dial(ctx context.Context, addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	return a.cfg.Dial(ctx, "tcp", addr)
}

// connect returns a client with a single connection to e. It never reconnects, and never repeats a command.
func (a *admin) connect(ctx context.Context, e endpoint) (*redis.Client, error) {
	addr := e.addr
	if loopback := loopbackOf(addr); e.viaLoopback && a.listens(ctx, loopback) {
		addr = loopback
	}
	conn, err := a.dial(ctx, addr)
	if opErr, ok := errors.AsType[*net.OpError](err); ok {
		err = opErr.Err // the caller names the address
	}
	if err != nil {
		return nil, err
	}
	if a.opt.TLSConfig != nil {
		cfg := a.opt.TLSConfig.Clone()
		cfg.ServerName = cmp.Or(a.cfg.ServerName, hostOf(e.addr))
		conn = tls.Client(conn, cfg)
	}
	user := a.opt.Username
	if e.isSentinel {
		user = a.opt.SentinelUsername
	}
	return redis.NewClient(&redis.Options{
		Addr: addr, Username: user, Password: e.password, DB: e.db, ClientName: a.clientName,
		Dialer:   func(context.Context, string, string) (net.Conn, error) { return conn, nil },
		Protocol: 2, MaxRetries: -1, PoolSize: 1, PipelinePoolSize: -1, ReadTimeout: replyTimeout, ContextTimeoutEnabled: true,
		DisableIdentity: true, MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	}), nil
}
