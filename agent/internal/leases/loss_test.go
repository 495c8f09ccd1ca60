package leases

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/access"
	"github.com/peerhq/peer/internal/testkit/memnet"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
)

// Redis fails one second after granting a lock with the default TTL. A command must then stop 9.65
// s after the grant, and a job that uses a client library 13.35 s after it. The lock is reported as
// lost only if the job had to stop.
func TestReleaseDuringRedisOutageReportsLossOnlyIfJobHadToStop(t *testing.T) {
	const ms = time.Millisecond
	down := (*testredis.Simulated).Cut
	hung := (*testredis.Simulated).Stall
	for name, tt := range map[string]struct {
		fault                  func(*testredis.Simulated)
		streamed, neverRenews  bool
		heal, end, reportsLoss time.Duration // since the grant
		want                   string
	}{
		"a command is stopped":          {fault: down, streamed: true, end: 9650 * ms, want: "lost"},
		"a command and a hung Redis":    {fault: hung, streamed: true, end: 9650 * ms, want: "lost"},
		"a command finishes":            {fault: down, streamed: true, end: 9000 * ms, want: "released"},
		"a command outlasts the outage": {fault: down, streamed: true, heal: 6000 * ms, end: 12000 * ms, want: "released"},
		"a command also reports it":     {fault: down, streamed: true, end: 9650 * ms, reportsLoss: 9700 * ms, want: "lost"},
		"a long grace period":           {fault: down, streamed: true, end: 7650 * ms, reportsLoss: 7700 * ms, want: "released lost"},
		"the report arrives first":      {fault: down, streamed: true, end: 7650 * ms, reportsLoss: 7600 * ms, want: "lost"},
		"a job is stopped":              {fault: down, end: 13350 * ms, want: "lost"},
		"a job and a hung Redis":        {fault: hung, end: 13350 * ms, want: "lost"},
		"a job stops after the expiry":  {fault: down, end: 16000 * ms, reportsLoss: 17000 * ms, want: "lost"},
		"a job finishes":                {fault: down, end: 12500 * ms, want: "released"},
		"a job needs no renewal":        {fault: down, neverRenews: true, end: 14500 * ms, want: "released"},
		"a job needs only one renewal":  {fault: down, heal: 2000 * ms, end: 19500 * ms, want: "released"},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Bubble(t, func(t *testing.T) {
				table, redis, endings := startReportingTable(t)
				ctx := t.Context()
				q := lockRequest{ttl: lockclient.DefaultTTL}
				var lease api.LeaseRequest
				if tt.streamed {
					lease.Lease = holdFor(t, table, q, tt.end)
				} else {
					granted, err := table.acquire(ctx, "job", q)
					if err != nil {
						t.Fatal(err)
					}
					lease.Lease = granted.Lease
					if !tt.neverRenews {
						time.AfterFunc(q.ttl/3, func() { _, _ = table.renew(ctx, "job", lease) })
					}
					time.AfterFunc(tt.end, func() { _, _ = table.release(ctx, "job", lease) })
				}
				time.AfterFunc(time.Second, func() { tt.fault(redis) })
				if tt.heal > 0 {
					time.AfterFunc(tt.heal, redis.Heal)
				}
				if tt.reportsLoss > 0 {
					time.Sleep(tt.reportsLoss)
					for range 2 { // holders repeat a report that could not be stored
						_ = table.RecordRun(ctx, "job", api.RunReport{Lease: lease.Lease, Kind: "job", Outcome: api.RunLost})
					}
				}
				time.Sleep(time.Minute)
				var got []string
				for len(endings) > 0 {
					got = append(got, <-endings)
				}
				if strings.Join(got, " ") != tt.want {
					t.Errorf("events that ended the lock = %q, want %q", got, tt.want)
				}
			})
		})
	}
}

// startReportingTable returns a Table, its Redis, and a channel that receives "released" or "lost" for
// each such event.
func startReportingTable(t *testing.T) (*Table, *testredis.Simulated, <-chan string) {
	network := memnet.New(1, memnet.Link{Latency: oneWay})
	redis := testredis.StartSimulated(t, network.Host("10.0.0.1"))
	endings := make(chan string, 10)
	onEvent := func(e lockclient.Event) {
		if e.Type == lockclient.LockLost || e.Type == lockclient.LockReleased {
			endings <- strings.TrimPrefix(string(e.Type), "lock_")
		}
	}
	client, err := lockclient.Start(lockclient.Config{URL: "redis://" + redis.Addr(), Dial: network.Host("10.0.0.2").DialContext, OnEvent: onEvent})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	table := New(Config{
		Locks: client, Waiters: 10, Logger: hclog.NewNullLogger(), Observe: func(string, time.Duration) {}, OnLoss: onEvent,
		User: func(context.Context) access.User { return access.User{IsOperator: true} },
	})
	t.Cleanup(table.Close)
	return table, redis, endings
}

// holdFor holds the lock "job" for a client that disconnects after d, and returns the lease id.
func holdFor(t *testing.T, table *Table, q lockRequest, d time.Duration) string {
	id := make(chan string, 1)
	go func() {
		defer close(id)
		ctx, cancel := context.WithTimeout(t.Context(), d)
		defer cancel()
		err := table.hold(ctx, "job", q, func(e api.HoldEvent) error {
			if e.Type == api.HoldAcquired {
				id <- e.Lease
			}
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	}()
	return <-id
}
