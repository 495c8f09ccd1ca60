package cluster_test

import (
	"context"
	"fmt"

	"github.com/peerhq/peer/cluster"
)

// A member queries the members with a given tag. One of them sends a response that is too large for
// a datagram.
func ExampleCluster_Ask() {
	answers := make(chan []byte, 1)
	calls := make(chan cluster.Event, 1)
	anna, err := cluster.Start(cluster.Config{
		Name: "anna", Bind: "127.0.0.1:0", Answers: true,
		OnTold: func(_ cluster.Instance, body []byte) { answers <- body },
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer anna.Close()
	defer anna.Leave(context.Background()) // runs first; Close without Leave looks like a crash
	bert, err := cluster.Start(cluster.Config{
		Name: "bert", Bind: "127.0.0.1:0", Answers: true, Seeds: []string{anna.Self().Addr.String()},
		Tags: map[string]string{"role": "web"},
		OnEvent: func(e cluster.Event, _ *cluster.View) {
			if e.Call.Ticket != 0 {
				calls <- e
			}
		},
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer bert.Close()
	defer bert.Leave(context.Background())

	call := cluster.Call{Name: "report", Tags: map[string]string{"role": "web"}, Ticket: 1, WaitMS: 5000}
	await(anna, "bert", call.Addresses)
	if _, err := anna.Ask(call); err != nil {
		fmt.Println(err)
		return
	}
	e := <-calls
	if err := bert.Stream(e.Member, make([]byte, 64<<10)); err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(e.Call.Name, len(<-answers))
	// Output: report 65536
}
