package backend

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/redis/go-redis/v9"
)

// idleByPool returns how many connections to s are idle in each pool of go-redis: the one for
// commands, and the one for pipelines.
func (s *Server) idleByPool() (commands, pipelines int) {
	stats := s.node.PoolStats()
	if stats.PipelineStats != nil {
		pipelines = int(stats.PipelineStats.IdleConns)
	}
	return int(stats.IdleConns), pipelines
}

// idleConns returns how many connections to s are idle.
func (s *Server) idleConns() int {
	commands, pipelines := s.idleByPool()
	return commands + pipelines
}

// mustDial reports whether the pool that bt will use has no idle connection. It does not look if the server is so fast
// that a dial makes no batch overdue.
func (s *Server) mustDial(bt *batch) bool {
	if time.Duration(s.b.lastRoundTrip.Load()) < fastRoundTrip {
		return false
	}
	commands, pipelines := s.idleByPool()
	if bt.usePipelinePool || len(bt.pipeline()) > 1 {
		return pipelines == 0
	}
	return commands == 0
}

// exhaustedPools reports which pools of the user-supplied client (Config.Redis) would make a
// command wait. If the pipeline pool has no free connection, go-redis falls back to the command
// pool.
func (s *Server) exhaustedPools() (commandsWait, pipelinesWait bool) {
	stats := s.node.PoolStats()
	size := max(int(stats.TotalConns), 1) // an estimate, in case a wrapper hides the options
	pipelineSize := redis.DefaultPipelinePoolSize
	inner, _ := unwrap(s.node)
	if c, ok := inner.(*redis.Client); ok {
		opt := c.Options()
		size = min(opt.PoolSize, cmp.Or(opt.MaxActiveConns, opt.PoolSize))
		pipelineSize = cmp.Or(opt.PipelinePoolSize, pipelineSize)
	}
	commandsWait = int(stats.TotalConns)-int(stats.IdleConns) >= size
	if p := stats.PipelineStats; p != nil && int(p.TotalConns)-int(p.IdleConns) < pipelineSize {
		return commandsWait, false
	}
	return commandsWait, commandsWait
}

// sendUrgent is like send, but does not wait for a pooled connection of the user-supplied client
// rdb. If all its pools are exhausted, the commands get a connection of their own, and still pass
// rdb's hooks. That needs a plain *redis.Client: a wrapper or a ClusterClient may change commands
// in ways that cannot be copied.
func (s *Server) sendUrgent(ctx context.Context, rdb redis.UniversalClient, cmds ...redis.Cmder) {
	commandsWait, pipelinesWait := s.exhaustedPools()
	client, ok := rdb.(*redis.Client)
	switch {
	case pipelinesWait && ok:
		opt := *client.Options()
		opt.MinIdleConns = 0
		opt.PipelinePoolSize = -1
		opt.ClientSideCache = nil
		opt.ClientSideCacheConfig = nil
		opt.PushNotificationProcessor = nil
		opt.MaintNotificationsConfig = noNotifications()
		spare := redis.NewClient(&opt)
		defer spare.Close()
		hooked := client.Conn() // has a copy of the hooks, and takes no connection before its use
		defer hooked.Close()
		hooked.AddHook(divertHook{spare})
		send(ctx, hooked, cmds...)
	case commandsWait:
		sendPipeline(ctx, rdb, cmds...)
	default:
		send(ctx, rdb, cmds...)
	}
}

// A divertHook is the last hook of a client. It sends the commands through another client.
type divertHook struct{ to *redis.Client }

func (divertHook) DialHook(next redis.DialHook) redis.DialHook { return next }

func (d divertHook) ProcessHook(redis.ProcessHook) redis.ProcessHook { return d.to.Process }

func (d divertHook) ProcessPipelineHook(redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error { return execute(ctx, d.to, cmds) }
}

// replaceConnections makes the next commands to s use new connections, after the error reply err
// has shown that the present ones lead to a replica. Commands in flight still finish.
func (s *Server) replaceConnections(ctx context.Context, err error) {
	if s.b.cfg.Redis == nil {
		s.b.dialer.retire(func(c *socket) bool { return c.server == s.addr && !c.pubSub })
		return
	}
	if redis.IsReadOnlyError(err) { // go-redis itself closes a connection after READONLY
		return
	}
	commands, pipelines := s.idleByPool()
	for range commands {
		send(ctx, s.node, newAttempt(ctx, "ping", unwritable{}))
	}
	for range pipelines {
		sendPipeline(ctx, s.node, newAttempt(ctx, "ping", unwritable{}))
	}
}

// unwritable is a command argument that fails to marshal, which makes go-redis close the pooled
// connection without sending anything. go-redis has no method that closes a single pooled
// connection.
type unwritable struct{}

func (unwritable) MarshalBinary() ([]byte, error) {
	return nil, errors.New("lockclient closes this connection, which leads to a replica")
}
