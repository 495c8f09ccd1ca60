package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/peerhq/peer/cluster/internal/address"
	"github.com/peerhq/peer/cluster/internal/core"
	"github.com/peerhq/peer/cluster/internal/port"
)

// This peer exchanges tables with seeds, and with the members that the core names. An
// attempt succeeds only if another peer answers: a seed that is this peer itself has not
// answered.

const (
	maxContacts = 16              // exchanges for the core at the same time
	resolveFor  = 8 * time.Second // timeout to resolve a seed: a resolver asks its second server after five
	seedsAtOnce = 16              // addresses of one seed dialled at the same time
	misfitShown = 2 * time.Minute // how long there is a warning after a refusal; lost members are dialled more often
)

// seedSlotFor is how long an address of a seed keeps the next one waiting. After all pods were
// replaced DNS lists silent addresses, and a dial's timeout for each 16 of them would add up to 8 s.
const seedSlotFor = 100 * time.Millisecond

var errSelf = errors.New("it leads back to this peer itself: give the address of another one")

// contactAll exchanges tables with the peers at addrs that are not live members. It fails
// if there is no other peer at any of them.
func (c *Cluster) contactAll(addrs []netip.AddrPort) error {
	errs := make([]error, len(addrs))
	var wg sync.WaitGroup
	slots := make(chan struct{}, seedsAtOnce)
	for i, a := range addrs {
		switch {
		case c.isSelf(a):
			errs[i] = errSelf
		case !c.isMember(a, Alive):
			wg.Go(func() {
				slots <- struct{}{}
				release := sync.OnceFunc(func() { <-slots })
				defer release()
				defer time.AfterFunc(seedSlotFor, release).Stop()
				errs[i] = c.exchange(a)
			})
		}
	}
	wg.Wait()
	if slices.Contains(errs, nil) {
		return nil
	}
	if others := slices.DeleteFunc(slices.Clone(errs), func(err error) bool { return errors.Is(err, errSelf) }); len(others) > 0 {
		errs = others
	}
	return address.Several("addresses, none answers", errs)
}

// alone reports whether no other member is alive.
func (c *Cluster) alone() bool { return c.othersAlive() == 0 }

// othersAlive counts the other members that are alive.
func (c *Cluster) othersAlive() (n int) {
	for _, m := range c.View().Members {
		if !m.Self && m.State == Alive {
			n++
		}
	}
	return n
}

// isMember reports whether addr is that of another member in this state.
func (c *Cluster) isMember(addr netip.AddrPort, state State) bool {
	return slices.ContainsFunc(c.View().Members, func(m Member) bool {
		return m.Addr == addr && !m.Self && m.State == state
	})
}

func (c *Cluster) isSelf(addr netip.AddrPort) bool {
	if addr == c.advertised() {
		return true
	}
	bound := c.port.Addr()
	return addr.Port() == bound.Port() && (addr.Addr() == bound.Addr().Unmap() ||
		bound.Addr().IsUnspecified() && addr.Addr().IsLoopback())
}

// contactLater carries out t on a goroutine, unless maxContacts are running. The core asks again
// if it still misses the peer.
func (c *Cluster) contactLater(t core.Contact) {
	addr := t.Addr
	c.mu.Lock()
	_, busy := c.contacting[addr]
	if busy || len(c.contacting) >= maxContacts || c.isSelf(addr) {
		c.mu.Unlock()
		return
	}
	c.contacting[addr] = struct{}{}
	c.mu.Unlock()
	done := func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.contacting, addr)
	}
	if !c.spawn(func() {
		defer done()
		err := c.identify(t)
		if err == nil {
			err = c.exchange(addr)
		}
		if err != nil {
			c.logger.Debug("exchange tables", "addr", addr.String(), "err", err)
		}
	}) {
		done()
	}
}

var errUnrelated = errors.New("a member of another cluster has this address now")

// identify checks that the peer at the address of a lost member is of this cluster, without
// changing anything there.
func (c *Cluster) identify(t core.Contact) error {
	if t.Lost == "" {
		return nil
	}
	state, err := c.port.Pull(t.Addr)
	if err != nil {
		return c.noteMisfit(err)
	}
	frame, _, err := cutFrame(state)
	if err != nil || frame[0] != core.FrameTable {
		return errUnrelated
	}
	table, err := core.ParseTable(frame[1:])
	related := false
	if c.ask(func(k *core.Core) { related = k.Related(t.Lost, table.Recs) }); !related {
		return cmp.Or(err, errUnrelated)
	}
	return nil
}

// noteMisfit records err if it is a refusal because of a key or label, and returns it.
func (c *Cluster) noteMisfit(err error) error {
	if m, ok := errors.AsType[*port.Misfit](err); ok {
		c.misfit.Store(&refusedHere{m, time.Now()})
	}
	return err
}

// exchange exchanges tables with the peer at addr: a push/pull, memberlist's Join.
func (c *Cluster) exchange(addr netip.AddrPort) error {
	if c.isLeaving() {
		return ErrClosed
	}
	if own := c.advertised(); own.Addr().IsLoopback() && !addr.Addr().IsLoopback() {
		if c.chooser.Automatic() {
			return fmt.Errorf("this host has no route to %s yet", addr.Addr())
		}
		return fmt.Errorf("this peer advertises %s, which reaches nobody at %s: %s", own.Addr(), addr, c.addressFix())
	}
	c.exchanges.Add(1)
	defer c.exchanges.Add(-1)
	a := c.port.Attempt()
	defer a.Done()
	if _, err := c.session.Load().ml.Join([]string{a.Name + "/" + addr.String()}); err != nil {
		return c.noteMisfit(a.Explain(addr, err))
	}
	if stateOwner(a.State()) == c.instance() {
		return errSelf
	}
	return nil
}

// refusedHere is the last refusal because of a key or label.
type refusedHere struct {
	*port.Misfit
	at time.Time
}

// misfitWarning returns the warning that this peer has another key or label than the others.
// If it sees members, then the one that refused it differs, unless this peer alone has no key.
func (c *Cluster) misfitWarning(key string) (Warning, bool) {
	m := c.misfit.Load()
	if m == nil || time.Since(m.at) > misfitShown || !(m.Keyless && key == "" || c.alone()) {
		return Warning{}, false
	}
	return Warning{Code: "misfit", Text: m.Text, Fix: m.Fix}, true
}

// JoinOutcome is the result for one address given to Join.
type JoinOutcome struct {
	Addr string
	Err  error // nil if another peer answered
}

// Join exchanges tables with the peers at addrs once, in parallel. The forms of an
// address are those of Config.Seeds. It may be called until Leave or Close. Addresses
// that do not answer are not tried again.
func (c *Cluster) Join(ctx context.Context, addrs []string) []JoinOutcome {
	out := make([]JoinOutcome, len(addrs))
	var wg sync.WaitGroup
	for i, a := range addrs {
		out[i].Addr = a
		wg.Go(func() { out[i].Err = c.joinOne(ctx, a) })
	}
	wg.Wait()
	return out
}

func (c *Cluster) joinOne(ctx context.Context, a string) error {
	c.mu.Lock()
	ended := c.left || c.closed
	c.mu.Unlock()
	if ended {
		return ErrClosed
	}
	s, err := address.ParseSeed(a, address.DefaultPort)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, resolveFor)
	defer cancel()
	addrs, err := s.Resolve(ctx, c.cfg.Resolver)
	if err != nil {
		return err
	}
	if err := c.contactAll(addrs); err != nil {
		if errors.Is(err, errSelf) {
			return fmt.Errorf("%s is this peer itself: give the address of another one", a)
		}
		return err
	}
	return nil
}
