//go:build linux

package main

import (
	"context"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/lockclient"
)

// A pair acquires and releases a free lock. It must not be called after an error of its site.
type pair func(ctx context.Context, key string) error

// peerPair states the number of servers, because url may lead straight to the primary.
func (s *site) peerPair(url string, allowTwoHolders bool) pair {
	cfg := lockclient.Config{URL: url, TTL: ttl, AllowTwoHolders: allowTwoHolders}
	if !allowTwoHolders {
		cfg.MajorityOf = hostCount
	}
	var client *lockclient.Client
	s.do(func() (err error) {
		client, err = lockclient.Start(cfg)
		if err == nil {
			s.clients = append(s.clients, client)
		}
		return err
	})
	return func(ctx context.Context, key string) error {
		l, err := client.Acquire(ctx, key) // the first call waits for the new primary
		if err != nil {
			return err
		}
		return l.Release(ctx)
	}
}

func redsyncPair(addrs []string) pair {
	pool := func(i int) *redis.Client { return redis.NewClient(&redis.Options{Addr: addrs[i]}) }
	locks := redsync.New(goredis.NewPool(pool(0)), goredis.NewPool(pool(1)), goredis.NewPool(pool(2)))
	return func(ctx context.Context, key string) error {
		mutex := locks.NewMutex(key)
		if err := mutex.LockContext(ctx); err != nil {
			return err
		}
		_, err := mutex.UnlockContext(ctx)
		return err
	}
}
