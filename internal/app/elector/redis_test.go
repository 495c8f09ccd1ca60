package elector

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/memnet"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
)

func TestReleaseTimesOutWhileRedisHangs(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		network := memnet.New(1, memnet.Link{Latency: time.Millisecond})
		redis := testredis.StartSimulated(t, network.Host("10.0.0.1"))
		client, err := lockclient.Start(lockclient.Config{URL: "redis://" + redis.Addr(), Dial: network.Host("10.0.0.2").DialContext})
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		lock, err := NewRedis(client).Acquire(t.Context(), "demo", "a")
		if err != nil {
			t.Fatal(err)
		}
		redis.Stall()
		began := time.Now()
		err = releaseLock(t.Context(), lock)
		const want = releaseTimeout + 2*time.Second // Release continues for two seconds after its deadline
		if took := time.Since(began); !errors.Is(err, context.DeadlineExceeded) || took != want {
			t.Errorf("releaseLock() = %v after %v, want a timeout after %v", err, took, want)
		}
	})
}
