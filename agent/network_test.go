package agent_test

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/cluster"
)

// lateNetwork simulates a network that comes up late. Until the time up, only loopback is available
// and name resolution fails.
type lateNetwork struct {
	cluster.Network
	cluster.Resolver
	up time.Time
}

type idleListener struct{ net.Listener }

func (idleListener) Close() error { return nil }

func (n lateNetwork) Listen(addr netip.AddrPort) (net.Listener, error) {
	if time.Now().Before(n.up) && !addr.Addr().IsLoopback() {
		return nil, syscall.EADDRNOTAVAIL
	}
	return idleListener{}, nil
}

func (n lateNetwork) LookupNetIP(_ context.Context, _, name string) ([]netip.Addr, error) {
	if time.Now().Before(n.up) {
		return nil, &net.DNSError{Name: name, Err: "server misbehaving"}
	}
	return []netip.Addr{netip.MustParseAddr("10.0.0.5")}, nil
}

func TestWaitForNetworkBlocksUntilConfiguredAddressesExist(t *testing.T) {
	const up, patience = 90 * time.Second, 150 * time.Second
	for _, tt := range []struct {
		missing string // the text expected in the log
		edit    func(*agent.Config)
		took    time.Duration
		lines   int
	}{
		{"nothing", func(*agent.Config) {}, 0, 0},
		{"bind 10.0.0.5:7946", func(c *agent.Config) { c.Bind = "10.0.0.5:7946" }, up, 2},
		{"lookup me.test", func(c *agent.Config) { c.Advertise = "me.test" }, up, 2},
		{"http.addr 10.0.0.5:7980", func(c *agent.Config) {
			c.HTTP.Addr = "10.0.0.5:7980"
			c.HTTP.Insecure = true
		}, up, 2},
		{"dns.addr 10.0.0.5:53", func(c *agent.Config) {
			c.DNS.Addr = "10.0.0.5:53"
			c.DNS.Insecure = true
		}, up, 2},
		{"metrics.addr 10.0.0.5:7981", func(c *agent.Config) { c.Metrics.Addr = "10.0.0.5:7981" }, up, 2},
		{"nosuch0", func(c *agent.Config) { c.Bind = `{{ GetInterfaceIP "nosuch0" }}:7946` }, patience, 3},
	} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			began := time.Now()
			network := lateNetwork{up: began.Add(up)}
			c := agent.DefaultConfig()
			c.Name = "a"
			c.Insecure = true
			c.Seams.Network = network
			c.Seams.Resolver = network
			c.Seams.Logger = hclog.New(&hclog.LoggerOptions{Output: &log})
			c.Seams.Listen = func(_ context.Context, _, addr string) (net.Listener, error) {
				return network.Listen(netip.MustParseAddrPort(addr))
			}
			tt.edit(&c)
			if err := c.Validate(); err != nil {
				t.Errorf("Validate while %s is missing = %v, want nil", tt.missing, err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			err := c.WaitForNetwork(ctx)
			if took := time.Since(began); took != tt.took || errors.Is(err, context.DeadlineExceeded) != (took == patience) {
				t.Errorf("missing %s: WaitForNetwork = %v after %v, want it to return after %v", tt.missing, err, took, tt.took)
			}
			if n := strings.Count(log.String(), tt.missing); n != tt.lines {
				t.Errorf("%s is in the log %d times, want %d:\n%s", tt.missing, n, tt.lines, &log)
			}
		})
	}
}
