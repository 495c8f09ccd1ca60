//go:build unix

package api_test

import (
	"context"
	"fmt"

	"github.com/peerhq/peer/agent/api"
)

// A server announces itself once it is listening. If it crashes, it leaves the rotation at once.
func ExampleClient_Announce() {
	client, stop := newClient()
	defer stop()
	ctx := context.Background()

	announcement, err := client.Announce(ctx, "shop", api.Registration{Port: 8000})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer announcement.Close()

	next, err := client.Next(ctx, api.NextQuery{Service: "shop"})
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(next.Peers[0].ID)
	// Output: shop-8000
}
