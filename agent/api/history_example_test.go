//go:build unix

package api_test

import (
	"context"
	"fmt"

	"github.com/peerhq/peer/agent/api"
)

// A program records its run under a lock, as peer lock does. Any host can then read the outcome.
func ExampleClient_History() {
	client, stop := newClient()
	defer stop()
	ctx := context.Background()

	lease, err := client.Acquire(ctx, "backup", api.LockOptions{})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer client.Release(ctx, lease)
	fmt.Println(client.RecordRun(ctx, "backup", api.RunReport{Lease: lease.Lease, Outcome: api.RunExited, ExitCode: 3}))

	history, err := client.History(ctx, api.HistoryQuery{Name: "backup"})
	if err != nil {
		fmt.Println(err)
		return
	}
	for _, run := range history.Runs {
		fmt.Println(run.Node, run.Outcome, *run.ExitCode)
	}

	// The job is retired, so the status should no longer expect it.
	fmt.Println(client.ForgetHistory(ctx, "backup"))
	// Output:
	// <nil>
	// anna exited 3
	// <nil>
}
