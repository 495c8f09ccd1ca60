//go:build unix

package api_test

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// A program on each host handles an event, and the sender waits for all of their responses.
func ExampleClient_SendAndWait() {
	socket, stop := startAgent()
	defer stop()
	client, err := api.NewClient(socket)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer client.Close()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()

	connected := make(chan struct{})
	go func() {
		ready := sync.OnceFunc(func() { close(connected) })
		handler := client.Handler("deploy")
		for e := range handler.Follow(ctx, api.EventID{}) { // the first event is the agent's start
			ready()
			if u := e.User; u != nil && u.Name == "deploy" && u.WaitMS > 0 {
				_ = handler.Answer(ctx, u.ID, 0, []byte("runs "+u.Payload)) // on failure, the sender sees a missing response
			}
		}
	}()
	<-connected

	for a, err := range client.SendAndWait(ctx, api.SendRequest{Name: "deploy", Payload: "v2"}, time.Minute) {
		if err != nil {
			fmt.Println(err)
		} else if a.Status != api.AnswerWaiting {
			fmt.Println(a.Node, a.OK(), a.Output)
		}
	}
	// Output: anna true runs v2
}
