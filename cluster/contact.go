package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/peerhq/peer/cluster/internal/address"
	"github.com/peerhq/peer/cluster/internal/port"
)

// This peer exchanges tables with seeds, which are resolved again for as long as it runs,
// and with the members that the core names. An attempt succeeds only if another peer
// answers: a seed that is this peer itself has not answered.

const (
	maxContacts = 16                     // exchanges for the core at the same time
	seedFirst   = 250 * time.Millisecond // after the first failure; doubles up to seedMost
	seedMost    = 2 * time.Second        // between two tries of a seed that does not answer
	seedsLogged = time.Second            // after the first failure, so that one line tells of all
	seedRecheck = 30 * time.Second       // between two tries of a seed that answered, which may stand for other peers by then
	resolveFor  = 8 * time.Second        // timeout to resolve a seed: a resolver asks its second server after five
	seedsAtOnce = 16                     // addresses of one seed dialled at the same time
	misfitShown = 2 * time.Minute        // how long there is a warning after a refusal; lost members are dialled more often
)

var errSelf = errors.New("it leads back to this peer itself: give the address of another one")

// SeedStat is the state of one configured seed.
type SeedStat struct {
	Addr   string
	LastOK time.Time // when another peer last answered; zero if none has
	Err    error     // of the last attempt, nil if it succeeded
}

// seedList is the list of configured seeds.
type seedList struct {
	wake chan struct{} // signals that seeds may be due

	mu      sync.Mutex
	list    []*seedState
	logging bool // logFailedSeeds runs
}

type seedState struct {
	seed    address.Seed
	tried   time.Time
	next    time.Time
	backoff time.Duration
	busy    bool
	lastOK  time.Time
	lastErr error

	unlogged bool // lastErr is new and not logged yet
}

func newSeedList(seeds []address.Seed) *seedList {
	l := &seedList{wake: make(chan struct{}, 1)}
	for _, s := range seeds {
		l.list = append(l.list, &seedState{seed: s})
	}
	return l
}

// addrs returns the seeds that are IP addresses.
func (l *seedList) addrs() (out []netip.Addr) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.list {
		if a := s.seed.Addr(); a.IsValid() {
			out = append(out, a.Unmap())
		}
	}
	return out
}

// replace replaces the list. Seeds that were in the old list keep their state.
func (l *seedList) replace(seeds []address.Seed) {
	l.mu.Lock()
	defer l.mu.Unlock()
	old := l.list
	l.list = nil
	for _, s := range seeds {
		i := slices.IndexFunc(old, func(o *seedState) bool { return o.seed == s })
		if i >= 0 {
			l.list = append(l.list, old[i])
		} else {
			l.list = append(l.list, &seedState{seed: s})
		}
	}
}

func (s *seedState) isSelf() bool { return errors.Is(s.lastErr, errSelf) }

// others reports whether any seed may be another peer. The caller holds l.mu.
func (l *seedList) others() bool {
	return slices.ContainsFunc(l.list, func(s *seedState) bool { return !s.isSelf() })
}

// kick makes followSeeds look for seeds that are due.
func (l *seedList) kick() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// stats returns the state of the seeds. It omits those that are this peer itself, unless
// there are no others, because all hosts may have the same list.
func (l *seedList) stats() (out []SeedStat) {
	l.mu.Lock()
	defer l.mu.Unlock()
	others := l.others()
	for _, s := range l.list {
		if others && s.isSelf() {
			continue
		}
		out = append(out, SeedStat{Addr: s.seed.String(), LastOK: s.lastOK, Err: s.lastErr})
	}
	return out
}

// SetSeeds replaces Config.Seeds. New ones are tried at once. If a seed does not parse,
// it returns an error and changes nothing.
func (c *Cluster) SetSeeds(seeds []string) error {
	list, err := parseSeeds(seeds)
	if err != nil {
		return err
	}
	c.seeds.replace(list)
	c.seeds.kick()
	return nil
}

func parseSeeds(seeds []string) ([]address.Seed, error) {
	var out []address.Seed
	for _, s := range seeds {
		p, err := address.ParseSeed(s, address.DefaultPort)
		if err != nil {
			return nil, err
		}
		out = append(out, p)
	}
	return out, nil
}

// followSeeds tries the seeds that are due until Leave or Close.
func (c *Cluster) followSeeds() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-c.closing:
			return
		case <-c.leaving:
			return
		case <-c.seeds.wake:
		case <-timer.C:
		}
		timer.Reset(c.seedsDue(time.Now()))
	}
}

// logFailedSeeds waits for seedsLogged and writes one line about all seeds that have
// failed by then, because hundreds may be down at once.
func (c *Cluster) logFailedSeeds() {
	select {
	case <-c.closing:
		return
	case <-time.After(seedsLogged):
	}
	l := c.seeds
	l.mu.Lock()
	l.logging = false
	var failed []string
	var first error
	for _, s := range l.list {
		if s.unlogged && !(s.isSelf() && l.others()) { // all hosts may have the same list
			failed = append(failed, s.seed.String())
			first = cmp.Or(first, s.lastErr)
		}
		s.unlogged = false
	}
	l.mu.Unlock()
	switch n := len(failed); n {
	case 0:
	case 1:
		c.logger.Warn("seed does not answer, trying on", "seed", failed[0], "err", first)
	default:
		c.logger.Warn("seeds do not answer, trying on", "count", n, "seeds", strings.Join(failed[:min(3, n)], ", "), "err", first)
	}
}

// seedsDue tries the seeds that are due, and returns the time until the next one is.
func (c *Cluster) seedsDue(now time.Time) time.Duration {
	alone := c.alone()
	l := c.seeds
	l.mu.Lock()
	defer l.mu.Unlock()
	wait := time.Minute
	for _, s := range l.list {
		if s.busy {
			continue
		}
		if again := s.tried.Add(seedMost); alone && s.next.After(again) {
			s.next = again // it answered before, but no other member is left
		}
		if d := s.next.Sub(now); d > 0 {
			wait = min(wait, d)
			continue
		}
		s.busy = true
		c.spawn(func() {
			err := c.trySeed(s.seed)
			c.seedTried(s, err)
			l.kick()
		})
	}
	return wait
}

// seedTried records the result of a try, and schedules the next one.
func (c *Cluster) seedTried(s *seedState, err error) {
	l := c.seeds
	l.mu.Lock()
	now := time.Now()
	news := s.tried.IsZero() || !address.SameFailure(s.lastErr, err) // log only changes
	s.busy, s.tried, s.lastErr = false, now, err
	if err == nil {
		s.backoff, s.lastOK, s.next = 0, c.cfg.Now(), now.Add(jitter(seedRecheck))
	} else {
		s.backoff = min(max(2*s.backoff, seedFirst), seedMost)
		s.next = now.Add(jitter(s.backoff))
	}
	news = news && !errors.Is(err, ErrClosed)
	s.unlogged = err != nil && (news || s.unlogged)
	start := s.unlogged && !l.logging
	l.logging = l.logging || start
	l.mu.Unlock()
	if start {
		c.spawn(c.logFailedSeeds)
	}
	if news && err == nil {
		c.logger.Info("seed answered", "seed", s.seed.String())
	}
}

// jitter returns a random duration between 3/4 and 5/4 of d.
func jitter(d time.Duration) time.Duration { return d*3/4 + rand.N(d/2+1) }

// trySeed exchanges tables with the peers at a seed's addresses that are no live members
// yet.
func (c *Cluster) trySeed(s address.Seed) error {
	ctx, cancel := context.WithTimeout(c.port.Context(), resolveFor)
	defer cancel()
	addrs, err := s.Resolve(ctx, c.cfg.Resolver)
	if err != nil {
		return err
	}
	return c.contactAll(addrs)
}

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
		case !c.isLive(a):
			wg.Go(func() {
				slots <- struct{}{}
				defer func() { <-slots }()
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
func (c *Cluster) alone() bool {
	for _, m := range c.View().Members {
		if !m.Self && m.State == Alive {
			return false
		}
	}
	return true
}

// isLive reports whether addr is that of another member that is alive.
func (c *Cluster) isLive(addr netip.AddrPort) bool {
	return slices.ContainsFunc(c.View().Members, func(m Member) bool {
		return m.Addr == addr && !m.Self && m.State == Alive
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

// contactLater exchanges tables with the peer at addr on a goroutine, unless maxContacts
// are running. The core asks again if it still misses the peer.
func (c *Cluster) contactLater(addr netip.AddrPort) {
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
		if err := c.exchange(addr); err != nil {
			c.logger.Debug("exchange tables", "addr", addr.String(), "err", err)
		}
	}) {
		done()
	}
}

// exchange exchanges tables with the peer at addr: a push/pull, memberlist's Join.
func (c *Cluster) exchange(addr netip.AddrPort) error {
	if c.isLeaving() {
		return ErrClosed
	}
	if own := c.advertised(); own.Addr().IsLoopback() && !addr.Addr().IsLoopback() {
		return fmt.Errorf("this peer advertises %s, which reaches nobody at %s: %s", own.Addr(), addr, c.addressFix())
	}
	c.exchanges.Add(1)
	defer c.exchanges.Add(-1)
	a := c.port.Attempt()
	defer a.Done()
	if _, err := c.session.Load().ml.Join([]string{a.Name + "/" + addr.String()}); err != nil {
		err = a.Explain(addr, err)
		if m, ok := errors.AsType[*port.Misfit](err); ok {
			c.misfit.Store(&refusedHere{m, time.Now()})
		}
		return err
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
