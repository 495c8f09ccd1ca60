//go:build linux

package main

import (
	"context"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/lockclient"
)

type oursClient struct {
	c   *lockclient.Client
	rdb *redis.Client // nil with a URL
}

func openOurs(addr string, ttl time.Duration) (client, error) {
	return openOursAt("redis://"+addr, ttl)
}

func openOursWithSentinels(addrs []string) (client, error) {
	return openOursAt("redis+sentinel://"+strings.Join(addrs, ",")+"/"+primaryName, 0)
}

func openOursAt(url string, ttl time.Duration) (client, error) {
	c, err := lockclient.Start(lockclient.Config{URL: url, TTL: ttl})
	if err != nil {
		return nil, err
	}
	return oursClient{c: c}, nil
}

// openOursOwn is like openOurs, but passes in a go-redis client, as the other libraries require.
func openOursOwn(addr string, ttl time.Duration) (client, error) {
	return openOursOver(goRedis(addr), ttl)
}

func openOursOwnWithSentinels(addrs []string) (client, error) {
	return openOursOver(redis.NewFailoverClient(&redis.FailoverOptions{MasterName: primaryName, SentinelAddrs: addrs}), 0)
}

func openOursOver(rdb *redis.Client, ttl time.Duration) (client, error) {
	c, err := lockclient.Start(lockclient.Config{Redis: rdb, TTL: ttl})
	if err != nil {
		rdb.Close()
		return nil, err
	}
	return oursClient{c, rdb}, nil
}

func (o oursClient) pair(ctx context.Context, key string) error {
	l, err := o.c.Acquire(ctx, key)
	if err != nil {
		return err
	}
	return l.Release(ctx)
}

func (o oursClient) lock(ctx context.Context, key string) (hold, error) {
	l, err := o.c.Acquire(ctx, key)
	if err != nil {
		return hold{}, err
	}
	return hold{func() error { return l.Release(context.Background()) }, l.Lost()}, nil
}

func (o oursClient) close() {
	o.c.Close()
	if o.rdb != nil {
		o.rdb.Close()
	}
}
