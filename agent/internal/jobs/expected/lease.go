package expected

import (
	"context"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/text"
	"github.com/peerhq/peer/internal/base/private"
	"github.com/peerhq/peer/internal/ledger"
	"github.com/peerhq/peer/lockclient"
)

// A held lock is no evidence of work, because it outlives its holder by up to its time to live. A renewal is.

// renewalLimit returns for how long a living holder may leave its lease unrenewed. It renews after an eighth of the
// time to live, so the limit allows for one lost renewal and a busy host.
func renewalLimit(ttl time.Duration) time.Duration { return ttl/4 + 2*time.Second }

// doubtAbout says why nothing shows that the process of hold still lives, or returns "".
func (s Snapshot) doubtAbout(hold lockclient.Hold) string {
	age := s.At.Sub(hold.Since)
	hidesRenewals := hold.ExpiresIn > hold.TTL // a minimum hold keeps the lock for longer than a renewal does
	if !hidesRenewals {
		age = min(age, hold.TTL-hold.ExpiresIn) // a waiter's first lease is shorter than its time to live
	}
	lostAt, wasLost := s.HostLosses[hold.Node]
	switch {
	case hold.Released:
		return "its process has left no end, and only --at-least keeps its lock"
	case wasLost && lostAt.After(s.holdsRead.Add(-age)):
		return "the host " + hold.Node + " failed or went missing, and no renewal of its lease has been seen since"
	case !hidesRenewals && age > renewalLimit(hold.TTL):
		return "its lease has not been renewed for " + text.ShortDuration(age)
	}
	return ""
}

// readHolds reads the holds of the runs that have not ended, and of further locks.
func (s *Snapshot) readHolds(ctx context.Context, c *lockclient.Client, further []string) error {
	locks := slices.Clone(further)
	for _, n := range s.Names {
		for _, run := range n.running() {
			locks = append(locks, run.Name)
		}
	}
	slices.Sort(locks)
	s.holdsRead = time.Now()
	infos, err := lockclient.Private(private.LockOptions{}).InspectHolders(ctx, c, slices.Compact(locks))
	s.holds = map[string][]lockclient.Hold{}
	s.lastFences = map[string]uint64{}
	for _, info := range infos {
		s.lastFences[info.Name] = info.Fence
		s.holds[info.Name] = info.Holds
	}
	return err
}

// holdOf returns the hold of lock that has this fence, unless its holder has released it.
func (s Snapshot) holdOf(lock string, fence uint64) (hold lockclient.Hold, isHeld bool) {
	hold, isKept := s.holdOrRemainsOf(lock, fence)
	return hold, isKept && !hold.Released
}

// holdOrRemainsOf also returns a hold that has been released, but that its minimum hold time keeps.
func (s Snapshot) holdOrRemainsOf(lock string, fence uint64) (hold lockclient.Hold, isKept bool) {
	for _, hold := range s.holds[lock] {
		if hold.Fence == fence {
			return hold, true
		}
	}
	return hold, false
}

// running returns the runs of n that have not ended, and still hold their lock.
func (n Name) running() (out []ledger.Run) {
	for _, runs := range n.Runs {
		if runs[0].Outcome == ledger.RunRunning {
			out = append(out, runs[0])
		}
	}
	return out
}

// Unconfirmed returns the jobs and elections that have a holder in doubt, sorted. announced are the elections in gossip,
// whose states it sets.
func (s Snapshot) Unconfirmed(announced []api.ShardSet) (names []string) {
	isAnnounced := map[string]bool{}
	for i, set := range announced {
		isAnnounced[set.Name] = true
		s.JudgeElection(&announced[i], nil, nil)
	}
	recorded := slices.DeleteFunc(s.RecordedElections(nil), func(set api.ShardSet) bool { return isAnnounced[set.Name] })
	for _, set := range slices.Concat(announced, recorded) {
		if slices.ContainsFunc(set.Shards, func(shard api.Shard) bool { return shard.Unconfirmed != "" }) {
			names = append(names, set.Name)
		}
	}
	for _, n := range s.Names {
		if n.Kind == ledger.KindPeriodic && s.doubtAboutRun(n.Name, n.newestRun()) != "" {
			names = append(names, n.Name)
		}
	}
	slices.Sort(names)
	return names
}

// doubtAboutRun says why nothing shows that run, of the job name, is still running. It returns "" if the run has ended.
func (s Snapshot) doubtAboutRun(name string, run ledger.Run) string {
	hold, isKept := s.holdOrRemainsOf(name, run.Fence)
	if run.Outcome != ledger.RunRunning || !isKept { // it may have ended since it was read
		return ""
	}
	return s.doubtAbout(hold)
}

// DoubtfulHolds returns the holds of an election's lock whose process may have died.
func (s Snapshot) DoubtfulHolds(lock string) []lockclient.Hold {
	return slices.DeleteFunc(slices.Clone(s.holds[lock]), func(hold lockclient.Hold) bool { return s.doubtAbout(hold) == "" })
}
