package lockclient_test

import (
	"context"
	"crypto/rand"
	"fmt"

	"github.com/alicebob/miniredis/v2"

	"github.com/peerhq/peer/lockclient"
)

// A resumable lock can outlive the client that acquired it.
func ExampleResumable() {
	server := miniredis.NewMiniRedis()
	if err := server.Start(); err != nil {
		fmt.Println(err)
		return
	}
	defer server.Close()
	ctx := context.Background()
	config := lockclient.Config{URL: "redis://" + server.Addr()}
	secret := rand.Text() // store this somewhere that outlives the first client

	first, err := lockclient.Start(config)
	if err != nil {
		fmt.Println(err)
		return
	}
	lock, err := first.Acquire(ctx, "backup", lockclient.Resumable(secret))
	first.Close() // Redis keeps the lock for its time to live
	if err != nil {
		fmt.Println(err)
		return
	}

	next, err := lockclient.Start(config)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer next.Close()
	resumed, err := next.Resume(ctx, "backup", secret)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer resumed.Release(ctx)
	fmt.Println("same fence:", resumed.Fence() == lock.Fence(), "time to live:", resumed.TTL())
	// Output: same fence: true time to live: 15s
}
