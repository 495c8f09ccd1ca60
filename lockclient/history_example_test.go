package lockclient_test

import (
	"context"
	"fmt"

	"github.com/alicebob/miniredis/v2"

	"github.com/peerhq/peer/lockclient"
)

// A program records its run under a lock, so that peer history shows it.
func ExampleClient_RecordRun() {
	redis, err := miniredis.Run()
	if err != nil {
		panic(err)
	}
	defer redis.Close()
	client, err := lockclient.Start(lockclient.Config{URL: "redis://" + redis.Addr(), Node: "anna"})
	if err != nil {
		panic(err)
	}
	defer client.Close()
	ctx := context.Background()

	lock, err := client.Acquire(ctx, "backup")
	if err != nil {
		panic(err)
	}
	defer lock.Release(ctx)
	fmt.Println(client.RecordRun(ctx, lockclient.RunReport{Name: lock.Name(), Fence: lock.Fence(), Outcome: lockclient.RunExited}))

	runs, _, err := client.History(ctx, lockclient.HistoryQuery{Name: "backup"})
	if err != nil {
		panic(err)
	}
	for _, run := range runs {
		fmt.Println(run.Node, run.Outcome, run.ExitCode)
	}
	summaries, err := client.RunSummaries(ctx)
	if err != nil {
		panic(err)
	}
	for _, s := range summaries {
		fmt.Println(s.Name, !s.LastSuccess.IsZero())
	}
	latest, _, err := client.LatestRuns(ctx, []string{"backup"}, 1)
	if err != nil {
		panic(err)
	}
	fmt.Println(latest["backup"][0].Outcome)

	// The job is retired, so agents should no longer expect it.
	fmt.Println(client.ForgetSummary(ctx, "backup"))
	// Output:
	// <nil>
	// anna exited 0
	// backup true
	// exited
	// true <nil>
}
