package devcluster

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/shard"
	"github.com/peerhq/peer/lockclient"
)

// The names that the demo uses. Their prefix keeps them apart from the user's own names.
const (
	ShardElection  = "dev-shards" // a sharded election, and the service that its owners announce
	LeaderElection = "dev-leader" // an election with one leader, and its service
	JobLock        = "dev-job"    // the lock of a periodic job
)

const (
	shardCount = 12
	// The job runs often enough to be watched, and fails now and then to show what that looks like.
	jobInterval   = 10 * time.Second
	jobDuration   = 2 * time.Second
	jobFailsEvery = 5 // one run in this many fails
)

// A demo is the sample workload of `peer dev`: shards, a leader and a periodic job.
type demo struct {
	cluster *Cluster
	server  *demoServer
	began   time.Time
}

// StartDemo starts the sample workload. For each agent it runs a candidate in ShardElection and one
// in LeaderElection. The agents run the periodic job round robin. An agent's part of the workload
// ends when the agent leaves the cluster or Stop is called. onError is called for each error that
// ends a part of the demo.
func (c *Cluster) StartDemo(onError func(error)) {
	server, err := startDemoServer(shardCount + 1)
	if err != nil {
		onError(err)
		return
	}
	work := demo{cluster: c, server: server, began: time.Now()}
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	c.stopDemo = func() {
		cancel()
		wg.Wait()
		server.close()
	}
	for _, a := range c.Agents {
		wg.Go(func() {
			if err := work.runForAgent(ctx, a); err != nil && ctx.Err() == nil {
				onError(err)
			}
		})
	}
}

// runForAgent runs one member's part of the demo, until ctx ends or its agent leaves.
func (d demo) runForAgent(ctx context.Context, a *agent.Agent) error {
	client, err := api.NewClient(a.HTTPAddr())
	if err != nil {
		return err
	}
	defer client.Close()
	node := a.Status(ctx).Node.Name
	locks, err := lockclient.Start(lockclient.Config{URL: "redis://" + d.cluster.Redis.Addr(), Node: node})
	if err != nil {
		return err
	}
	defer locks.Close()
	campaign := func(name string, shards, port int) (*shard.Group, error) {
		return shard.Start(ctx, shard.Config{
			Name: name, Shards: shards, Locks: shard.InRedis(locks), Agent: client,
			Service: &api.ElectedService{Name: name, Port: port},
			Run: func(ctx context.Context, s shard.Shard) error {
				// The shard's port answers with this owner's name until Run returns.
				stopAnswering := d.server.setOwner(port+s.Index, name, s, node)
				defer stopAnswering()
				end := recordRun(locks, fmt.Sprint(name, "/", s.Index), s.Fence, lockclient.KindShard)
				<-ctx.Done()
				if err := s.Lock.Err(); err != nil {
					end(lockclient.RunReport{Outcome: lockclient.RunLost, Reason: err.Error()})
				} else {
					end(lockclient.RunReport{Outcome: lockclient.RunYielded, Reason: context.Cause(ctx).Error()})
				}
				return nil
			},
		})
	}
	shards, err := campaign(ShardElection, shardCount, d.server.firstPort)
	if err != nil {
		return err
	}
	defer shards.Close()
	leader, err := campaign(LeaderElection, 1, d.server.firstPort+shardCount)
	if err != nil {
		return err
	}
	defer leader.Close()
	for round := 0; ; round++ {
		select {
		case <-ctx.Done():
			return nil
		case <-a.Done():
			return nil
		case <-shards.Done():
			return shards.Close()
		case <-leader.Done():
			return leader.Close()
		case <-time.After(time.Until(d.began.Add(time.Duration(round) * jobInterval))):
		}
		// Skip the rounds that were missed while the machine was suspended, as cron does.
		round = max(round, int(time.Since(d.began)/jobInterval))
		if d.cluster.jobAgent(round) == a {
			runJob(ctx, locks, round)
		}
	}
}

// jobAgent returns the agent that runs the job in the given round, or nil if all have left.
func (c *Cluster) jobAgent(round int) *agent.Agent {
	for i := range c.Agents {
		a := c.Agents[(round+i)%len(c.Agents)]
		select {
		case <-a.Done():
		default:
			return a
		}
	}
	return nil
}

// redisTimeout bounds the acquisition and the release of the job's lock.
const redisTimeout = 5 * time.Second

// runJob runs the job once, unless a user holds its lock.
func runJob(ctx context.Context, locks *lockclient.Client, round int) {
	acquireCtx, cancel := context.WithTimeout(ctx, redisTimeout)
	defer cancel()
	lock, err := locks.TryAcquire(acquireCtx, JobLock)
	if err != nil {
		return
	}
	defer func() {
		releaseCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), redisTimeout)
		defer cancel()
		_ = lock.Release(releaseCtx) // if the release fails, the lock expires
	}()
	end := recordRun(locks, JobLock, lock.Fence(), lockclient.KindPeriodic)
	select {
	case <-ctx.Done():
	case <-lock.Lost():
		end(lockclient.RunReport{Outcome: lockclient.RunLost, Reason: lock.Err().Error()})
	case <-time.After(jobDuration):
		report := lockclient.RunReport{Outcome: lockclient.RunExited}
		if round%jobFailsEvery == 1 {
			report.ExitCode = 1
			report.Reason = "the demo fails on purpose"
		}
		end(report)
	}
}

// recordRun writes the start of a run to the history that `peer history` shows, and returns a
// function that writes the run's outcome. The history is best effort, so errors are ignored.
func recordRun(locks *lockclient.Client, name string, fence uint64, kind lockclient.RunKind) (end func(lockclient.RunReport)) {
	began := time.Now()
	write := func(r lockclient.RunReport) {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		r.Name = name
		r.Fence = fence
		r.Kind = kind
		// Age is the time since the run began, and Lasted its duration. They are equal, because
		// the report is written at the moment when the run starts or ends.
		r.Age = time.Since(began)
		r.Lasted = r.Age
		_ = locks.RecordRun(ctx, r)
	}
	write(lockclient.RunReport{})
	return write
}
