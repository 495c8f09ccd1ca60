package join

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/peerhq/peer/cluster/internal/address"
	"github.com/peerhq/peer/cluster/internal/core"
	"github.com/peerhq/peer/cluster/internal/port"
)

// A seed is a configured name or address through which to join the cluster. To try a seed is to
// resolve it and exchange member tables with the peers there. Seeds are retried for as long as this
// peer runs.

const (
	seedMinBackoff       = 250 * time.Millisecond // after the first failure; doubles up to seedMaxBackoff
	seedMaxBackoff       = 2 * time.Second        // longest delay between retries in a small cluster
	seedBackoffPerMember = 100 * time.Millisecond // that delay per member in a large cluster, since all retry the same seed
	seedLogDelay         = time.Second            // collects failures, so that one log line covers them all
	seedRecheckInterval  = 30 * time.Second       // for a seed that answered; its name may resolve to other peers later
)

// errSeedSkipped means that a seed was not contacted because the member at its address is suspect.
// The result of its previous try is kept.
var errSeedSkipped = errors.New("the member at this address is suspect")

// SeedStat is the state of one configured seed.
type SeedStat struct {
	Addr   string
	LastOK time.Time // when another peer last answered; zero if none has
	Err    error     // error of the last attempt; nil if it succeeded
	Self   bool      // the last attempt reached only this peer
}

// seedList is the list of configured seeds.
type seedList struct {
	wake chan struct{} // signals that seeds may be due

	mu      sync.Mutex
	list    []*seedState
	logging bool // logFailedSeeds is running
}

// seedState is the retry state of one seed. It is guarded by seedList.mu.
type seedState struct {
	seed     address.Seed
	addrs    []netip.AddrPort // result of the last successful resolution
	lastTry  time.Time
	nextTry  time.Time
	backoff  time.Duration
	inFlight bool
	lastOK   time.Time
	lastErr  error
	results  map[netip.AddrPort]error // of the addresses in the last try

	errUnlogged bool // lastErr is new and not logged yet
}

func newSeedList(seeds []address.Seed) *seedList {
	l := &seedList{wake: make(chan struct{}, 1)}
	for _, s := range seeds {
		l.list = append(l.list, &seedState{seed: s})
	}
	return l
}

// SeedAddrs returns the resolved addresses of the seeds that have answered, and of all seeds.
func (j *Joiner) SeedAddrs() (answered, all []netip.Addr) {
	l := j.seeds
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.list {
		for _, a := range s.addrs {
			all = append(all, a.Addr())
			if !s.lastOK.IsZero() {
				answered = append(answered, a.Addr())
			}
		}
	}
	return answered, all
}

// ResolveSeeds resolves all seeds, so that SeedAddrs can return their addresses before the first
// try. It ignores errors, which the next try of each seed reports.
func (j *Joiner) ResolveSeeds(ctx context.Context) {
	j.seeds.mu.Lock()
	list := j.seeds.list
	j.seeds.mu.Unlock()
	var wg sync.WaitGroup
	for _, s := range list {
		wg.Go(func() { _, _, _ = j.seeds.resolve(ctx, s, j.cfg.Resolver) })
	}
	wg.Wait()
}

// resolve resolves s, and reports whether its addresses have changed. After an error s keeps its
// previous addresses.
func (l *seedList) resolve(ctx context.Context, s *seedState, r address.Resolver) (addrs []netip.AddrPort, changed bool, err error) {
	if addrs, err = s.seed.Resolve(ctx, r); err != nil {
		return nil, false, err
	}
	sorted := slices.SortedFunc(slices.Values(addrs), netip.AddrPort.Compare)
	l.mu.Lock()
	defer l.mu.Unlock()
	changed = !slices.Equal(s.addrs, sorted)
	s.addrs = sorted
	return addrs, changed, nil
}

// SetSeeds replaces the seeds. New ones are tried at once, and the others keep their state.
func (j *Joiner) SetSeeds(seeds []address.Seed) {
	defer j.WakeSeedLoop()
	l := j.seeds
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

// isSelf reports whether the last try of the seed reached this peer itself.
func (s *seedState) isSelf() bool { return errors.Is(s.lastErr, ErrSelf) }

// hidesSelf reports whether seeds that lead to this peer are left out of reports. All hosts may
// share one list, so such a seed is worth a word only if it explains why this peer is alone: it
// has never joined, and has no other seed. The caller holds l.mu.
func (l *seedList) hidesSelf(joined bool) bool {
	return joined || slices.ContainsFunc(l.list, func(s *seedState) bool { return !s.isSelf() })
}

// WakeSeedLoop makes RunSeedLoop look for seeds that are due.
func (j *Joiner) WakeSeedLoop() {
	select {
	case j.seeds.wake <- struct{}{}:
	default:
	}
}

// Seeds returns the state of the seeds. All hosts may share one list, so it omits seeds that lead
// to this peer itself, unless there are no others and this peer has never joined.
func (j *Joiner) Seeds() (out []SeedStat) {
	joined := j.local.HasJoined()
	l := j.seeds
	l.mu.Lock()
	defer l.mu.Unlock()
	hideSelf := l.hidesSelf(joined)
	for _, s := range l.list {
		if hideSelf && s.isSelf() {
			continue
		}
		out = append(out, SeedStat{Addr: s.seed.String(), LastOK: s.lastOK, Err: s.lastErr, Self: s.isSelf()})
	}
	return out
}

// RunSeedLoop tries the seeds that are due until this peer leaves or closes.
func (j *Joiner) RunSeedLoop() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-j.cfg.Closing:
			return
		case <-j.cfg.Leaving:
			return
		case <-j.seeds.wake:
		case <-timer.C:
		}
		timer.Reset(j.tryDueSeeds(time.Now()))
	}
}

// logFailedSeeds waits for seedLogDelay and logs all seeds that have failed by then
// together, because hundreds may be down at once.
func (j *Joiner) logFailedSeeds() {
	select {
	case <-j.cfg.Closing:
		return
	case <-time.After(seedLogDelay):
	}
	joined := j.local.HasJoined()
	l := j.seeds
	l.mu.Lock()
	l.logging = false
	hideSelf := l.hidesSelf(joined)
	var silent, refusing []SeedStat
	for _, s := range l.list {
		hidden := hideSelf && s.isSelf()
		if s.errUnlogged && !hidden {
			stat := SeedStat{Addr: s.seed.String(), Err: s.lastErr}
			if _, refused := errors.AsType[*port.MismatchError](s.lastErr); refused {
				refusing = append(refusing, stat)
			} else {
				silent = append(silent, stat)
			}
		}
		s.errUnlogged = false
	}
	l.mu.Unlock()
	j.logSeeds(silent, "seed does not answer; retrying", "seeds do not answer; retrying")
	j.logSeeds(refusing, "seed refuses this member; retrying", "seeds refuse this member; retrying")
}

// logSeeds writes one line about the failed seeds, if there are any.
func (j *Joiner) logSeeds(failed []SeedStat, singular, plural string) {
	switch n := len(failed); n {
	case 0:
	case 1:
		j.local.Logger().Warn(singular, "seed", failed[0].Addr, "err", failed[0].Err)
	default:
		var addrs []string
		for _, s := range failed[:min(3, n)] {
			addrs = append(addrs, s.Addr)
		}
		j.local.Logger().Warn(plural, "count", n, "seeds", strings.Join(addrs, ", "), "err", failed[0].Err)
	}
}

// tryDueSeeds starts a try of each seed that is due, and returns the time until the next is due.
func (j *Joiner) tryDueSeeds(now time.Time) time.Duration {
	alone := j.alone()
	l := j.seeds
	l.mu.Lock()
	defer l.mu.Unlock()
	wait := time.Minute
	for _, s := range l.list {
		if s.inFlight {
			continue
		}
		if again := s.lastTry.Add(seedMaxBackoff); alone && s.nextTry.After(again) {
			s.nextTry = again // an isolated peer does not wait for seedRecheckInterval
		}
		if d := s.nextTry.Sub(now); d > 0 {
			wait = min(wait, d)
			continue
		}
		s.inFlight = true
		j.local.Spawn(func() {
			err := j.trySeed(s)
			j.recordTry(s, err)
			j.WakeSeedLoop()
		})
	}
	return wait
}

// maxBackoff returns the longest time between two tries of a seed that does not answer.
func (j *Joiner) maxBackoff() time.Duration {
	return min(max(seedMaxBackoff, time.Duration(j.local.OthersAlive())*seedBackoffPerMember), seedRecheckInterval)
}

// MemberLeft must be called when the member at addr has left. It brings forward the next try of any
// seed that resolves only to addr. That member may restart without seeds of its own, as the first
// host of a cluster does, and then rejoins only when another member tries it as a seed. The delay
// is random to spread the tries of all members, and is longer than an ordinary restart.
func (j *Joiner) MemberLeft(addr netip.AddrPort) {
	only := func(s *seedState) bool { return len(s.addrs) == 1 && s.addrs[0] == addr }
	j.retrySeedsWithin(seedMaxBackoff/2+rand.N(j.maxBackoff()), only)
}

// retrySeedsWithin moves the next try of each matching seed to at most wait from now.
func (j *Joiner) retrySeedsWithin(wait time.Duration, match func(*seedState) bool) {
	at := time.Now().Add(wait)
	j.seeds.mu.Lock()
	defer j.seeds.mu.Unlock()
	for _, s := range j.seeds.list {
		if match(s) && s.nextTry.After(at) {
			s.nextTry = at
			j.WakeSeedLoop()
		}
	}
}

// recordTry records the result of a try, and schedules the next one.
func (j *Joiner) recordTry(s *seedState, err error) {
	limit := j.maxBackoff()
	l := j.seeds
	l.mu.Lock()
	now := time.Now()
	if errors.Is(err, errSeedSkipped) {
		s.inFlight = false
		s.nextTry = now.Add(jitter(limit))
		l.mu.Unlock()
		return
	}
	changed := s.lastTry.IsZero() || !address.SameFailure(s.lastErr, err) // log only changes
	s.inFlight = false
	s.lastTry = now
	s.lastErr = err
	if err == nil {
		s.backoff = 0
		s.lastOK = j.cfg.Now()
		s.nextTry = now.Add(jitter(seedRecheckInterval))
	} else {
		s.backoff = min(max(2*s.backoff, seedMinBackoff), limit)
		s.nextTry = now.Add(jitter(s.backoff))
	}
	changed = changed && !errors.Is(err, j.cfg.ErrClosed)
	needsLog := changed || s.errUnlogged
	s.errUnlogged = err != nil && needsLog
	startLogger := s.errUnlogged && !l.logging
	l.logging = l.logging || startLogger
	l.mu.Unlock()
	if startLogger {
		j.local.Spawn(j.logFailedSeeds)
	}
	if changed && err == nil {
		j.local.Logger().Info("seed answered", "seed", s.seed.String())
	}
}

// jitter returns a random duration between 3/4 and 5/4 of d.
func jitter(d time.Duration) time.Duration { return d*3/4 + rand.N(d/2+1) }

// trySeed exchanges tables with the peers at a seed's addresses that are not live members yet. It
// skips suspect members: if one is short of CPU, an exchange with every member would keep it
// overloaded.
func (j *Joiner) trySeed(s *seedState) error {
	ctx, cancel := context.WithTimeout(j.local.Context(), resolveTimeout)
	defer cancel()
	addrs, changed, err := j.seeds.resolve(ctx, s, j.cfg.Resolver)
	if err != nil {
		j.seeds.recordResults(s, nil, nil)
		return err
	}
	j.local.RefreshAddress(changed)
	rest := addrs
	if !j.alone() {
		rest = slices.DeleteFunc(slices.Clone(addrs), func(a netip.AddrPort) bool { return j.local.HasMemberAt(a, core.Suspect) })
	}
	if len(rest) < len(addrs) && !slices.ContainsFunc(rest, func(a netip.AddrPort) bool { return !j.local.IsSelf(a) }) {
		return errSeedSkipped
	}
	errs := j.contactAll(rest)
	j.seeds.recordResults(s, rest, errs)
	return requireAnswer(rest, errs)
}
