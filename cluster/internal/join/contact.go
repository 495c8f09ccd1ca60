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
	"github.com/peerhq/peer/internal/base/hint"
)

const (
	maxAsyncExchanges     = 16              // concurrent exchanges started by ContactAsync
	maxLoggedForeignAddrs = 256             // addresses of other clusters' peers that are logged
	resolveTimeout        = 8 * time.Second // per seed; a resolver tries its second server after 5 s
	maxSeedDials          = 16              // addresses of one seed that are dialled concurrently
	mismatchWarningTTL    = 2 * time.Minute // how long a key or label mismatch is reported; outlasts a redial interval
)

// seedSlotTimeout is how long a dial occupies one of the maxSeedDials slots. A slower dial
// continues without its slot. A seed's DNS name may list 64 dead addresses, as after a Kubernetes
// rollout, and waiting out the dial timeout for each batch of 16 would take 8 s.
const seedSlotTimeout = 100 * time.Millisecond

// ErrForeignCluster is returned by LocalPeer.VerifySameCluster for a peer that may belong to another
// cluster.
var ErrForeignCluster = errors.New("a member of another cluster has this address now")

// ErrSelf is returned for an exchange that reached this peer itself.
var ErrSelf error = &text.Explained{
	What: "it leads back to this peer itself", Why: "start another peer that joins this one, or give the address of another one",
}

// To exchange tables is to do a full sync of the member lists, memberlist's push/pull. A lost member
// is one that has failed or is known from an earlier run, and whose address is still dialled.

// contactAll exchanges tables with the peers at addrs that are not live members. It returns
// one result for each address.
func (j *Joiner) contactAll(addrs []netip.AddrPort) []error {
	errs := make([]error, len(addrs))
	var wg sync.WaitGroup
	slots := make(chan struct{}, maxSeedDials)
	for i, a := range addrs {
		switch {
		case j.local.IsSelf(a):
			errs[i] = ErrSelf
		case !j.local.HasMemberAt(a, core.Alive):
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
	return errs
}

// requireAnswer turns the results of contactAll into an error if no other peer answered.
func requireAnswer(addrs []netip.AddrPort, errs []error) error {
	if slices.Contains(errs, nil) {
		return nil
	}
	return address.JoinErrors("addresses, none answers", errorsToReport(addrs, errs))
}

// errorsToReport returns those of errs, one for each of addrs, that explain why no other peer
// answered. If an address leads to this peer, a refusal in the other IP family does not count: a
// name of this host, such as localhost, often has an address in each family, and this peer may
// listen at only one of them.
func errorsToReport(addrs []netip.AddrPort, errs []error) []error {
	self := slices.IndexFunc(errs, func(err error) bool { return errors.Is(err, ErrSelf) })
	if self < 0 {
		return errs
	}
	var others []error
	for i, err := range errs {
		sameFamily := addrs[i].Addr().Is4() == addrs[self].Addr().Is4()
		refusedInOtherFamily := !sameFamily && errors.Is(err, port.ErrRefused)
		if !refusedInOtherFamily && !errors.Is(err, ErrSelf) {
			others = append(others, err)
		}
	}
	if len(others) == 0 {
		return []error{ErrSelf}
	}
	return others
}

// ContactAsync exchanges tables with contact in the background. It drops the request if
// maxAsyncExchanges exchanges are running; the caller, the membership state machine, asks again if
// it still needs the exchange.
func (j *Joiner) ContactAsync(contact core.PushPull) {
	addr := contact.Addr
	j.mu.Lock()
	_, busy := j.contacting[addr]
	if busy || len(j.contacting) >= maxAsyncExchanges || j.local.IsSelf(addr) {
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
	started := j.local.Spawn(func() {
		defer done()
		err := j.verifySameCluster(contact)
		if err == nil {
			err = j.exchange(addr)
		}
		if err != nil {
			j.local.Logger().Debug("failed to exchange member tables", "addr", addr.String(), "err", err)
		}
	})
	if !started {
		done()
	}
}

// verifySameCluster checks that the peer at the address of a lost member belongs to this cluster.
// It returns nil for a contact that is not a lost member.
func (j *Joiner) verifySameCluster(contact core.PushPull) error {
	if contact.LostName == "" {
		return nil
	}
	err := j.local.VerifySameCluster(contact)
	if errors.Is(err, ErrForeignCluster) {
		// If the address belongs to a seed, the peer there may be joined anyway, because an
		// operator configured it. But the seed's name may resolve to another address by now. So
		// make the seed due at once, which resolves it again.
		j.retrySeedsWithin(0, func(s *seedState) bool { return slices.Contains(s.addrs, contact.Addr) })
		j.logForeignPeer(contact)
	}
	return j.recordMismatch(err)
}

// logForeignPeer logs, once per address, why the peer there is not joined.
func (j *Joiner) logForeignPeer(contact core.PushPull) {
	j.mu.Lock()
	first := len(j.loggedForeignAddrs) < maxLoggedForeignAddrs && !slices.Contains(j.loggedForeignAddrs, contact.Addr)
	if first {
		j.loggedForeignAddrs = append(j.loggedForeignAddrs, contact.Addr)
	}
	j.mu.Unlock()
	if first {
		j.local.Logger().Info("an unknown peer has the address of a lost member; not joining it unless the address is a seed",
			"member", contact.LostName, "addr", contact.Addr.String(),
			"fix", "if it belongs to this cluster, run "+hint.Line("peer join %s", contact.Addr.String()))
	}
}

// recordMismatch records err if it is a refusal due to a different key or label. It returns err.
func (j *Joiner) recordMismatch(err error) error {
	if m, ok := errors.AsType[*port.MismatchError](err); ok {
		j.lastKeyOrLabelMismatch.Store(&keyOrLabelMismatch{m, time.Now()})
	}
	return err
}

// exchange exchanges tables with the peer at addr.
func (j *Joiner) exchange(addr netip.AddrPort) error {
	if j.local.IsLeaving() {
		return j.cfg.ErrClosed
	}
	j.exchanges.Add(1)
	defer j.exchanges.Add(-1)
	return j.recordMismatch(j.local.Exchange(addr))
}

// Exchanging reports whether an exchange of tables is in progress.
func (j *Joiner) Exchanging() bool { return j.exchanges.Load() > 0 }

// keyOrLabelMismatch is a refusal due to a different gossip key or cluster label, with its time.
type keyOrLabelMismatch struct {
	*port.MismatchError
	at time.Time
}

// RecentMismatch returns a recent refusal that shows that this peer has the wrong gossip key or
// cluster label, or nil if there is none. hasKey says whether this peer has a gossip key now. If
// this peer sees other members, the refusing peer is taken to be the misconfigured one, unless that
// peer has a key and this one has none.
func (j *Joiner) RecentMismatch(hasKey bool) *port.MismatchError {
	m := j.lastKeyOrLabelMismatch.Load()
	if m == nil || time.Since(m.at) > mismatchWarningTTL {
		return nil
	}
	lacksKey := m.LocalKeyMissing && !hasKey
	if !lacksKey && !j.alone() {
		return nil
	}
	return m.MismatchError
}

// Join resolves seed and exchanges tables once with the peers at its addresses.
func (j *Joiner) Join(ctx context.Context, seed string) error {
	if j.local.IsLeaving() {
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
	errs := j.contactAll(addrs)
	if err := requireAnswer(addrs, errs); err != nil {
		if errors.Is(err, ErrSelf) {
			return fmt.Errorf("%s is this peer itself: give the address of another one", seed)
		}
		return err
	}
	return nil
}
