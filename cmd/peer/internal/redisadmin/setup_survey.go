package redisadmin

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/internal/base/redisconn"
	"github.com/peerhq/peer/internal/base/sentinelview"
)

func (a *admin) surveyForSetup(ctx context.Context) report {
	r := a.survey(ctx, scope{viaLoopback: true, inspect: inspectForSetup, servers: func(r report) (addrs []string) {
		for _, h := range r.hosts {
			addrs = append(addrs, h.serverAddr())
		}
		return addrs
	}})
	i := slices.IndexFunc(r.hosts, func(h host) bool { return h.isLocal })
	if i < 0 {
		plain := admin{cfg: a.cfg, opt: &redis.UniversalOptions{}}
		stray := plain.ask(ctx, scope{inspect: readSettings}, endpoint{addr: "127.0.0.1:26379", isSentinel: true})
		r.hasOpenStray = stray.err == nil
		return r
	}
	self := &r.hosts[i]
	r.ownIP = a.findOwnIP(ctx, r, *self)
	self.sentinel.listens = a.listens(ctx, net.JoinHostPort(r.ownIP, portOf(self.sentinel.addr)))
	server := r.servers[self.serverAddr()]
	server.listens = a.listens(ctx, net.JoinHostPort(r.ownIP, redisPort))
	r.servers[server.addr] = server
	return r
}

// exampleName is the name of the primary in the packages' sentinel.conf, which has it at 127.0.0.1.
const exampleName = "mymaster"

// isExample reports whether view is of the packages' example. At the address of a replaced host, the
// other Sentinels correct the example's primary, and 127.0.0.1 then becomes a replica.
func isExample(view sentinelview.View) bool {
	onLoopback := func(i sentinelview.Instance) bool { return i.Addr() == "127.0.0.1:"+redisPort }
	return onLoopback(view.Master) || slices.ContainsFunc(view.Replicas, onLoopback)
}

func inspectForSetup(ctx context.Context, rdb *redis.Client, n *node) error {
	if err := readSettings(ctx, rdb, n); err != nil {
		return err
	}
	if n.isSentinel {
		view, err := redisconn.AskSentinel(ctx, rdb, exampleName)
		n.hasExample = isExample(view)
		if n.view.Master["name"] == exampleName && isExample(n.view) {
			n.view = sentinelview.View{}
		}
		return err
	}
	if !n.isLocal {
		return nil
	}
	clients, err := rdb.ClientList(ctx).Result()
	for client := range strings.Lines(clients) {
		if isApplication(client) {
			n.clients++
		}
	}
	return err
}

// setupClientName tells the connections of a setup from those of an application.
const setupClientName = "peer-redis-setup"

// isApplication reports whether a line of CLIENT LIST is of neither a Sentinel nor a setup. Those name
// themselves right after their login.
func isApplication(client string) bool {
	has := func(fields ...string) bool {
		return slices.ContainsFunc(fields, func(field string) bool { return strings.Contains(client, " "+field) })
	}
	isLoggingIn := has("age=0 ", "age=1 ") && has("cmd=NULL", "cmd=hello", "cmd=auth")
	return !isLoggingIn && !has("name=sentinel-", "name="+setupClientName)
}

// findOwnIP returns the address at which the other hosts of r reach self, or "" if it cannot tell.
func (a *admin) findOwnIP(ctx context.Context, r report, self host) string {
	for _, ip := range self.ips {
		if addr, _ := netip.ParseAddr(ip); slices.Contains(a.cfg.LocalIPs, addr) && !addr.IsLoopback() {
			return ip
		}
	}
	for _, h := range r.hosts {
		if h.isLocal || len(h.ips) == 0 {
			continue
		}
		if conn, err := a.cfg.Dial(ctx, "udp", net.JoinHostPort(h.ips[0], redisPort)); err == nil { // chooses a route, and sends nothing
			conn.Close()
			return hostOf(conn.LocalAddr().String())
		}
	}
	return ""
}
