package doctor

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/base/neterr"
	"github.com/peerhq/peer/internal/base/warning"
)

const (
	// listenerDialTimeout bounds one dial. Only addresses of this host are dialled, so only a
	// firewall or a full listen backlog can cause a delay.
	listenerDialTimeout = 500 * time.Millisecond
	// listenerCheckTimeout bounds all dials of one check together.
	listenerCheckTimeout = 5 * time.Second
)

// A listenerChecker tests whether this host's service instances listen at their announced
// addresses. It dials only addresses of this host.
type listenerChecker struct {
	// dial opens a connection. If it is nil, a net.Dialer is used.
	dial func(ctx context.Context, network, addr string) (net.Conn, error)
	// hostAddrs are the IP addresses of this host.
	hostAddrs []netip.Addr
}

// hostAddrs returns the addresses of this host that can be dialled without an IPv6 zone, that is,
// all except link-local ones.
func hostAddrs() (own []netip.Addr) {
	all, _ := net.InterfaceAddrs() // on error no instance is tested
	for _, a := range all {
		if p, err := netip.ParsePrefix(a.String()); err == nil && !p.Addr().IsLinkLocalUnicast() {
			own = append(own, p.Addr())
		}
	}
	return own
}

// check adds a finding for each instance that receives traffic and whose port is closed at its
// announced address, but open at another address of this host. If the port is closed everywhere it
// adds a note, because the instance may serve UDP only.
func (l listenerChecker) check(ctx context.Context, d *diagnosis, instances []api.Service) {
	ctx, cancel := context.WithTimeout(ctx, listenerCheckTimeout)
	defer cancel()
	for _, s := range instances {
		ip, err := netip.ParseAddr(s.Addr)
		if err != nil || !slices.Contains(l.hostAddrs, ip) || s.Draining || s.Health == api.HealthCritical {
			continue
		}
		announced := netip.AddrPortFrom(ip, s.Port)
		if !neterr.Refused(l.connect(ctx, announced)) {
			continue
		}
		about := "service " + s.Name
		openIndex := slices.IndexFunc(l.hostAddrs, func(other netip.Addr) bool {
			return other != ip && l.connect(ctx, netip.AddrPortFrom(other, s.Port)) == nil
		})
		if openIndex < 0 {
			d.addNote(about, "the instance %s is announced at %s, where nothing accepts TCP: unless it serves UDP only, start it or correct its port",
				s.ID, announced)
			continue
		}
		fix := fmt.Sprintf("make the service listen on %s too", ip)
		if l.hostAddrs[openIndex].IsLoopback() {
			fix += ", or register it with `--local` if only this host uses it"
		} else {
			fix += fmt.Sprintf(", or announce %s: with `advertise` for the whole host, or with the service's `addr` (`--at`)", l.hostAddrs[openIndex])
		}
		d.addFinding(about, warning.ServiceAddress,
			fmt.Sprintf("the instance %s is announced at %s, which refuses connections; its port is open at %s", s.ID, announced, l.hostAddrs[openIndex]), fix)
	}
}

// connect opens a TCP connection to addr, and closes it.
func (l listenerChecker) connect(ctx context.Context, addr netip.AddrPort) error {
	ctx, cancel := context.WithTimeout(ctx, listenerDialTimeout)
	defer cancel()
	dial := l.dial
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	c, err := dial(ctx, "tcp", addr.String())
	if err == nil {
		_ = c.Close()
	}
	return err
}
