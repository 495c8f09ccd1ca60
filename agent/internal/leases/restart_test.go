package leases

import (
	"context"
	"errors"
	"fmt"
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

const (
	restartTime = 2 * time.Second
	oneWay      = time.Millisecond // the latency between the agent and Redis
	promptly    = 50 * time.Millisecond
	retryDelay  = 200 * time.Millisecond // bounds how long a call takes once Redis is back
)

// A restartFixture is a Table whose Redis can restart, in virtual time. It holds the lock "held".
type restartFixture struct {
	*testing.T
	network *memnet.Net
	redis   *testredis.Simulated
	table   *Table
	held    api.LeaseRequest
}

func runRestart(t *testing.T, name string, f func(w *restartFixture)) {
	t.Run(name, func(t *testing.T) {
		testenv.Bubble(t, func(t *testing.T) {
			w := &restartFixture{T: t, network: memnet.New(1, memnet.Link{Latency: oneWay})}
			w.redis = testredis.StartSimulated(t, w.network.Host("10.0.0.1"))
			w.startAgent()
			w.hold()
			w.want(w.release, "", 0, promptly) // Redis now has both scripts
			w.hold()
			time.Sleep(promptly)
			f(w)
		})
	})
}

func (w *restartFixture) startAgent(changes ...func(*lockclient.Config)) {
	cfg := lockclient.Config{URL: "redis://" + w.redis.Addr(), Dial: w.network.Host("10.0.0.2").DialContext}
	for _, change := range changes {
		change(&cfg)
	}
	client, err := lockclient.Start(cfg)
	if err != nil {
		w.Fatal(err)
	}
	w.Cleanup(func() { _ = client.Close() })
	w.table = New(Config{
		Locks: client, Waiters: 10, Logger: hclog.NewNullLogger(), Observe: func(string, time.Duration) {},
		User: func(context.Context) access.User { return access.User{IsOperator: true} },
	})
	w.Cleanup(w.table.Close)
}

func (w *restartFixture) hold() {
	lease, err := w.table.acquire(w.Context(), "held", lockRequest{ttl: time.Minute, resumable: true})
	if err != nil {
		w.Fatal(err)
	}
	w.held.Lease = lease.Lease
}

// restart takes Redis down, and brings it back with its data after d.
func (w *restartFixture) restart(d time.Duration) {
	w.redis.Cut()
	time.AfterFunc(d-time.Nanosecond, w.redis.Heal) // just ahead of any retry due at d
}

func (w *restartFixture) request(name string, wait time.Duration) func() error {
	return func() error {
		_, err := w.table.acquire(w.Context(), name, lockRequest{ttl: time.Minute, wait: wait})
		return err
	}
}

func (w *restartFixture) renew() error {
	_, err := w.table.renew(w.Context(), "held", w.held)
	return err
}

func (w *restartFixture) release() error {
	_, err := w.table.release(w.Context(), "held", w.held)
	if err == nil && w.redis.Mini().Exists("peer:{held}") {
		return errors.New("the released lock is still in Redis")
	}
	return err
}

// want checks that call takes at least after, and at most slack longer. The call must fail with the
// given kind, or succeed if kind is empty.
func (w *restartFixture) want(call func() error, kind api.Kind, after, slack time.Duration) {
	w.Helper()
	began := time.Now()
	err := call()
	took := time.Since(began)
	matches := err == nil && kind == ""
	if p, ok := errors.AsType[*api.Problem](err); ok {
		matches = p.Kind() == kind
	}
	if !matches || took < after || took > after+slack {
		w.Errorf("the call returned %v after %v, want the error kind %q after %v", err, took, kind, after)
	}
}

func TestCallsSurviveRedisRestart(t *testing.T) {
	for name, callOf := range map[string]func(*restartFixture) func() error{
		"short wait":   func(w *restartFixture) func() error { return w.request("free", tryTimeout-promptly) },
		"long wait":    func(w *restartFixture) func() error { return w.request("free", time.Minute) },
		"endless wait": func(w *restartFixture) func() error { return w.request("free", waitForever) },
		"renewal":      func(w *restartFixture) func() error { return w.renew },
		"release":      func(w *restartFixture) func() error { return w.release },
	} {
		runRestart(t, name+"/down", func(w *restartFixture) {
			w.restart(restartTime)
			w.want(callOf(w), "", restartTime, retryDelay)
		})
		runRestart(t, name+"/loading", func(w *restartFixture) {
			w.restart(time.Second)
			w.redis.Mini().SetError("LOADING Redis is loading the dataset in memory")
			time.AfterFunc(restartTime, func() { w.redis.Mini().SetError("") })
			w.want(callOf(w), "", restartTime, retryDelay)
		})
		runRestart(t, name+"/reply lost", func(w *restartFixture) {
			time.AfterFunc(oneWay*3/2, func() { w.restart(time.Second) })
			w.want(callOf(w), "", time.Second, retryDelay)
		})
		runRestart(t, name+"/the agent restarts too", func(w *restartFixture) {
			w.table.client.Abandon()
			w.restart(time.Second)
			w.startAgent()
			w.want(callOf(w), "", time.Second, retryDelay)
		})
		runRestart(t, name+"/stays down", func(w *restartFixture) {
			w.redis.Cut()
			w.want(callOf(w), api.KindRedis, restartTime, promptly)
			w.want(w.request("next", time.Minute), api.KindRedis, 0, promptly)
		})
		runRestart(t, name+"/went down while the agent was idle", func(w *restartFixture) {
			w.redis.Cut()
			time.Sleep(7 * time.Second)
			w.want(callOf(w), api.KindRedis, 0, promptly)
		})
		runRestart(t, name+"/wrong password", func(w *restartFixture) {
			w.redis.Mini().RequireAuth("another")
			w.redis.Reset()
			w.want(callOf(w), api.KindRedis, 0, promptly)
		})
	}
}

func TestLockWaitersKeepTheirDeadlinesDuringRedisRestart(t *testing.T) {
	for _, wait := range []time.Duration{0, time.Second} {
		runRestart(t, fmt.Sprint("a wait of ", wait, " is not extended"), func(w *restartFixture) {
			w.restart(restartTime)
			w.want(w.request("free", wait), api.KindRedis, wait, promptly)
		})
	}
	for _, wait := range []time.Duration{time.Second, 4 * time.Second} {
		runRestart(t, fmt.Sprint("a queued wait of ", wait, " ends in the outage"), func(w *restartFixture) {
			time.AfterFunc(wait-500*time.Millisecond, w.redis.Cut)
			w.want(w.request("held", wait), api.KindRedis, wait, promptly)
		})
		runRestart(t, fmt.Sprint("a queued wait of ", wait, " ends after the outage"), func(w *restartFixture) {
			time.AfterFunc(promptly, func() { w.restart(500 * time.Millisecond) })
			w.want(w.request("held", wait), api.KindLockHeld, wait, promptly)
		})
	}
	runRestart(t, "the holder finishes in the outage", func(w *restartFixture) {
		time.AfterFunc(time.Second, func() {
			w.restart(restartTime)
			_ = w.release()
		})
		w.want(w.request("held", time.Minute), "", time.Second+restartTime, retryDelay)
	})
	runRestart(t, "each restart has its own allowance", func(w *restartFixture) {
		for i := range 5 {
			w.restart(restartTime)
			w.want(w.request(fmt.Sprint(i), time.Minute), "", restartTime, retryDelay)
		}
	})
	runRestart(t, "the agent stops", func(w *restartFixture) {
		w.redis.Cut()
		time.AfterFunc(time.Second, w.table.Close)
		w.want(w.request("free", time.Minute), api.KindStopping, time.Second, promptly)
	})
}

// Redis restarts without its data. A lock counts as lost only if its job was still running after
// the restart.
func TestReleaseReportsLostLockOnlyIfJobRanPastRedisDataLoss(t *testing.T) {
	runRestart(t, "finished in the outage", func(w *restartFixture) {
		w.restart(time.Second)
		w.redis.Mini().FlushAll()
		w.want(w.release, "", time.Second, retryDelay)
	})
	runRestart(t, "finished later", func(w *restartFixture) {
		w.redis.RestartEmpty()
		time.Sleep(5 * time.Second)
		w.want(w.release, api.KindLockLost, 0, promptly)
	})
}
