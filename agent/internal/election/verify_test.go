package election_test

import (
	"context"
	"errors"
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/election"
	"github.com/peerhq/peer/cluster"
)

// verifierOf returns a Verifier for the member "self" that looks up locks in the given map. An
// empty map simulates a Redis outage.
func verifierOf(locks map[string]api.Lock) *election.Verifier {
	view := &cluster.View{Index: 1, Members: []cluster.Member{
		{Name: "alive", Instance: 1, State: cluster.Alive},
		{Name: "failed", Instance: 2, State: cluster.Failed},
		{Name: "left", Instance: 3, State: cluster.Left},
		{Name: "restarted", Instance: 4, State: cluster.Left},
		{Name: "restarted", Instance: 5, State: cluster.Alive},
		{Name: "self", Instance: 6, State: cluster.Alive, Self: true},
	}}
	return &election.Verifier{
		Election: "db", Resolver: election.NewResolver(func() *cluster.View { return view }),
		Inspect: func(_ context.Context, name string) (api.Lock, error) {
			if len(locks) == 0 {
				return api.Lock{}, errors.New("Redis is away")
			}
			return locks[name], nil
		},
	}
}

func heldBy(node string, pid int, via api.Via) api.Lock {
	return api.Lock{Fence: 7, Holder: &api.LockHolder{Node: node, PID: pid, Via: via}}
}

// Any client can read a fence, so a matching fence is not enough to verify a claim.
func TestMatchingFencingTokenAloneDoesNotProveLeadership(t *testing.T) {
	own := heldBy("self", 42, api.ViaRedis)
	for name, tt := range map[string]struct {
		holder    string
		roster    api.Lock
		operator  bool
		announced bool
	}{
		"its own name":                       {holder: "self", announced: true},
		"a live member":                      {holder: "alive", roster: own, operator: true},
		"a member that has come back":        {holder: "restarted", roster: own, operator: true},
		"a departed member, for an operator": {holder: "left", operator: true, announced: true},
		"a departed member, with the roster": {holder: "failed", roster: own, announced: true},
		"a departed member, for anybody":     {holder: "left"},
		"the entry of another process":       {holder: "left", roster: heldBy("self", 43, api.ViaRedis)},
		"an entry that needs no password":    {holder: "left", roster: heldBy("self", 42, api.ViaAgent)},
		"the entry of the true holder":       {holder: "left", roster: heldBy("left", 42, api.ViaRedis)},
	} {
		v := verifierOf(map[string]api.Lock{"db": heldBy(tt.holder, 42, api.ViaRedis), api.RosterLock("db"): tt.roster})
		v.ByOperator = tt.operator
		claim := cluster.Claim{Fence: 7}
		v.VerifyNew(t.Context(), []cluster.Claim{claim})
		if got := v.IsAnnounced(claim); got != tt.announced {
			t.Errorf("%s: IsAnnounced = %v, want %v", name, got, tt.announced)
		}
	}
}

func TestLeadershipClaimIsWithdrawnOnceLockIsFree(t *testing.T) {
	locks := map[string]api.Lock{"db": heldBy("self", 42, api.ViaRedis)}
	v := verifierOf(locks)
	claims := []cluster.Claim{{Fence: 7}}
	expect := func(when string, want bool) {
		t.Helper()
		v.VerifyAll(t.Context(), func() []cluster.Claim { return claims })
		if got := v.IsAnnounced(claims[0]); got != want {
			t.Errorf("%s: IsAnnounced = %v, want %v", when, got, want)
		}
	}
	expect("held", true)
	clear(locks)
	expect("without Redis", true)
	locks["db"] = api.Lock{}
	expect("free", false)
	clear(locks)
	expect("without Redis again", false)
}
