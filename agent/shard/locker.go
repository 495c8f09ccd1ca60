package shard

import (
	"context"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/elector"
	"github.com/peerhq/peer/lockclient"
)

// A Locker takes the locks of shards. InRedis returns the usual one.
type Locker interface {
	// Acquire waits for the lock called name, on behalf of the member called node. It
	// is called again after an error for which lockclient.Temporary is true. Any other
	// error ends the Group.
	Acquire(ctx context.Context, name, node string) (Lock, error)
	// Waiters returns the names of the members that wait for the lock called name.
	Waiters(ctx context.Context, name string) ([]string, error)
}

// A Lock is a lock that is held, such as a *lockclient.Lock.
type Lock interface {
	Fence() uint64
	Lost() <-chan struct{}
	Err() error // why it is no longer held, or nil
	Release(ctx context.Context) error
}

// InRedis returns a Locker that takes locks with c and these options. With this Locker, Redis
// also ensures that all candidates use the same number of shards, and `peer suspend` stops the
// workers. Both are lost if the Locker is wrapped in another.
func InRedis(c *lockclient.Client, opts ...lockclient.Option) Locker {
	return inRedis{elector.NewRedis(c, opts...), c}
}

type inRedis struct {
	redis  *elector.Redis
	client *lockclient.Client
}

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

// toElectorLocker adapts l to package elector. The second result lets candidates publish their
// number of shards in Redis, which rejects a candidate whose number differs from the others'. It is
// nil unless l comes from InRedis, so the candidates of a custom Locker are not checked in this way.
func toElectorLocker(l Locker) (elector.Locker, elector.Publisher) {
	if r, ok := l.(inRedis); ok {
		return r.redis, r.redis
	}
	return customLocker{l}, nil
}

// customLocker adapts a Locker that the caller has implemented to elector.Locker.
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
