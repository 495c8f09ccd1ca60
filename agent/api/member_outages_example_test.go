//go:build unix

package api_test

import (
	"context"
	"fmt"

	"github.com/peerhq/peer/agent/api"
)

// A program finds out what happened to a host, as `peer members --history web-3` does.
func ExampleClient_Outages() {
	socket, stop := startAgent()
	defer stop()
	client, err := api.NewClient(socket)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer client.Close()

	history, err := client.Outages(context.Background(), "web-3")
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println("seen by", history.SeenBy)
	for _, o := range history.Outages {
		if !o.Blind { // a blind spot is a time in which this agent was not watching
			fmt.Println(o.Start, o.LengthMS, o.Cause, o.End)
		}
	}
	// Output:
	// seen by anna
}
