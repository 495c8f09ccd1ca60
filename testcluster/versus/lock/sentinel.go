//go:build linux

package main

import (
	"context"
	"fmt"
	"net"
	"strings"
	"time"
)

const (
	// sentinelRow is the rate of sentinelCallers callers, with three servers and three Sentinels.
	sentinelRow     = "sentinel-64"
	sentinelCallers = 64
	primaryName     = "main"
)

// sentinelRates makes the server of l a primary with two replicas. Our clients find it through the Sentinels, and wait
// for a replica to confirm each grant. The other libraries do not wait for replicas, and dial the primary.
func sentinelRates(ctx context.Context, l *lab) error {
	host, port, _ := net.SplitHostPort(l.srv.addr)
	var sentinels []string
	for range 2 {
		replica, err := startConfigured(ctx, fmt.Sprintf("replicaof %s %s", host, port))
		if err != nil {
			return err
		}
		defer replica.stop()
	}
	if err := l.srv.awaitReplicas(ctx, 2); err != nil {
		return err
	}
	for range 3 {
		sentinel, err := startConfigured(ctx, fmt.Sprintf("sentinel monitor %s %s %s 2", primaryName, host, port), "--sentinel")
		if err != nil {
			return err
		}
		defer sentinel.stop()
		sentinels = append(sentinels, sentinel.addr)
	}
	clients := map[string]client{}
	for _, p := range l.products {
		open := func() (client, error) { return p.open(l.srv.addr, 0) }
		if p.openSentinels != nil {
			open = func() (client, error) { return p.openSentinels(sentinels) }
		}
		c, err := open()
		if err != nil {
			return err
		}
		defer c.close()
		clients[p.name] = c
		if err := c.pair(ctx, p.name); err != nil { // waits out the term that the replicas have begun
			return err
		}
	}
	return l.compareRates(ctx, sentinelRow, sentinelCallers, clients)
}

// awaitReplicas waits until that many replicas have finished their first sync.
func (s *server) awaitReplicas(ctx context.Context, count int) error {
	for strings.Count(s.admin.Info(ctx, "replication").Val(), "state=online") < count {
		if err := wait(ctx, 50*time.Millisecond); err != nil {
			return err
		}
	}
	return nil
}
