package agent_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// Every write is visible to a read that immediately follows it.
func TestEveryWriteIsVisibleToTheNextRead(t *testing.T) {
	redis := testredis.StartAny(t)
	a := start(t, func(c *agent.Config) { c.Redis.URL = "redis://" + redis.Addr() })
	b := start(t, func(c *agent.Config) { c.Name = "b" })
	c := operatorClient(t, a)
	ctx := t.Context()

	picks := func(service string) func() any {
		return func() any {
			next, _ := c.Next(ctx, api.NextQuery{Service: service, Count: 9})
			return len(next.Peers)
		}
	}
	instances := func(service string) []api.ServiceInstance {
		group, _ := c.Service(ctx, service, api.ServicesQuery{})
		return group.Instances
	}
	locks := func() any {
		lock, _ := c.Lock(ctx, "job")
		return fmt.Sprintf("held %v, %d waiting", lock.Holder != nil, len(lock.Waiters))
	}
	var lease api.Lease
	acquire := func() (err error) {
		lease, err = c.Acquire(ctx, "job", api.LockOptions{TTL: time.Minute})
		return err
	}
	holdAndBreak := func() error {
		for _, err := range c.Hold(ctx, "job", api.LockOptions{}) {
			return err
		}
		return nil
	}
	var campaign *api.Campaign
	elections := func() any {
		_, err := c.ShardSet(ctx, "db")
		return err == nil
	}
	web := api.Registration{Port: 80, Check: &api.ServiceCheck{TTLMS: 60_000}}

	for _, step := range []struct {
		name   string
		change func() error
		read   func() any
		want   any
	}{
		{"Join", func() error { return errorOf(c.Join(ctx, []string{b.GossipAddr()})) }, picks(""), 2},
		{"Drain of the host", func() error { return c.Drain(ctx, "", "") }, picks(""), 1},
		{"Undrain of the host", func() error { return c.Undrain(ctx, "") }, picks(""), 2},
		{
			"ChangeTags", func() error { return errorOf(c.ChangeTags(ctx, api.TagsRequest{Set: map[string]string{"k": "v"}})) },
			func() any { return a.Members().Members[0].Tags["k"] }, "v",
		},
		{"Register", func() error { return c.Register(ctx, "web", web) }, func() any { return len(instances("web")) }, 1},
		{"Pass", func() error { return c.Pass(ctx, "web", api.PassRequest{}) }, picks("web"), 1},
		{"SetLoad", func() error { return c.SetLoad(ctx, "web", 0.5) }, func() any { return *instances("web")[0].Load }, 0.5},
		{"Drain", func() error { return c.Drain(ctx, "web", "") }, picks("web"), 0},
		{"Undrain", func() error { return c.Undrain(ctx, "web") }, picks("web"), 1},
		{"Pass as critical", func() error { return c.Pass(ctx, "web", api.PassRequest{Health: "critical"}) }, picks("web"), 0},
		{"Deregister", func() error { return c.Deregister(ctx, "web") }, func() any { return len(instances("web")) }, 0},
		{"Acquire", acquire, locks, "held true, 0 waiting"},
		{"a Hold that stops waiting", holdAndBreak, locks, "held true, 0 waiting"},
		{"Release", func() error { return c.Release(ctx, lease) }, locks, "held false, 0 waiting"},
		{"a Hold that stops holding", holdAndBreak, locks, "held false, 0 waiting"},
		{"Acquire again", acquire, func() any { return a.Status(ctx).Locks.Held }, 1},
		{"ForceRelease", func() error { return errorOf(c.ForceRelease(ctx, "job")) }, locks, "held false, 0 waiting"},
		{"Stand", func() (err error) {
			campaign, err = c.Stand(ctx, "db", api.Candidacy{ID: "one", Shards: 1})
			return err
		}, elections, true},
		{"Campaign.Close", func() error { campaign.Close(); return nil }, elections, false},
		{"Leave", func() error { return c.Leave(ctx) }, func() any { ready, _ := a.Ready(); return ready }, false},
	} {
		if err := step.change(); err != nil {
			t.Fatalf("the write %s failed: %v", step.name, err)
		}
		if got := step.read(); got != step.want {
			t.Errorf("read after %s = %v, want %v", step.name, got, step.want)
		}
	}
}
