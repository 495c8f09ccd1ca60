package backend

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"time"
)

const (
	// lookupTimeout allows for one retry. By default, a resolver repeats a lost query, or turns to
	// its second server, after 5 seconds.
	lookupTimeout = 8 * time.Second
	// nextAddrDelay is the head start of each address over the next, as in net.Dialer.FallbackDelay.
	nextAddrDelay = 300 * time.Millisecond
)

// LookupHost resolves host as a net.Dialer does. Unlike LookupNetIP, it keeps IPv6 zones.
func LookupHost(ctx context.Context, host string) ([]netip.Addr, error) {
	found, err := net.DefaultResolver.LookupIPAddr(ctx, host)
	var addrs []netip.Addr
	for _, ip := range found {
		addr, _ := netip.AddrFromSlice(ip.IP)
		addrs = append(addrs, addr.Unmap().WithZone(ip.Zone))
	}
	return addrs, err
}

func (d *dialer) lookup(ctx context.Context, host string) ([]netip.Addr, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	return d.cfg.Lookup(ctx, host)
}

// resolve returns the addresses to dial for a target. A net.Dialer could resolve the name itself,
// but it has only one timeout for the lookup and the connection together.
func (d *dialer) resolve(ctx context.Context, to target) ([]string, error) {
	host, port, _ := net.SplitHostPort(to.addr)
	_, notIP := netip.ParseAddr(host)
	isName := to.network != "unix" && host != "" && notIP != nil
	if !isName || d.cfg.Lookup == nil {
		return []string{to.addr}, nil
	}
	d.resolving.Add(1)
	defer d.resolving.Add(-1)
	ips, err := d.lookup(ctx, host)
	if err != nil {
		return nil, err
	}
	if len(ips) == 0 {
		return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	}
	var addrs []string
	for _, ip := range ips {
		addrs = append(addrs, net.JoinHostPort(ip.String(), port))
	}
	return addrs, nil
}

// TimeoutFix returns the advice for a call that has timed out, which may be sooner than its lookup.
func (b *Backend) TimeoutFix() string {
	if b.dialer.resolving.Load() > 0 && len(b.dialer.all()) == 0 {
		return dnsFix
	}
	return timeoutFix
}

// dialAny returns a connection to one of addrs, or else the error of the first. It turns to the
// others as soon as the first has failed, or has had its head start.
func dialAny(ctx context.Context, dial dialFunc, network string, addrs []string) (net.Conn, error) {
	if len(addrs) == 1 {
		return dial(ctx, network, addrs[0])
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	firstFailed := make(chan struct{})
	var fallback net.Conn
	var others sync.WaitGroup
	others.Go(func() {
		if !sleep(ctx, nextAddrDelay, firstFailed) {
			return
		}
		conn, err := dialAny(ctx, dial, network, addrs[1:])
		if err == nil {
			fallback = conn
			cancel()
		}
	})
	conn, err := dial(ctx, network, addrs[0])
	if err == nil {
		cancel()
	} else {
		close(firstFailed)
	}
	others.Wait()
	if fallback == nil {
		return conn, err
	}
	if err == nil {
		conn.Close()
	}
	return fallback, nil
}
