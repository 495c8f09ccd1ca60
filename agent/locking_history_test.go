package agent_test

import (
	"errors"
	"fmt"
	"net/http"
	"testing"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// A client can record runs only under its own lease. Every agent shows them, even one with
// recording disabled.
func TestRecordRunRequiresOwnLeaseAndIsVisibleOnAllAgents(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	url := "redis://" + testredis.StartAny(t).Addr()
	writer := client(t, start(t, func(c *agent.Config) { c.Redis.URL = url }))
	reading := start(t, func(c *agent.Config) { c.Redis = agent.RedisConfig{URL: url, History: "false"} })
	reader := client(t, reading)
	succeed := func(c *api.Client, name string) api.Lease {
		lease, err := c.Acquire(ctx, name, api.LockOptions{})
		if err == nil {
			err = c.Release(ctx, lease)
		}
		if err == nil {
			err = c.RecordRun(ctx, name, api.RunReport{Lease: lease.Lease, Kind: "periodic", Outcome: api.RunExited})
		}
		if err != nil {
			t.Fatal(err)
		}
		return lease
	}
	lease := succeed(writer, "backup")
	succeed(reader, "unrecorded")

	for _, c := range []struct {
		name   string
		report api.RunReport
		want   api.Kind
	}{
		{"backup", api.RunReport{Lease: "guessed"}, api.KindNoLease},
		{"other", api.RunReport{Lease: lease.Lease}, api.KindNoLease},
		{"backup", api.RunReport{}, api.KindBadRequest},
		{"backup", api.RunReport{Lease: lease.Lease, Kind: "new"}, api.KindBadRequest},
		{"backup", api.RunReport{Lease: lease.Lease, ExitCode: 256}, api.KindBadRequest},
	} {
		err := writer.RecordRun(ctx, c.name, c.report)
		if p, ok := errors.AsType[*api.Problem](err); !ok || p.Kind() != c.want {
			t.Errorf("RecordRun(%s, %+v) = %v, want the error kind %v", c.name, c.report, err, c.want)
		}
	}

	history, err := reader.History(ctx, api.HistoryQuery{})
	if err != nil || len(history.Runs) != 1 || history.Runs[0].Fence != lease.Fence {
		t.Fatalf("History = %+v, %v; want 1 run with the lease's fence", history, err)
	}
	metrics, err := reader.Raw(ctx, http.MethodGet, "/metrics", nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	labels := fmt.Sprintf(`{cluster=%q,kind="periodic",name="backup"}`, reading.Status(ctx).Cluster.Label)
	want := float64(history.Runs[0].Ended.UnixMilli()) / 1000
	if got := metricValue(t, string(metrics), "peer_run_last_success_timestamp_seconds"+labels); got != want {
		t.Errorf("peer_run_last_success_timestamp_seconds = %v, want %v", got, want)
	}
	if got := metricValue(t, string(metrics), "peer_run_owner_changes_total"+labels); got != 0 {
		t.Errorf("peer_run_owner_changes_total = %v, want 0", got)
	}
}
