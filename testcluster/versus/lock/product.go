//go:build linux

package main

import (
	"context"
	"time"
)

// product is one library under test.
type product struct {
	name   string
	module string // empty if the product has no version of its own
	// sends lists the commands that the library sends directly. Any others in INFO commandstats come
	// from its scripts.
	sends []string
	// signals is true if the library notifies a holder that has lost its lock.
	signals bool
	open    func(addr string, ttl time.Duration) (client, error)
	asIs    func(addr string, ttl time.Duration) (client, error) // like open, but keeps a default that open overrides
	// openSentinels is set if the library treats a primary under Sentinel differently from a single server.
	openSentinels func(addrs []string) (client, error)
}

// client is one user of a Redis, with connections of its own.
type client interface {
	// pair acquires and releases a free lock, with no other overhead.
	pair(ctx context.Context, key string) error
	// lock waits for a lock.
	lock(ctx context.Context, key string) (hold, error)
	close()
}

// hold is a lock that is held.
type hold struct {
	release func() error
	lost    <-chan struct{} // closed when the lock is lost; nil if the library cannot tell
}

// products in the order of the columns.
var products = []product{
	{name: ours, module: "github.com/peerhq/peer", sends: []string{"evalsha", "eval", "ping", "info"}, signals: true, open: openOurs, openSentinels: openOursWithSentinels},
	{name: "ours-own", module: "github.com/peerhq/peer", sends: []string{"evalsha", "eval", "ping", "info"}, signals: true, open: openOursOwn, openSentinels: openOursOwnWithSentinels},
	{name: "redsync", module: "github.com/go-redsync/redsync/v4", sends: []string{"set", "evalsha", "eval"}, open: openRedsync},
	{name: "redislock", module: "github.com/bsm/redislock", sends: []string{"evalsha", "eval"}, open: openRedislock},
	{name: "rueidislock", module: "github.com/redis/rueidis", sends: []string{"evalsha", "eval", "ping"}, signals: true, open: openRueidislock, asIs: openRueidislockAsIs},
	{name: raw, module: "github.com/redis/go-redis/v9", sends: []string{"set", "evalsha", "eval"}, open: openRaw},
}

const (
	ours = "ours"
	raw  = "raw"
)

func productOf(name string) (product, bool) {
	for _, p := range products {
		if p.name == name {
			return p, true
		}
	}
	return product{}, false
}
