//go:build unix

package api_test

import (
	"context"
	"fmt"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// The lock stays held until the function returns, even if the caller gives up first.
func ExampleClient_Do() {
	client, stop := newClient()
	defer stop()

	err := client.Do(context.Background(), "order/42", api.LockOptions{}, func(ctx context.Context, fence uint64) error {
		// Stop when ctx is done, and pass fence to whatever you write to.
		fmt.Println("charging", fence > 0)
		return nil
	})
	fmt.Println(err)
	// Output:
	// charging true
	// <nil>
}

// One process leads at a time, and the others wait to take over.
func ExampleClient_Lead() {
	client, stop := newClient()
	defer stop()
	ctx, shutDown := context.WithCancel(context.Background())
	defer shutDown()

	err := client.Lead(ctx, "scheduler", api.LockOptions{}, func(ctx context.Context, _ uint64) error {
		fmt.Println("leading")
		shutDown()
		<-ctx.Done() // the leadership is lost, or the program is stopping
		return ctx.Err()
	})
	fmt.Println(err)
	// Output:
	// leading
	// <nil>
}

// If one batch hangs for a minute, the lock is lost, and another process can take over.
func ExampleExtend() {
	client, stop := newClient()
	defer stop()

	err := client.Do(context.Background(), "outbox", api.LockOptions{AtMost: time.Minute}, func(ctx context.Context, _ uint64) error {
		for batch := range 2 {
			fmt.Println("sending batch", batch)
			api.Extend(ctx)
		}
		return nil
	})
	fmt.Println(err)
	// Output:
	// sending batch 0
	// sending batch 1
	// <nil>
}
