//go:build linux

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/lockclient"
)

// The table of costs has two rows. For a free lock, one goroutine acquires and releases it, and the
// products alternate in short batches, so that noise affects them equally. For throughput, one client
// has many goroutines with a lock each.
const (
	batches        = 20
	batchSize      = 50
	goroutines     = 64
	throughputTime = 2 * time.Second
)

// A library acquires and releases a free lock with pair.
type library struct {
	name string
	pair func(key string) error
}

func compareCosts(ctx context.Context, rounds int) (err error) {
	s := newSite()
	defer func() { err = errors.Join(err, s.close()) }()
	s.startReplicated()
	independent := s.startIndependent()
	consulURL := s.consulURL(s.startConsul()) // asking the leader spares Consul a hop
	if s.err != nil {
		return nil // close reports it
	}
	var libraries []library
	for _, servers := range []int{0, hostCount} {
		client, err := lockclient.Start(lockclient.Config{URL: "redis://" + s.ip(0), MajorityOf: servers})
		if err != nil {
			return err
		}
		defer client.Close()
		libraries = append(libraries, library{fmt.Sprintf("ours, `majority_of: %d`", servers), peerPair(ctx, client)})
	}
	consul, err := consulPair(consulURL)
	if err != nil {
		return err
	}
	libraries = append(libraries, library{"redsync on three servers", redsyncPair(ctx, independent)}, library{"Consul on three servers", consul})

	latencies := make([][]int64, len(libraries))
	rates := make([][]int64, len(libraries))
	for range rounds {
		medians, err := measureFreeLock(libraries)
		if err != nil {
			return err
		}
		for i, l := range libraries {
			rate, err := measureThroughput(l)
			if err != nil {
				return fmt.Errorf("%s: %w", l.name, err)
			}
			latencies[i] = append(latencies[i], medians[i].Microseconds())
			rates[i] = append(rates[i], rate)
		}
	}
	fmt.Printf("| | a free lock, µs | locks per second with %d goroutines |\n|---|---|---|\n", goroutines)
	for i, l := range libraries {
		fmt.Printf("| %s | %s | %s |\n", l.name, cell("%d", latencies[i]), cell("%d", rates[i]))
	}
	fmt.Println()
	return nil
}

func peerPair(ctx context.Context, client *lockclient.Client) func(string) error {
	return func(key string) error {
		l, err := client.Acquire(ctx, key) // the first call waits for the new primary
		if err != nil {
			return err
		}
		return l.Release(ctx)
	}
}

func redsyncPair(ctx context.Context, addrs []string) func(string) error {
	pool := func(i int) *redis.Client { return redis.NewClient(&redis.Options{Addr: addrs[i]}) }
	locks := redsync.New(goredis.NewPool(pool(0)), goredis.NewPool(pool(1)), goredis.NewPool(pool(2)))
	return func(key string) error {
		mutex := locks.NewMutex(key)
		if err := mutex.LockContext(ctx); err != nil {
			return err
		}
		_, err := mutex.UnlockContext(ctx)
		return err
	}
}

// consulPair uses one session for all locks, which leaves two writes for each.
func consulPair(url string) (func(string) error, error) {
	reply, err := callConsul(http.MethodPut, url+"/session/create", `{"TTL": "1h"}`)
	if err != nil {
		return nil, err
	}
	var session struct{ ID string }
	if err := json.Unmarshal([]byte(reply), &session); err != nil {
		return nil, err
	}
	return func(key string) error {
		for _, operation := range []string{"acquire", "release"} {
			reply, err := callConsul(http.MethodPut, fmt.Sprintf("%s/kv/%s?%s=%s", url, key, operation, session.ID), "")
			if err != nil || reply != "true" {
				return errors.Join(err, fmt.Errorf("%s %s: got %q", operation, key, reply))
			}
		}
		return nil
	}, nil
}

// measureFreeLock returns the median time of a pair for each library.
func measureFreeLock(libraries []library) (medians []time.Duration, err error) {
	times := make([][]time.Duration, len(libraries))
	for range batches {
		for i, l := range libraries {
			for range batchSize {
				began := time.Now()
				if err := l.pair("free"); err != nil {
					return nil, fmt.Errorf("%s: %w", l.name, err)
				}
				times[i] = append(times[i], time.Since(began))
			}
		}
	}
	for _, all := range times {
		slices.Sort(all)
		medians = append(medians, all[len(all)/2])
	}
	return medians, nil
}

// measureThroughput returns the pairs per second.
func measureThroughput(l library) (int64, error) {
	var pairs atomic.Int64
	var wg sync.WaitGroup
	errs := make([]error, goroutines)
	began := time.Now()
	for i := range goroutines {
		wg.Go(func() {
			key := fmt.Sprint("lock", i)
			for errs[i] == nil && time.Since(began) < throughputTime {
				errs[i] = l.pair(key)
				pairs.Add(1)
			}
		})
	}
	wg.Wait()
	return int64(float64(pairs.Load()) / time.Since(began).Seconds()), errors.Join(errs...)
}
