package cli

import (
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/lockinfo"
)

// readElections notes the elections that the drain affects, and returns those with a candidate on the host.
func (w *drainWaiter) readElections(inv *invocation) (local []string, err error) {
	var all api.Shards
	if _, err := inv.request(http.MethodGet, "/v1/shards", nil, nil, &all); err != nil {
		return nil, err
	}
	for _, election := range all.Elections {
		isOtherService := w.drain.Service != "" && election.Service != w.drain.Service
		if isOtherService || election.Plain {
			continue
		}
		w.elections[election.Name] = election
		if _, found := lockinfo.CandidateOfHost(election, w.drain.Node); found {
			w.local[election.Name] = election
			local = append(local, election.Name)
		}
	}
	return local, nil
}

// electionOf returns the known election that a lock belongs to. A leader's lock is named after the
// election, and a shard's lock is ELECTION/INDEX.
func (w *drainWaiter) electionOf(lock string) (string, bool) {
	_, known := w.elections[lock]
	i := strings.LastIndexByte(lock, '/')
	if i < 0 || known {
		return lock, known
	}
	_, known = w.elections[lock[:i]]
	_, err := strconv.Atoi(lock[i+1:])
	return lock[:i], err == nil && known
}

// leaderStays reports whether the host holds l as a leader that cannot move. Shards and the leader of a
// service never count, because clients depend on them.
func (w *drainWaiter) leaderStays(l api.Lock) bool {
	if election, isLeader := w.elections[l.Name]; !isLeader || election.Service != "" {
		return false
	}
	election, isAnnounced := w.local[l.Name]
	if !isAnnounced || !slices.ContainsFunc(w.activeHolds(l), heedsDrains) {
		return true
	}
	host, _ := lockinfo.CandidateOfHost(election, w.drain.Node)
	isStopping := host.Owned == 0
	hasNoAgent := func(waiter api.LockWaiter) bool {
		_, found := lockinfo.CandidateOfHost(election, waiter.Node)
		return !found
	}
	return !isStopping && !w.hasStandby(election) && !slices.ContainsFunc(l.Waiters, hasNoAgent)
}

func heedsDrains(h api.LockHold) bool {
	return !strings.HasPrefix(h.Command, lockinfo.StayingLeaderPrefix)
}

// hasStandby reports whether gossip shows another host that would take over as the leader.
func (w *drainWaiter) hasStandby(election api.ShardSet) bool {
	return slices.ContainsFunc(election.Hosts, func(h api.ShardHost) bool {
		return h.Node != w.drain.Node && h.State == api.StateAlive && !h.Draining && h.Ineligible == "" && h.Owned == 0
	})
}

// mayRunUnseen reports whether the drain must wait for an election whose locks it cannot see.
func (w *drainWaiter) mayRunUnseen(election api.ShardSet) bool {
	if len(election.Shards) != 1 || election.Service != "" {
		return true
	}
	leader := election.Shards[0].Node
	hasMoved := leader != "" && leader != w.drain.Node
	return !hasMoved && w.hasStandby(election)
}
