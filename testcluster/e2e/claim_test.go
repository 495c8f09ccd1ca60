package e2e

import (
	"fmt"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/testcluster"
)

// claimFixture is two agents that share one Redis server. Their clients claim to lead "db".
type claimFixture struct {
	*World
	a, b *Node
}

func newClaimFixture(w *World) claimFixture {
	w.StartRedis()
	a := w.Start(Spec{Name: "a", Redis: true})
	b := w.Start(Spec{Name: "b", Redis: true, Join: []string{a.Addr()}})
	w.Whole([]*Node{a, b}, 5*time.Second)
	return claimFixture{w, a, b}
}

func (c claimFixture) lock(n *Node) *lockclient.Lock {
	lock, err := lockClient(c.World, lockclient.Config{Node: n.Name, Dial: n.Dial}).Acquire(c.Context(), "db")
	noError(c.World, err)
	return lock
}

func (c claimFixture) claim(n *Node, fence uint64) *api.Campaign {
	campaign, err := n.Client().Stand(c.Context(), "db", api.Candidacy{
		ID: n.Name, Service: &api.ElectedService{Name: "db", Port: 5432}, Owned: []api.Owned{{Fence: fence}},
	})
	noError(c.World, err)
	c.Cleanup(campaign.Close)
	return campaign
}

// awaitLeader waits until both agents report want as the leader. An empty want means no leader.
func (c claimFixture) awaitLeader(want string, within time.Duration) {
	c.Helper()
	c.Eventually(within, fmt.Sprintf("the leader is %q", want), func() error {
		for _, n := range []*Node{c.a, c.b} {
			set, err := n.Client().ShardSet(c.Context(), "db")
			if err != nil {
				return err
			}
			if got := set.Shards[0].Node; got != want {
				return fmt.Errorf("%s names %q", n.Name, got)
			}
		}
		return nil
	})
}

func TestLeaderClaimWithoutTheLockGetsNoTraffic(t *testing.T) {
	for name, ahead := range map[string]uint64{"the same fence": 0, "a higher fence": 1} {
		t.Run(name, func(t *testing.T) {
			testcluster.Virtual(t, func(w *World) {
				c := newClaimFixture(w)
				fence := c.lock(c.a).Fence()
				holder := c.claim(c.a, fence)
				c.awaitLeader("a", time.Second)
				c.claim(c.b, fence+ahead)
				for range 10 {
					w.Sleep(500 * ms)
					c.awaitLeader("a", 0)
				}
				holder.Close()
				c.awaitLeader("", time.Second)
			})
		})
	}
}

func TestLeaderClaimIsDroppedWhenTheLockIsReleased(t *testing.T) {
	testcluster.Virtual(t, func(w *World) {
		c := newClaimFixture(w)
		lock := c.lock(c.a)
		c.claim(c.a, lock.Fence())
		c.awaitLeader("a", time.Second)
		w.Redis.Stall()
		w.Sleep(4 * time.Second)
		c.awaitLeader("a", 0) // while Redis is stalled, agents keep the last known leader
		w.Redis.Heal()
		noError(w, lock.Release(w.Context()))
		c.awaitLeader("", 5*time.Second)
	})
}

// A claim is accepted while the lock is free, because the candidate may use a different Redis than
// its agent. Once the lock has a holder, that holder wins even with a lower fencing token.
func TestLockHolderOverridesALeaderClaimFromAnotherRedis(t *testing.T) {
	testcluster.Virtual(t, func(w *World) {
		c := newClaimFixture(w)
		c.claim(c.b, uint64(time.Now().Add(time.Hour).UnixMicro()))
		c.awaitLeader("b", time.Second)
		c.claim(c.a, c.lock(c.a).Fence())
		c.awaitLeader("a", 8*time.Second)
	})
}
