package election

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/base/retry"
)

const (
	// verifyTimeout bounds the wait for Redis. A new claim is announced only after the
	// wait, so verification delays a handover only while Redis is slow.
	verifyTimeout = 250 * time.Millisecond
	// Claims are verified again every verifyInterval, plus verifyIntervalPerClaim for
	// each claim. That limits a candidate to 50 Redis reads a second.
	verifyInterval         = 2 * time.Second
	verifyIntervalPerClaim = 20 * time.Millisecond
	// contestedInterval replaces verifyInterval while an unconfirmed claim is not announced
	// because another member claims the same shard.
	contestedInterval = 250 * time.Millisecond
)

// A verdict is the result of checking a claim (a local candidate's report that it owns a shard)
// against the shard's lock in Redis.
type verdict int

const (
	// unconfirmed means that Redis has shown no holder. The candidate may use a
	// different Redis server than its agent.
	unconfirmed verdict = iota
	confirmed           // the claimant holds the lock
	lockLost            // the claim was confirmed earlier, but the lock is free or has another holder now
	refuted             // the claim was never confirmed, and the lock has another holder
)

// A Verifier decides which claims of one candidate are announced. A claim is the candidate's
// statement that it holds a shard's lock with a certain fence (fencing token). A claim is
// withheld from the announcement
//
//   - if the agent's Redis shows another holder of its lock, or shows that the claimant has lost it;
//   - if Redis does not confirm it, no operator (privileged user) registered the candidate, and
//     another member claims the shard;
//   - until the next VerifyAll, if Redis confirms it although gossip has shown a higher fence.
//     The higher fence must then be bogus. Members hide a superseded claim for as long as it is
//     announced, so withholding it once clears that mark.
//
// While Redis does not answer, the earlier verdicts remain valid. A Verifier is safe for
// concurrent use.
type Verifier struct {
	Election   string
	Shards     int
	ByOperator bool // the candidate was registered by an operator
	// Inspect reads the holders of a lock from Redis. It is nil if the agent has no Redis configured.
	Inspect  func(ctx context.Context, name string) (api.Lock, error)
	Resolver *Resolver

	mu        sync.Mutex
	verdicts  map[cluster.Claim]verdict
	withheld  map[cluster.Claim]bool
	contested bool // a claim is withheld because another member claims the shard
}

// VerifyNew verifies the claims that have no verdict yet. A claim without a verdict is
// withheld.
func (v *Verifier) VerifyNew(ctx context.Context, claims []cluster.Claim) {
	v.mu.Lock()
	fresh := slices.DeleteFunc(slices.Clone(claims), func(c cluster.Claim) bool {
		_, known := v.verdicts[c]
		return known
	})
	v.mu.Unlock()
	v.updateVerdicts(ctx, v.readLocks(ctx, fresh), fresh, false)
}

// VerifyAll verifies all current claims of the candidate, which claims returns, and forgets the
// verdicts on claims that the candidate no longer makes. It reports whether any claim is or was
// withheld, in which case the announcement may have changed.
func (v *Verifier) VerifyAll(ctx context.Context, claims func() []cluster.Claim) (changed bool) {
	before := claims()
	locks := v.readLocks(ctx, before)
	now := claims()
	v.mu.Lock()
	changed = len(v.withheld) > 0
	for c := range v.verdicts {
		if !slices.Contains(now, c) && !slices.Contains(before, c) {
			delete(v.verdicts, c)
			delete(v.withheld, c)
		}
	}
	v.contested = false
	v.mu.Unlock()
	return v.updateVerdicts(ctx, locks, before, true) || changed
}

// WaitUntilDue waits until the next VerifyAll is due. It returns false if ctx ends first.
func (v *Verifier) WaitUntilDue(ctx context.Context) bool {
	for start := time.Now(); retry.Sleep(ctx, contestedInterval); {
		v.mu.Lock()
		interval := verifyInterval + time.Duration(len(v.verdicts))*verifyIntervalPerClaim
		due := v.contested || time.Since(start) >= interval
		v.mu.Unlock()
		if due {
			return true
		}
	}
	return false
}

// IsAnnounced reports whether a claim is announced.
func (v *Verifier) IsAnnounced(c cluster.Claim) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	_, known := v.verdicts[c]
	return known && !v.withheld[c]
}

// readLocks returns the lock of each claim, or nil where Redis has not answered.
func (v *Verifier) readLocks(ctx context.Context, claims []cluster.Claim) []*api.Lock {
	locks := make([]*api.Lock, len(claims))
	if v.Inspect == nil {
		return locks
	}
	ctx, cancel := context.WithTimeout(ctx, verifyTimeout)
	defer cancel()
	var all sync.WaitGroup
	for i, c := range claims {
		name := v.Election
		if v.Shards > 0 {
			name = InstanceID(cluster.Candidate{Election: v.Election, Shards: v.Shards}, c.Shard)
		}
		all.Go(func() {
			if lock, err := v.Inspect(ctx, name); err == nil {
				locks[i] = &lock
			}
		})
	}
	all.Wait()
	return locks
}

// updateVerdicts stores the verdicts on claims, and reports whether any of them is withheld.
// locks[i] is the lock of claims[i], or nil. periodic is true in a call from VerifyAll.
func (v *Verifier) updateVerdicts(ctx context.Context, locks []*api.Lock, claims []cluster.Claim, periodic bool) (withholds bool) {
	if len(claims) == 0 {
		return false
	}
	gossip := v.readGossip(claims)
	isOwn := func(h api.LockHold) bool { return !gossip.others[h.Node] }
	if hasHoldOf(gossip.departed, locks) {
		isOwn = v.adoptsHolds(ctx, gossip)
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.verdicts == nil {
		v.verdicts = map[cluster.Claim]verdict{}
		v.withheld = map[cluster.Claim]bool{}
	}
	for i, c := range claims {
		current := v.verdicts[c]
		if locks[i] != nil {
			current = verdictOn(c, *locks[i], current, isOwn)
		}
		v.verdicts[c] = current
		contested := current == unconfirmed && !v.ByOperator && gossip.claimedByOthers[c.Shard]
		falselyHidden := periodic && locks[i] != nil && current == confirmed && gossip.superseded[c]
		v.contested = v.contested || contested
		delete(v.withheld, c)
		if current == lockLost || current == refuted || contested || falselyHidden {
			v.withheld[c] = true
			withholds = true
		}
	}
	return withholds
}

func hasHoldOf(members map[string]bool, locks []*api.Lock) bool {
	return slices.ContainsFunc(locks, func(l *api.Lock) bool {
		return l != nil && slices.ContainsFunc(l.Holds(), func(h api.LockHold) bool { return members[h.Node] })
	})
}

// adoptsHolds returns a function that reports whether a hold can be the candidate's own. That includes
// holds under the name of a departed member, which may be this agent's predecessor: a lock that is
// held directly in Redis keeps the name that its agent had at the grant. But the holder may as well
// work on elsewhere, without its agent. So an operator must vouch for the candidate, or the holding
// process must have entered the roster under this agent's name, which needs access to Redis.
func (v *Verifier) adoptsHolds(ctx context.Context, gossip gossipState) func(api.LockHold) bool {
	ctx, cancel := context.WithTimeout(ctx, verifyTimeout)
	defer cancel()
	roster, _ := v.Inspect(ctx, api.RosterLock(v.Election)) // without it, the next round decides
	return func(h api.LockHold) bool {
		sameProcess := func(entry api.LockHold) bool {
			return entry.Node == gossip.self && entry.PID == h.PID && entry.Via == api.ViaRedis && h.Via == api.ViaRedis
		}
		adopted := gossip.departed[h.Node] && (v.ByOperator || slices.ContainsFunc(roster.Holds(), sameProcess))
		return !gossip.others[h.Node] || adopted
	}
}

// verdictOn compares a claim with its lock. before is the previous verdict. Any client can read a
// lock's fence and put it into a false claim. So a matching fence confirms the claim only if the
// hold can be the claimant's own.
func verdictOn(c cluster.Claim, lock api.Lock, before verdict, isOwn func(api.LockHold) bool) verdict {
	holds := lock.Holds()
	switch {
	case slices.ContainsFunc(holds, func(h api.LockHold) bool { return h.Fence == c.Fence && isOwn(h) }):
		return confirmed
	case before == confirmed || before == lockLost:
		return lockLost
	case len(holds) > 0:
		return refuted
	}
	return unconfirmed
}

// gossipState is the part of the cluster's view that matters for verifying a
// candidate's claims.
type gossipState struct {
	self            string                 // the name of this member
	departed        map[string]bool        // the names of other members that have left or failed
	others          map[string]bool        // the names of the other members
	claimedByOthers map[int]bool           // the shards that another live member claims
	superseded      map[cluster.Claim]bool // the local claims for whose shard gossip has shown a higher fence
}

func (v *Verifier) readGossip(claims []cluster.Claim) gossipState {
	s := gossipState{departed: map[string]bool{}, others: map[string]bool{}, claimedByOthers: map[int]bool{}, superseded: map[cluster.Claim]bool{}}
	view := v.Resolver.View()
	present := map[string]bool{}
	for i := range view.Members {
		m := &view.Members[i]
		if m.Self {
			s.self = m.Name
			for _, c := range claims {
				s.superseded[c] = v.Resolver.Superseded(m.Instance, v.Election, c)
			}
			continue
		}
		s.others[m.Name] = true
		present[m.Name] = present[m.Name] || m.State != cluster.Left && m.State != cluster.Failed
		for _, candidate := range m.Candidates {
			if candidate.Election == v.Election && m.Live() {
				for _, c := range candidate.Owned {
					s.claimedByOthers[c.Shard] = true
				}
			}
		}
	}
	delete(s.others, s.self) // an earlier incarnation of this agent is not another member
	for name := range s.others {
		s.departed[name] = !present[name]
	}
	return s
}
