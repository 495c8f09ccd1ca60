package cluster

import (
	"context"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"github.com/peerhq/peer/cluster/internal/address"
	"github.com/peerhq/peer/internal/base/naming"
	"github.com/peerhq/peer/internal/base/neterr"
)

const (
	// firstLookup is how long Start waits for the names of the seeds. Those that take longer
	// correct the address before they are contacted.
	firstLookup = 250 * time.Millisecond
	// addressFresh is how long a choice serves further seeds: hundreds may be due at once.
	addressFresh = 200 * time.Millisecond
)

func adviseAdvertise() string {
	return "set " + naming.Advertise() + " to an address that other hosts can reach"
}

// chooser chooses the address to advertise.
type chooser struct {
	mu sync.Mutex // held from a choice until the session has its address
	address.Chooser
	checked time.Time
}

// validateBind accepts a template that gives no address yet. It refuses an unencrypted gossip
// port beyond loopback: one forged packet poisons memberlist's table, and a few hundred
// connections exhaust its memory.
func (c Config) validateBind() error {
	bind, err := address.ParseBind(c.Bind)
	switch {
	case err != nil && !address.IsMissing(err):
		return err
	case len(c.Keys) > 0 || c.Insecure || bind.Addr().IsLoopback():
		return nil
	}
	return fmt.Errorf("bind %s without a gossip key: anybody who reaches the port could forge members; make a key with `peer keygen` and pass it with %s, or bind 127.0.0.1, or %s on a network you trust",
		c.Bind, naming.KeyFile(), naming.Choose("set Config.Insecure", "pass --gossip-insecure"))
}

// MissingAddress returns why Start would fail only because the network is not there yet: Bind
// is not an address of this host, a template gives no address, or the name in Advertise does
// not resolve. A program that starts at boot can wait until it returns nil. Other mistakes
// are left to Validate and Start.
func (c Config) MissingAddress(ctx context.Context) error {
	c, _ = c.withKeyFile() // Start reports the error
	c = c.withDefaults()
	bind, err := address.ParseBind(c.Bind)
	if err == nil {
		if l, err := c.Network.Listen(netip.AddrPortFrom(bind.Addr(), 0)); err == nil {
			l.Close()
		} else if neterr.AddrNotAvailable(err) {
			return fmt.Errorf("bind %s: this host has no address %s", bind, bind.Addr())
		}
		if host, _, _ := address.SplitAdvertise(c.Advertise); host != "" {
			_, err = (&address.Chooser{Bind: bind.Addr(), Advertise: host, Resolver: c.Resolver}).Choose(ctx, address.Peers{})
		}
	}
	if address.IsMissing(err) {
		return err
	}
	return nil
}

// chooseAddress chooses the address to advertise, and stores it in a first session.
func (ss *sessions) chooseAddress(inst Instance, bind netip.Addr, members []netip.Addr) error {
	host, number, err := address.SplitAdvertise(ss.cfg.Advertise)
	if err != nil {
		return err
	}
	ss.chooser.Chooser = address.Chooser{Bind: bind, Advertise: host, Resolver: ss.cfg.Resolver}
	if ss.chooser.Automatic() {
		ctx, cancel := context.WithTimeout(context.Background(), firstLookup)
		defer cancel()
		ss.joiner.ResolveSeeds(ctx)
	}
	_, seeds := ss.joiner.SeedAddrs()
	choice, err := ss.chooser.Choose(context.Background(), address.Peers{Seeds: seeds, Members: members})
	if err != nil {
		return err
	}
	if number == 0 {
		number = ss.port.Addr().Port()
	}
	ss.session.Store(&session{instance: inst, addr: netip.AddrPortFrom(choice.Addr, number)})
	ss.warn("advertise", choice.Warning, adviseAdvertise())
	return nil
}

// checkAddress chooses the address again. It starts a new session if that has changed, if the
// instance is spent, or if it must be greater than senior. The caller holds c.chooser.mu.
func (ss *sessions) checkAddress(spent bool, senior Instance) {
	var p address.Peers
	if ss.chooser.Automatic() {
		p.Answered, p.Seeds = ss.joiner.SeedAddrs()
		for _, m := range ss.view.Load().Members {
			if m.Self {
				continue
			}
			if p.Members = append(p.Members, m.Addr.Addr()); m.State == Alive {
				p.Alive = append(p.Alive, m.Addr.Addr())
			}
		}
	}
	ss.chooser.checked = time.Now()
	choice, err := ss.chooser.Choose(ss.port.Context(), p)
	if err != nil {
		ss.logger.Debug("failed to find an address to advertise", "err", err)
	}
	ss.warn("advertise", choice.Warning, adviseAdvertise())
	if choice.Addr == ss.advertised().Addr() && !spent && senior == 0 {
		return
	}
	if err := ss.move(choice.Addr, senior); err != nil {
		ss.logger.Error("failed to rejoin as a new instance", "addr", choice.Addr.String(), "err", err, "fix", "restart this agent")
	}
}

// checkAddressBeforeJoin keeps a seed from being told a guess that a new route, or the new
// addresses of that seed, have just proved wrong.
func (ss *sessions) checkAddressBeforeJoin(seedChanged bool) {
	if !ss.chooser.Automatic() {
		return
	}
	ss.chooser.mu.Lock()
	defer ss.chooser.mu.Unlock()
	if seedChanged || time.Since(ss.chooser.checked) >= addressFresh {
		ss.checkAddress(false, 0)
	}
}

// addressFix returns what to do if others cannot reach this peer's address.
func (ss *sessions) addressFix() string {
	if !ss.chooser.Bind.IsLoopback() {
		return adviseAdvertise()
	}
	status := ss.keys.Status()
	return ss.cfg.loopbackFix(status.Encrypted && !ss.cfg.isLoopbackKey(status.Primary))
}

// loopbackFix is addressFix for a peer on loopback. That is the default without a key, so Bind may
// not be the cause.
func (c Config) loopbackFix(encrypted bool) string {
	const cause = "it accepts only local connections: "
	switch {
	case encrypted:
		return cause + "start it without a loopback " + naming.Bind()
	case c.Insecure:
		return cause + "set " + naming.Bind() + " to an address that other hosts can reach, such as " + DefaultBind(true)
	case c.Bind == DefaultBind(false):
		return "without a gossip key " + cause + "give it the cluster's key with " + naming.KeyFile()
	}
	return cause + "start it without a loopback " + naming.Bind() + ", and with the cluster's gossip key (" + naming.KeyFile() + ")"
}
