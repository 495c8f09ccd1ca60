package agent

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/peerhq/peer/internal/base/neterr"
)

// networkPollInterval is how often WaitForNetwork checks the addresses.
const networkPollInterval = 500 * time.Millisecond

// WaitForNetwork waits until this host has the addresses that c listens on, and until c.Advertise
// resolves to an address. Start would fail if it were called earlier. It logs the missing address
// once a minute. It returns only nil or ctx.Err().
func (c Config) WaitForNetwork(ctx context.Context) error {
	c = c.withDefaults()
	for try := 0; ; try++ {
		err := c.missingAddress(ctx)
		if err == nil || ctx.Err() != nil {
			return ctx.Err()
		}
		if try%int(time.Minute/networkPollInterval) == 0 && c.Seams.Logger != nil {
			c.Seams.Logger.Warn("waiting for the network", "missing", err,
				"fix", "if this host will never get that address, correct the setting and restart the agent")
		}
		if c.Seams.AddressMissing != nil {
			c.Seams.AddressMissing(err)
		}
		select {
		case <-ctx.Done():
		case <-time.After(networkPollInterval):
		}
	}
}

// missingAddress returns an error that names the first configured address that this host does not
// have yet, or nil if it has them all.
func (c Config) missingAddress(ctx context.Context) error {
	for _, s := range [][2]string{{"http.addr", c.HTTP.Addr}, {"dns.addr", c.DNS.Addr}, {"consul.addr", c.Consul.Addr}, {"metrics.addr", c.Metrics.Addr}} {
		host, _, err := net.SplitHostPort(s[1])
		if err != nil { // it is not set
			continue
		}
		if l, err := c.Seams.Listen(ctx, "tcp", net.JoinHostPort(host, "0")); err == nil {
			l.Close()
		} else if neterr.AddrNotAvailable(err) || errors.As(err, new(*net.DNSError)) {
			return fmt.Errorf("%s %s: this host has no address %s", s[0], s[1], host)
		}
	}
	return c.cluster(resolved{}).MissingAddress(ctx)
}
