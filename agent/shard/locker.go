package shard

import (
	"context"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/elector"
	"github.com/peerhq/peer/lockclient"
)

// A Locker takes the locks of shards. InRedis returns the usual one.
type Locker interface {
	// Acquire waits for the lock name, as a waiter on the member node. After an error for which
	// lockclient.Temporary is true it is called again. Any other ends the Group.
	Acquire(ctx context.Context, name, node string) (Lock, error)
	// Waiters returns the nodes of those who wait for the lock name.
	Waiters(ctx context.Context, name string) ([]string, error)
}

// A Lock is a lock that is held, such as a *lockclient.Lock.
type Lock interface {
	Fence() uint64
	Lost() <-chan struct{}
	Err() error // why it is no longer held, or nil
	Release(ctx context.Context) error
}

// InRedis returns a Locker that takes locks with c and these options. Only with this Locker, not
// wrapped in another, does Redis guard the number of shards.
func InRedis(c *lockclient.Client, opts ...lockclient.Option) Locker {
	return inRedis{elector.NewRedis(c, opts...)}
}

type inRedis struct{ redis *elector.Redis }

func (r inRedis) Acquire(ctx context.Context, name, node string) (Lock, error) {
	return r.redis.Acquire(ctx, name, node)
}

func (r inRedis) Waiters(ctx context.Context, name string) (nodes []string, err error) {
	lock, err := r.redis.Inspect(ctx, name)
	for _, w := range lock.Waiters {
		nodes = append(nodes, w.Node)
	}
	return nodes, err
}

// toElectorLocker returns a Locker in the engine's terms. Only InRedis has a Board.
func toElectorLocker(l Locker) (elector.Locker, elector.Board) {
	if r, ok := l.(inRedis); ok {
		return r.redis, r.redis
	}
	return customLocker{l}, nil
}

type customLocker struct{ locker Locker }

func (c customLocker) Acquire(ctx context.Context, name, node string) (elector.Lock, error) {
	return c.locker.Acquire(ctx, name, node)
}

func (c customLocker) Inspect(ctx context.Context, name string) (api.Lock, error) {
	nodes, err := c.locker.Waiters(ctx, name)
	lock := api.Lock{Name: name}
	for i, node := range nodes {
		lock.Waiters = append(lock.Waiters, api.LockWaiter{Node: node, Position: i + 1})
	}
	return lock, err
}
