// Command agentlock times a free lock that a Go program takes through its agent. It uses the same
// method as ../python/free_lock.py, and ../python/lock.py runs both.
//
// PEER_HTTP_ADDR is the path of the agent's socket, and PEER_REDIS_URL is the agent's Redis. The
// output is a JSON array with the median microseconds of agent/api, a bare socket, redislock and
// lockclient.
package main

import (
	"context"
	"encoding/json"
	"log"
	"os"
	"slices"
	"time"

	"github.com/bsm/redislock"
	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/lockclient"
)

const (
	batches       = 30
	warmUpBatches = 5
	batchSize     = 50
	lockName      = "free"
	ttl           = 15 * time.Second
)

func main() {
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	ctx, cancel := context.WithCancel(context.Background()) // cancellable, as in a real program
	defer cancel()
	agent, err := api.NewClientFromEnv("")
	if err != nil {
		return err
	}
	socket, err := dialAgent(os.Getenv("PEER_HTTP_ADDR"))
	if err != nil {
		return err
	}
	defer socket.Close()
	options, err := redis.ParseURL(os.Getenv("PEER_REDIS_URL"))
	if err != nil {
		return err
	}
	rdb := redis.NewClient(options)
	defer rdb.Close()
	locker := redislock.New(rdb)

	locks, err := lockclient.Start(lockclient.Config{URL: os.Getenv("PEER_REDIS_URL")})
	if err != nil {
		return err
	}
	defer locks.Close()

	withPackage := func() error {
		return agent.Do(ctx, lockName, api.LockOptions{}, func(context.Context, uint64) error { return nil })
	}
	withLockclient := func() error {
		lock, err := locks.Acquire(ctx, lockName)
		if err != nil {
			return err
		}
		return lock.Release(ctx)
	}
	direct := func() error {
		lock, err := locker.Obtain(ctx, lockName, ttl, nil)
		if err != nil {
			return err
		}
		return lock.Release(ctx)
	}
	medians, err := medianMicroseconds(withPackage, socket.acquireAndRelease, direct, withLockclient)
	if err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(medians)
}

// medianMicroseconds runs the variants in alternating batches, so that noise affects them equally.
func medianMicroseconds(variants ...func() error) ([]int64, error) {
	times := make([][]time.Duration, len(variants))
	for range batches {
		for i, variant := range variants {
			for range batchSize {
				start := time.Now()
				if err := variant(); err != nil {
					return nil, err
				}
				times[i] = append(times[i], time.Since(start))
			}
		}
	}
	var medians []int64
	for _, all := range times {
		counted := all[warmUpBatches*batchSize:]
		slices.Sort(counted)
		medians = append(medians, counted[len(counted)/2].Microseconds())
	}
	return medians, nil
}
