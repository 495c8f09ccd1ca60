//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"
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

type library struct {
	name string
	pair pair
}

func compareCosts(ctx context.Context, rounds int) (err error) {
	s := newSite()
	defer func() { err = errors.Join(err, s.close()) }()
	inMemory := s.startReplicated(redisPort, "")
	onDisk := s.startReplicated(6381, "--appendonly yes --appendfsync always")
	libraries := []library{
		{"ours, `allow_two_holders`", s.peerPair(inMemory, true)},
		{"ours", s.peerPair(inMemory, false)},
		{"ours, through Sentinel", s.peerPair(s.startSentinels(), false)},
		{"redsync on three servers", redsyncPair(s.startIndependent())},
		{"ours, with `appendfsync always`", s.peerPair(onDisk, false)},
		// Asking the Raft leader spares etcd a hop.
		{"etcd on three servers", s.etcdPair(s.startEtcd())},
	}
	if s.err != nil {
		return nil // close reports it
	}

	latencies := make([][]int64, len(libraries))
	rates := make([][]int64, len(libraries))
	for range rounds {
		medians, err := measureFreeLock(ctx, libraries)
		if err != nil {
			return err
		}
		for i, l := range libraries {
			rate, err := measureThroughput(ctx, l)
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

// measureFreeLock returns the median time of a pair for each library.
func measureFreeLock(ctx context.Context, libraries []library) (medians []time.Duration, err error) {
	times := make([][]time.Duration, len(libraries))
	for range batches {
		for i, l := range libraries {
			for range batchSize {
				began := time.Now()
				if err := l.pair(ctx, "free"); err != nil {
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
func measureThroughput(ctx context.Context, l library) (int64, error) {
	var pairs atomic.Int64
	var wg sync.WaitGroup
	errs := make([]error, goroutines)
	began := time.Now()
	for i := range goroutines {
		wg.Go(func() {
			key := fmt.Sprint("lock", i)
			for errs[i] == nil && time.Since(began) < throughputTime {
				errs[i] = l.pair(ctx, key)
				pairs.Add(1)
			}
		})
	}
	wg.Wait()
	return int64(float64(pairs.Load()) / time.Since(began).Seconds()), errors.Join(errs...)
}
