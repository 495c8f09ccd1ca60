package agent_test

import (
	"context"
	"fmt"

	"github.com/alicebob/miniredis/v2"

	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/selector"
)

// deploy joins a cluster, takes a lock, and picks a live member.
func deploy(ctx context.Context, self cluster.Config, seed, redisURL string) error {
	node, err := cluster.Start(self) // a name, and between hosts the gossip key
	if err != nil {
		return err
	}
	defer node.Close()
	defer node.Leave(ctx) // or the others report a crash
	if err := node.Join(ctx, []string{seed})[0].Err; err != nil {
		return err
	}
	name := func(m cluster.Member) string { return m.Name }
	rotation := selector.New(selector.Config[cluster.Member]{ID: name})
	locks, err := lockclient.Start(lockclient.Config{URL: redisURL})
	if err != nil {
		return err
	}
	defer locks.Close()
	return locks.Do(ctx, "deploy", func(context.Context, *lockclient.Lock) error {
		rotation.Set(node.View().Eligible()) // the members that are alive now
		next, err := rotation.Next()
		if err != nil {
			return err
		}
		fmt.Println("deploying to", next.Name)
		return nil
	})
}

// Use the cluster, selector and lockclient packages directly, without an agent.
func Example_withoutAgent() {
	redis := miniredis.NewMiniRedis() // or a real one
	if err := redis.Start(); err != nil {
		fmt.Println(err)
		return
	}
	defer redis.Close()
	seed, err := cluster.Start(cluster.Config{Name: "host-a", Bind: "127.0.0.1:0"})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer seed.Close()
	defer seed.Leave(context.Background())

	self := cluster.Config{Name: "deployer", Bind: "127.0.0.1:0", Draining: true} // a draining member is not picked
	if err := deploy(context.Background(), self, seed.Self().Addr.String(), "redis://"+redis.Addr()); err != nil {
		fmt.Println(err)
	}
	// Output: deploying to host-a
}
