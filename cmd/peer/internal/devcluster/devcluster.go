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

// A Cluster is a set of agents and an embedded Redis, all in this process.
type Cluster struct {
	Redis  *miniredis.Miniredis
	Agents []*agent.Agent

	stopDemo func() // nil before StartDemo
}

// Start starts an embedded Redis and the given number of agents. The first agent serves HTTP at
// addr, and at the unix socket unless that is empty. After an error nothing is left running.
func Start(nodes int, addr, socket, version string, logger hclog.Logger) (*Cluster, error) {
	c := &Cluster{Redis: miniredis.NewMiniRedis()}
	if err := c.Redis.StartAddr("127.0.0.1:0"); err != nil {
		return nil, fmt.Errorf("start the embedded Redis: %w", err)
	}
	expireKeys(c.Redis, time.Now)
	for i := range nodes {
		cfg := agent.Config{
			Name:    fmt.Sprintf("dev-%d", i+1),
			Bind:    "127.0.0.1:0",
			HTTP:    agent.HTTPConfig{Addr: "127.0.0.1:0"},
			Cluster: "peer-dev",
			Redis:   agent.RedisConfig{URL: "redis://" + c.Redis.Addr()},
			Mode:    api.ModeDev,
			Version: version,
		}
		cfg.Seams.Logger = logger.Named(cfg.Name)
		if i == 0 {
			cfg.HTTP.Addr = addr
			cfg.HTTP.Socket = socket
		} else {
			cfg.Join = []string{c.Agents[0].GossipAddr()}
		}
		a, err := agent.Start(cfg)
		if err != nil {
			_ = c.Stop(context.Background())
			return nil, err
		}
		c.Agents = append(c.Agents, a)
	}
	return c, nil
}

// WaitConverged waits until every agent is ready, sees all others and can take locks, so that the
// user's first command works. It returns false if that takes longer than limit.
func (c *Cluster) WaitConverged(limit time.Duration) bool {
	for end := time.Now().Add(limit); ; time.Sleep(5 * time.Millisecond) {
		converged := !slices.ContainsFunc(c.Agents, func(a *agent.Agent) bool {
			s := a.Status(context.Background())
			ready, _ := a.Ready()
			return !ready || s.Cluster.Alive != len(c.Agents) || !s.Locks.Backend.Up
		})
		if converged || time.Now().After(end) {
			return converged
		}
	}
}

// Departures returns a channel that receives each agent when it is told to leave.
func (c *Cluster) Departures() <-chan *agent.Agent {
	out := make(chan *agent.Agent, len(c.Agents))
	for _, a := range c.Agents {
		go func() { // for an agent that never leaves, it ends with the process
			<-a.Done()
			out <- a
		}()
	}
	return out
}

// stopTimeout bounds Stop. It is short, because no member remains that must learn of the leave.
const stopTimeout = time.Second

// Stop stops the demo, then all agents concurrently, and then Redis.
func (c *Cluster) Stop(ctx context.Context) error {
	if c.stopDemo != nil {
		c.stopDemo()
	}
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for _, a := range c.Agents {
		wg.Go(func() { _ = a.Stop(ctx) })
	}
	wg.Wait()
	c.Redis.Close()
	return nil
}
