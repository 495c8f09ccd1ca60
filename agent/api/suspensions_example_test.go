//go:build unix

package api_test

import (
	"context"
	"fmt"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// A deployment stops a leader on all hosts before it migrates the database.
func ExampleClient_Suspend() {
	client, stop := newClient()
	defer stop()
	ctx := context.Background()

	// Force is needed only because no leader has run here yet.
	if _, err := client.Suspend(ctx, "scheduler", api.SuspendRequest{Reason: "migration", Force: true}); err != nil {
		fmt.Println(err)
		return
	}
	for work, err := client.Work(ctx, "scheduler"); err != nil || len(work.Running) > 0; work, err = client.Work(ctx, "scheduler") {
		time.Sleep(time.Second)
	}
	suspension, err := client.Suspension(ctx, "scheduler")
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println("stopped for the", suspension.Reason)

	all, _ := client.Suspensions(ctx)
	for _, s := range all.Suspensions {
		fmt.Println("resume", s.Name, client.Resume(ctx, s.Name))
	}
	// Output:
	// stopped for the migration
	// resume scheduler <nil>
}

// A dashboard shows the jobs, and what is wrong.
func ExampleClient_Jobs() {
	client, stop := newClient()
	defer stop()
	ctx := context.Background()

	lease, err := client.Acquire(ctx, "backup", api.LockOptions{})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer client.Release(ctx, lease)
	report := api.RunReport{Lease: lease.Lease, Outcome: api.RunExited, ExitCode: 3, ExpectMS: (26 * time.Hour).Milliseconds()}
	fmt.Println(client.RecordRun(ctx, "backup", report))

	jobs, _ := client.Jobs(ctx)
	for _, job := range jobs.Jobs {
		fmt.Println(job.Name, job.Schedule, job.Problem)
	}
	alerts, _ := client.Alerts(ctx)
	for _, problem := range alerts.Problems {
		fmt.Println(problem.Key)
	}
	// Output:
	// <nil>
	// backup 26h failed
	// job/backup
}
