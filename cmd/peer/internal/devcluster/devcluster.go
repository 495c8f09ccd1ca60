// Package devcluster runs the cluster of `peer dev` in one process.
package devcluster

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
)

// Cluster is several agents and a Redis in this process.
type Cluster struct {
	Redis  *miniredis.Miniredis
	Agents []*agent.Agent

	stopDemo func() // nil before StartDemo
}

// Start starts a Redis and that many agents, the first with its endpoint at addr.
// After an error nothing is left running.
func Start(nodes int, addr, version string, logger hclog.Logger) (*Cluster, error) {
	d := &Cluster{Redis: miniredis.NewMiniRedis()}
	d.Redis.ClockTTL(true) // let keys expire in real time
	if err := d.Redis.StartAddr("127.0.0.1:0"); err != nil {
		return nil, fmt.Errorf("start the embedded redis: %w", err)
	}
	for i := range nodes {
		cfg := agent.Config{
			Name:    fmt.Sprintf("dev-%d", i+1),
			Bind:    "127.0.0.1:0",
			HTTP:    agent.HTTPConfig{Addr: "127.0.0.1:0"},
			Cluster: "peer-dev",
			Redis:   agent.RedisConfig{URL: "redis://" + d.Redis.Addr()},
			Mode:    api.ModeDev,
			Version: version,
		}
		cfg.Seams.Logger = logger.Named(cfg.Name)
		if i == 0 {
			cfg.HTTP.Addr = addr
		} else {
			cfg.Join = []string{d.Agents[0].GossipAddr()}
		}
		a, err := agent.Start(cfg)
		if err != nil {
			_ = d.Stop(context.Background())
			return nil, err
		}
		d.Agents = append(d.Agents, a)
	}
	return d, nil
}

// Settle waits until every agent is ready, sees all others and can take locks, so that the
// user's first command works. It returns false after limit.
func (d *Cluster) Settle(limit time.Duration) bool {
	for end := time.Now().Add(limit); ; time.Sleep(5 * time.Millisecond) {
		whole := !slices.ContainsFunc(d.Agents, func(a *agent.Agent) bool {
			s := a.Status(context.Background())
			ready, _ := a.Ready()
			return !ready || s.Cluster.Alive != len(d.Agents) || !s.Locks.Backend.Up
		})
		if whole || time.Now().After(end) {
			return whole
		}
	}
}

// Gone returns a channel that receives every agent that was told to leave.
func (d *Cluster) Gone() <-chan *agent.Agent {
	out := make(chan *agent.Agent, len(d.Agents))
	for _, a := range d.Agents {
		go func() { <-a.Done(); out <- a }() // ends with the process
	}
	return out
}

// stopTimeout bounds the stop. It is short, because no member is left that needs to
// know.
const stopTimeout = time.Second

// Stop stops the demo, all agents concurrently, and then the Redis.
func (d *Cluster) Stop(ctx context.Context) error {
	if d.stopDemo != nil {
		d.stopDemo()
	}
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for _, a := range d.Agents {
		wg.Go(func() { _ = a.Stop(ctx) })
	}
	wg.Wait()
	d.Redis.Close()
	return nil
}
