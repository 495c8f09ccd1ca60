package shard_test

import (
	"context"
	"fmt"
	"log"
	"slices"
	"time"

	"github.com/alicebob/miniredis/v2"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/shard"
	"github.com/peerhq/peer/lockclient"
)

// Run one sharded worker on each host. Omit Config.Agent to use the local agent.
func Example() {
	ctx := context.Background()
	client, redisURL, stop := hostWithRedis()
	defer stop()

	locks, err := lockclient.Start(lockclient.Config{URL: redisURL})
	if err != nil {
		log.Fatal(err)
	}
	defer locks.Close()

	started := make(chan int, 4)
	group, err := shard.Start(ctx, shard.Config{
		Name: "mail", Shards: 4, Locks: shard.InRedis(locks), Agent: client,
		Run: func(ctx context.Context, s shard.Shard) error {
			started <- s.Index
			<-ctx.Done() // do the work here, passing s.Fence with each write
			return nil
		},
	})
	if err != nil {
		log.Fatal(err)
	}
	defer group.Close()

	owned := []int{<-started, <-started, <-started, <-started} // there is no other candidate
	slices.Sort(owned)
	fmt.Println("owns", owned)

	owner, ok := group.Owner("anna@example.com")
	for ; !ok; owner, ok = group.Owner("anna@example.com") { // a shard has no owner while it moves
		time.Sleep(10 * time.Millisecond)
	}
	fmt.Println("shard", owner.Shard, "is on", owner.Node)
	// Output:
	// owns [0 1 2 3]
	// shard 2 is on host-a
}

// hostWithRedis starts an agent and a Redis in this process.
func hostWithRedis() (client *api.Client, redisURL string, stop func()) {
	redis, err := miniredis.Run()
	if err != nil {
		log.Fatal(err)
	}
	cfg := agent.DefaultConfig()
	cfg.Name = "host-a"
	cfg.Bind = "127.0.0.1:0"
	cfg.HTTP.Addr = "127.0.0.1:0"
	a, err := agent.Start(cfg)
	if err != nil {
		log.Fatal(err)
	}
	if client, err = api.NewClient(a.HTTPAddr()); err != nil {
		log.Fatal(err)
	}
	return client, "redis://" + redis.Addr(), func() {
		client.Close()
		_ = a.Stop(context.Background())
		redis.Close()
	}
}
