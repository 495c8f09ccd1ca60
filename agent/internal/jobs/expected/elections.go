package expected

import (
	"cmp"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/app/elector"
	"github.com/peerhq/peer/internal/ledger"
	"github.com/peerhq/peer/lockclient"
)

// AnnouncedLocks returns the locks of the elections that have a candidate in v.
func AnnouncedLocks(v *cluster.View) (locks []string) {
	type election struct {
		name   string
		shards int
	}
	isListed := map[election]bool{}
	for _, m := range v.Members {
		for _, c := range m.Candidates {
			if e := (election{c.Election, c.Shards}); !isListed[e] {
				isListed[e] = true
				locks = append(locks, locksOf(e.name, e.shards)...)
			}
		}
	}
	return locks
}

// locksOf returns the locks of an election with that many shards, or with a single leader if shards is 0.
func locksOf(election string, shards int) []string {
	locks := make([]string, max(shards, 1))
	for i := range locks {
		locks[i] = elector.LockName(election, shards, i)
	}
	return locks
}

// JudgeElection sets the states of set and of its shards. checkFails has the shards whose owner fails its check, and
// problems are those of the status.
func (s Snapshot) JudgeElection(set *api.ShardSet, checkFails map[int]bool, problems []api.StatusProblem) {
	var problem api.StatusProblem
	if i := slices.IndexFunc(problems, func(p api.StatusProblem) bool { return p.Kind == api.SubjectElection && p.Subject == set.Name }); i >= 0 {
		problem = problems[i]
	}
	keepsFailing := map[string]bool{}
	if n, found := s.name(set.Name); found && problem.Code != "" {
		for _, streak := range n.failingStreaks(s.At) {
			keepsFailing[streak.failures[0].Name] = true
		}
	}
	set.State = api.WorkRunning
	for i := range set.Shards {
		shard := &set.Shards[i]
		locks := []string{elector.LockName(set.Name, len(set.Shards), i)}
		if len(set.Shards) == 1 { // a leader looks like a single shard
			locks = append(locks, set.Name)
		}
		if shard.Node != "" {
			shard.Unconfirmed = s.doubtAboutOwner(*shard, locks)
			shard.Since = s.startOfOwner(*shard, locks)
		}
		if shard.State == api.StateSuspect { // callers may not reach the owner, even while it renews its lease
			shard.Unconfirmed = cmp.Or(shard.Unconfirmed, "its host is suspect")
		}
		switch {
		case slices.ContainsFunc(locks, func(lock string) bool { return keepsFailing[lock] }):
			shard.WorkState = api.WorkFailing
		case shard.Node == "":
			shard.WorkState = s.stateWithoutOwner(*set, problem)
		case checkFails[i]:
			shard.WorkState = api.WorkUnhealthy
		case shard.Unconfirmed != "":
			shard.WorkState = api.WorkUnconfirmed
		default:
			shard.WorkState = api.WorkRunning
		}
		if describe.ToneOf(shard.WorkState) > describe.ToneOf(set.State) {
			set.State = shard.WorkState
		}
	}
	if !problem.Paused {
		set.State = cmp.Or(api.WorkState(problem.Condition), set.State)
	}
}

func (s Snapshot) stateWithoutOwner(set api.ShardSet, problem api.StatusProblem) api.WorkState {
	switch {
	case s.Suspensions.Of(set.Name).InForce(s.Suspensions.Now):
		return api.WorkSuspended
	case problem.Paused, len(set.Hosts) > 0 && s.Majority.PauseLeft(lockclient.DefaultTTL) > 0:
		return api.WorkPaused
	case len(set.Hosts) == 0 && problem.Code == "":
		return api.WorkIdle
	}
	return api.WorkUnowned
}

// doubtAboutOwner says why nothing shows that the owner of shard works, or returns "". It holds one of locks.
func (s Snapshot) doubtAboutOwner(shard api.Shard, locks []string) string {
	if s.Unknown != nil {
		return "its lease cannot be read from Redis now"
	}
	wasRead := false
	isNewer := shard.Since == nil || shard.Since.After(s.At)
	for _, lock := range locks {
		if hold, isHeld := s.holdOf(lock, shard.Fence); isHeld {
			return s.doubtAbout(hold)
		}
		_, isListed := s.holds[lock]
		wasRead = wasRead || isListed
		isNewer = isNewer && shard.Fence > s.lastFences[lock] // Since is too late while the tokens are ahead
	}
	if !wasRead || isNewer { // the owner came after s, and its agent has just verified its lock
		return ""
	}
	return "Redis does not show it as the holder of the lock"
}

// startOfOwner returns when the owner of shard acquired one of locks, or nil if that is unknown. Gossip has only the
// fencing token, which shard.Since reads as a time.
func (s Snapshot) startOfOwner(shard api.Shard, locks []string) *time.Time {
	for _, lock := range locks {
		if hold, isKept := s.holdOrRemainsOf(lock, shard.Fence); isKept {
			return new(hold.Since.UTC())
		}
	}
	if shard.Since == nil || time.Until(*shard.Since) > maxClockSkew {
		return nil
	}
	return shard.Since
}

// maxClockSkew is how far the Redis server's clock may be ahead of this host's without a fault.
const maxClockSkew = time.Minute

// RecordedElections returns the elections as the history shows them, with their states. They have no hosts, because
// only gossip knows the candidates.
func (s Snapshot) RecordedElections(problems []api.StatusProblem) (sets []api.ShardSet) {
	for _, n := range s.Names {
		if n.Kind == ledger.KindPeriodic || len(n.Runs) == 0 {
			continue
		}
		locks := n.locks()
		highest := slices.Index(locks, n.Runs[len(n.Runs)-1][0].Name)
		set := api.ShardSet{Name: n.Name, Shards: make([]api.Shard, highest+1)}
		for i := range set.Shards {
			set.Shards[i].Shard = i
		}
		for _, run := range n.running() {
			i := slices.Index(locks, run.Name)
			set.Shards[i] = api.Shard{Shard: i, Node: run.Node, Fence: run.Fence, Since: &run.Started}
		}
		s.JudgeElection(&set, nil, problems)
		sets = append(sets, set)
	}
	return sets
}

// name returns the watched name that is called name.
func (s Snapshot) name(name string) (n Name, found bool) {
	i, found := slices.BinarySearchFunc(s.Names, name, func(n Name, name string) int { return cmp.Compare(n.Name, name) })
	if !found {
		return n, false
	}
	return s.Names[i], true
}
