package leases

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/internal/testkit/memnet"
	"github.com/peerhq/peer/lockclient"
)

const (
	handOverAfter = time.Second
	// grantOutage outlasts the first lease of a waiter with a TTL of a minute, and several requests.
	grantOutage = 35 * time.Second
	// grantRecovery allows for a request in flight, the pause after it, and a withdrawal.
	grantRecovery = 10 * time.Second
)

// handOverThen has another host take the lock "demo", hand it over after handOverAfter, and then call
// fault, before Redis has received the new holder's first renewal. It returns that host's client.
func (w *restartFixture) handOverThen(fault func(), opts ...lockclient.Option) *lockclient.Client {
	other, err := lockclient.Start(lockclient.Config{URL: "redis://" + w.redis.Addr(), Dial: w.network.Host("10.0.0.3").DialContext})
	if err != nil {
		w.Fatal(err)
	}
	w.Cleanup(func() { _ = other.Close() })
	l, err := other.Acquire(w.Context(), "demo", opts...)
	if err != nil {
		w.Fatal(err)
	}
	if err := w.renew(); err != nil { // Redis now has the script
		w.Fatal(err)
	}
	time.AfterFunc(handOverAfter, func() {
		_ = l.Release(w.Context())
		time.Sleep(oneWay / 2)
		fault()
	})
	return other
}

func (w *restartFixture) hang() {
	w.redis.Pause()
	time.AfterFunc(grantOutage, w.redis.Resume)
}

// loseReplies lets Redis renew the lock without the agent's knowledge.
func (w *restartFixture) loseReplies() {
	w.network.CutOneWay([]*memnet.Host{w.network.Host("10.0.0.1")}, []*memnet.Host{w.network.Host("10.0.0.2")})
	time.AfterFunc(grantOutage, w.network.Heal)
}

// receive requests the lock "demo". It returns an error unless it gets a lease that can be renewed.
func (w *restartFixture) receive(q lockRequest) error {
	if !q.streamed {
		lease, err := w.table.acquire(w.Context(), "demo", q)
		if err == nil {
			_, err = w.table.renew(w.Context(), "demo", api.LeaseRequest{Lease: lease.Lease})
		}
		return err
	}
	ctx, hangUp := context.WithCancel(w.Context())
	defer hangUp()
	var renewErr error
	err := w.table.hold(ctx, "demo", q, func(e api.HoldEvent) error {
		if e.Type == api.HoldAcquired {
			_, renewErr = w.table.renew(ctx, "demo", api.LeaseRequest{Lease: e.Lease})
			hangUp()
		}
		return nil
	})
	if err != nil {
		return err
	}
	return renewErr
}

func TestWaitContinuesAfterAGrantThatTheClientNeverReceived(t *testing.T) {
	faults := map[string]func(*restartFixture){"Redis hangs": (*restartFixture).hang, "replies are lost": (*restartFixture).loseReplies}
	for faultName, fault := range faults {
		for name, q := range map[string]lockRequest{
			"a lease":                {wait: time.Hour},
			"a resumable lease":      {wait: time.Hour, resumable: true},
			"a minimum hold time":    {wait: time.Hour, resumable: true, atLeast: time.Hour},
			"a semaphore":            {wait: time.Hour, resumable: true, sharing: lockinfo.SharingOptions(1, false)},
			"a hold":                 {wait: time.Hour, resumable: true, streamed: true},
			"a hold without a limit": {wait: waitForever, resumable: true, streamed: true},
		} {
			runRestart(t, fmt.Sprint(faultName, ", ", name), func(w *restartFixture) {
				q.ttl = time.Minute
				w.handOverThen(func() { fault(w) }, q.sharing...)
				w.want(func() error { return w.receive(q) }, "", handOverAfter+grantOutage, grantRecovery)
			})
		}
	}
}

func TestWaitThatEndsAfterALostGrantBlamesRedisAndLeavesTheLockFree(t *testing.T) {
	for name, q := range map[string]lockRequest{
		"a lease":                    {ttl: time.Minute, wait: 25 * time.Second},
		"a hold":                     {ttl: time.Minute, wait: 25 * time.Second, streamed: true},
		"no time to ask for another": {ttl: 6 * time.Second, wait: 1500 * time.Millisecond},
	} {
		runRestart(t, name, func(w *restartFixture) {
			other := w.handOverThen(w.loseReplies)
			q.resumable = true
			w.want(func() error { return w.receive(q) }, api.KindRedis, q.wait-time.Second, 2*time.Second)
			time.Sleep(handOverAfter + grantOutage + grantRecovery - q.wait)
			if _, err := other.TryAcquire(w.Context(), "demo"); err != nil {
				w.Errorf("another host's TryAcquire = %v, want the lock to be free", err)
			}
		})
	}
}
