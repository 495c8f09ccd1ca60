// Embedded joins a cluster without a local agent, takes a lock, and spreads six tasks evenly across
// the hosts.
package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"log"

	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/selector"
)

func main() {
	if err := deploy(context.Background()); err != nil {
		log.Fatal(err)
	}
}

func deploy(ctx context.Context) error {
	node, err := cluster.Start(cluster.Config{
		Name: "deploy-" + rand.Text(), Bind: ":0", KeyFile: "gossip.key", // its own name and port
		Draining: true, Ephemeral: true, // nobody picks this member, and it is soon forgotten
	})
	if err != nil {
		return err
	}
	defer node.Close()
	defer node.Leave(ctx) // or the others report a crash
	if err := node.Join(ctx, []string{"host-a"})[0].Err; err != nil {
		return err
	}
	locks, err := lockclient.Start(lockclient.Config{URL: "redis://redis.lan"})
	if err != nil {
		return err
	}
	defer locks.Close()
	name := func(m cluster.Member) string { return m.Name }
	rotation := selector.New(selector.Config[cluster.Member]{ID: name})
	return locks.Do(ctx, "deploy", func(ctx context.Context, _ *lockclient.Lock) error {
		for task := 1; task <= 6 && ctx.Err() == nil; task++ { // ctx ends if the lock is lost
			rotation.Set(node.View().Eligible())
			host, err := rotation.Next()
			if err != nil {
				return err
			}
			fmt.Println("task", task, "goes to", host.Name)
		}
		return ctx.Err()
	})
}
