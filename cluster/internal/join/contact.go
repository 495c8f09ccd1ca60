package join

import (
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
	"github.com/peerhq/peer/cluster/internal/text"
)

const (
	maxContacts        = 16              // exchanges for the core at the same time
	maxUnrelatedLogs   = 256             // addresses that logUnrelated tells of
	resolveTimeout     = 8 * time.Second // timeout to resolve a seed: a resolver asks its second server after five
	maxSeedDials       = 16              // addresses of one seed dialled at the same time
	mismatchWarningTTL = 2 * time.Minute // how long there is a warning after a refusal; lost members are dialled more often
)

// seedSlotTimeout is how long an address of a seed keeps the next one waiting. After all pods were
// replaced DNS lists silent addresses, and a dial's timeout for each 16 of them would add up to 8 s.
const seedSlotTimeout = 100 * time.Millisecond

// ErrUnrelated is the result of Host.Identify for a peer that may be of another cluster.
var ErrUnrelated = errors.New("a member of another cluster has this address now")

// ErrSelf is the result of an exchange in which this peer itself has answered.
var ErrSelf error = &text.Explained{What: "it leads back to this peer itself", Why: "give the address of another one"}

// contactAll exchanges tables with the peers at addrs that are not live members. It fails
// if there is no other peer at any of them.
func (j *Joiner) contactAll(addrs []netip.AddrPort) error {
	errs := make([]error, len(addrs))
	var wg sync.WaitGroup
	slots := make(chan struct{}, maxSeedDials)
	for i, a := range addrs {
		switch {
		case j.host.IsSelf(a):
			errs[i] = ErrSelf
		case !j.host.IsMember(a, core.Alive):
			wg.Go(func() {
				slots <- struct{}{}
				release := sync.OnceFunc(func() { <-slots })
				defer release()
				defer time.AfterFunc(seedSlotTimeout, release).Stop()
				errs[i] = j.exchange(a)
			})
		}
	}
	wg.Wait()
	if slices.Contains(errs, nil) {
		return nil
	}
	if others := slices.DeleteFunc(slices.Clone(errs), func(err error) bool { return errors.Is(err, ErrSelf) }); len(others) > 0 {
		errs = others
	}
	return address.Several("addresses, none answers", errs)
}

// ContactLater carries out t on a goroutine, unless maxContacts are running. The core asks again
// if it still misses the peer.
func (j *Joiner) ContactLater(contact core.Contact) {
	addr := contact.Addr
	j.mu.Lock()
	_, busy := j.contacting[addr]
	if busy || len(j.contacting) >= maxContacts || j.host.IsSelf(addr) {
		j.mu.Unlock()
		return
	}
	j.contacting[addr] = struct{}{}
	j.mu.Unlock()
	done := func() {
		j.mu.Lock()
		defer j.mu.Unlock()
		delete(j.contacting, addr)
	}
	if !j.host.Spawn(func() {
		defer done()
		err := j.identify(contact)
		if err == nil {
			err = j.exchange(addr)
		}
		if err != nil {
			j.host.Logger().Debug("exchange tables", "addr", addr.String(), "err", err)
		}
	}) {
		done()
	}
}

// identify checks that the peer at the address of a lost member is of this cluster.
func (j *Joiner) identify(contact core.Contact) error {
	if contact.Lost == "" {
		return nil
	}
	err := j.host.Identify(contact)
	if errors.Is(err, ErrUnrelated) {
		// A seed is trusted, but its name may stand for another address by now. Its try tells.
		j.scheduleWithin(0, func(s *seedState) bool { return slices.Contains(s.addrs, contact.Addr) })
		j.logUnrelated(contact)
	}
	return j.recordMismatch(err)
}

// logUnrelated tells once for each address why the peer there is left alone.
func (j *Joiner) logUnrelated(contact core.Contact) {
	j.mu.Lock()
	first := len(j.unrelatedLogged) < maxUnrelatedLogs && !slices.Contains(j.unrelatedLogged, contact.Addr)
	if first {
		j.unrelatedLogged = append(j.unrelatedLogged, contact.Addr)
	}
	j.mu.Unlock()
	if first {
		j.host.Logger().Info("an unknown peer has the address of a lost member, and is joined only if that is a seed",
			"member", contact.Lost, "addr", contact.Addr.String(), "fix", "if it belongs to this cluster, run peer join "+contact.Addr.String())
	}
}

// recordMismatch records err if it is a refusal because of a key or label, and returns it.
func (j *Joiner) recordMismatch(err error) error {
	if m, ok := errors.AsType[*port.Misfit](err); ok {
		j.lastMismatch.Store(&mismatch{m, time.Now()})
	}
	return err
}

// exchange exchanges tables with the peer at addr.
func (j *Joiner) exchange(addr netip.AddrPort) error {
	if j.host.IsLeaving() {
		return j.cfg.ErrClosed
	}
	j.exchanges.Add(1)
	defer j.exchanges.Add(-1)
	return j.recordMismatch(j.host.Exchange(addr))
}

// Exchanging reports whether an exchange of tables is in progress.
func (j *Joiner) Exchanging() bool { return j.exchanges.Load() > 0 }

// mismatch is the last refusal because of a key or label.
type mismatch struct {
	*port.Misfit
	at time.Time
}

// Misfit returns the recent refusal that shows that this peer has another key or label than the
// others, nil if there is none. If this peer sees members, then the one that refused it differs,
// unless this peer alone has no key.
func (j *Joiner) Misfit(hasKey bool) *port.Misfit {
	m := j.lastMismatch.Load()
	if m == nil || time.Since(m.at) > mismatchWarningTTL || !(m.Keyless && !hasKey || j.alone()) {
		return nil
	}
	return m.Misfit
}

// Join exchanges tables once with the peers at a, which has the form of a seed.
func (j *Joiner) Join(ctx context.Context, seed string) error {
	if j.host.IsLeaving() {
		return j.cfg.ErrClosed
	}
	s, err := address.ParseSeed(seed, address.DefaultPort)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	addrs, err := s.Resolve(ctx, j.cfg.Resolver)
	if err != nil {
		return err
	}
	if err := j.contactAll(addrs); err != nil {
		if errors.Is(err, ErrSelf) {
			return fmt.Errorf("%s is this peer itself: give the address of another one", seed)
		}
		return err
	}
	return nil
}
