package backend

import (
	"context"
	"iter"
	"time"

	"github.com/redis/go-redis/v9"
)

// defaultProbeAfter is how long a reply may be missing before the watchdog (watchdog.go) tests over
// another connection whether the first one is dead. It is this long because the server may be busy
// with a slow script.
const defaultProbeAfter = 2 * time.Second

// A Command is a command for Redis.
type Command struct {
	Key  string // decides which node of a Cluster gets it; empty for a command about a server
	Args []any
	// RepeatArgs, if not nil, replaces Args once an attempt may have run.
	RepeatArgs []any
	Source     string // Lua source if Args are an EVALSHA, for a server that lacks the script
	NoResend   bool   // the command must not be repeated
	ReadOnly   bool   // success does not prove that Redis accepts writes
	Overtakes  bool   // it need not wait for other commands with its key
	Merger     Merger // nil unless the command may be merged with others of its batch
}

// A Result is the reply to a Command.
type Result struct {
	Value any   // a string, an int64 or a []any of these
	Err   error // an *Error, ErrClosed, or the cause of the caller's context
	// MayHaveRun is true if the command was sent without a reply, and so may have run or may still run.
	// Any Value then comes from a later attempt.
	MayHaveRun bool
	Delay      time.Duration // time from the call until the answered attempt was sent
	Confirmed  int           // replicas that have received the command, if a Confirmation asked for that
	FullSyncs  int64         // the server's count of full syncs after that confirmation, if it asked for that
	Server     Identity      // the server's state after the command, if a Confirmation asked for that and it is known
}

// A call is the state of a Command from Do until its Result. Server.mu guards the fields that
// change.
type call struct {
	Command
	server     *Server
	lane       lane
	confirm    Confirmation
	callerCtx  context.Context
	queuedAt   time.Time
	probeAfter time.Duration // how long a reply may be missing before the server is probed
	index      int           // position among the commands of DoAll
	done       chan<- *call  // buffered; receives the call when it ends; nil until a caller waits

	first         attemptCmd // the first attempt, embedded to save an allocation
	result        Result
	attempts      int
	extraAttempts int // further resends allowed: one per idle connection, as each may be stale
	// go-redis has one connection pool for commands and one for pipelines. usePipelinePool is set
	// if the command pool is exhausted, and once the watchdog has declared the call's connection
	// dead, because the real cause of the silence may have been a wait for that pool.
	usePipelinePool bool
	batch           *batch // batch in flight; nil while the call is queued, and after it has ended
	ended           bool
}

// Do sends cmd to the server that has its key, and waits for the reply until grace has passed since
// ctx was done.
func (b *Backend) Do(ctx context.Context, cmd Command, grace time.Duration) Result {
	s, err := b.serverFor(ctx, cmd.Key)
	if err != nil {
		return Result{Err: err}
	}
	// The pool of a user-supplied client may contain dead connections, and cmd cannot be resent if
	// it gets one. So send a ping first: each failed attempt of the ping discards a dead
	// connection.
	if cmd.NoResend && b.cfg.Redis != nil {
		s.do(ctx, Command{Args: []any{"ping"}, ReadOnly: true}, defaultProbeAfter, 0)
		if ctx.Err() != nil {
			return Result{Err: context.Cause(ctx)}
		}
	}
	return s.do(ctx, cmd, defaultProbeAfter, grace)
}

// do queues cmd on s, and waits for its result, at most until grace after ctx is done.
func (s *Server) do(ctx context.Context, cmd Command, probeAfter, grace time.Duration) Result {
	return s.await(&call{Command: cmd, callerCtx: ctx, probeAfter: probeAfter}, grace)
}

// await queues c on s, and waits for its result, at most until grace after its caller's context is done.
func (s *Server) await(c *call, grace time.Duration) Result {
	ctx := c.callerCtx
	c.server = s
	c.queuedAt = time.Now()
	bt, alone := s.enqueue(c)
	if alone && s.mayInline(ctx) {
		bt = s.runBatch(bt)
	}
	s.startBatch(bt)
	if done := s.doneChan(c); done != nil {
		if _, err := s.b.await(ctx, done, grace); err != nil {
			s.abandon(c, err)
		}
	}
	return c.result
}

// doneChan returns a channel that receives c when it ends, or nil if c has ended already, as is
// usual for a call that ran on its caller's goroutine.
func (s *Server) doneChan(c *call) <-chan *call {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.ended {
		return nil
	}
	done := make(chan *call, 1)
	c.done = done
	return done
}

// await returns the next call from done. It fails when the backend is disconnected, or grace after
// ctx is done.
func (b *Backend) await(ctx context.Context, done <-chan *call, grace time.Duration) (*call, error) {
	select {
	case c := <-done:
		return c, nil
	case <-b.lifetime.Done():
		return nil, ErrClosed
	case <-ctx.Done():
	}
	if grace == 0 {
		return nil, context.Cause(ctx)
	}
	graceCtx, cancel := context.WithTimeoutCause(context.Background(), grace, context.Cause(ctx))
	defer cancel()
	return b.await(graceCtx, done, 0)
}

// DoAll sends commands together, and yields the result for each index as it arrives.
func (b *Backend) DoAll(ctx context.Context, cmds []Command) iter.Seq2[int, Result] {
	return b.doAll(ctx, cmds, ordinaryLane, defaultProbeAfter, Confirmation{})
}

// DoUrgent is like DoAll, but the commands do not wait for ordinary ones. The server is probed for
// a dead connection when a reply has been missing for probeAfter.
func (b *Backend) DoUrgent(ctx context.Context, cmds []Command, probeAfter time.Duration, confirm Confirmation) iter.Seq2[int, Result] {
	return b.doAll(ctx, cmds, urgentLane, probeAfter, confirm)
}

func (b *Backend) doAll(ctx context.Context, cmds []Command, l lane, probeAfter time.Duration, confirm Confirmation) iter.Seq2[int, Result] {
	return func(yield func(int, Result) bool) {
		done := make(chan *call, len(cmds))
		queuedAt := time.Now()
		calls := make([]*call, len(cmds))
		byServer := map[*Server][]*call{}
		for i, cmd := range cmds {
			c := &call{Command: cmd, lane: l, confirm: confirm, callerCtx: ctx, queuedAt: queuedAt, probeAfter: probeAfter, index: i, done: done}
			c.server, c.result.Err = b.serverFor(ctx, cmd.Key)
			if c.server == nil {
				done <- c
			} else {
				calls[i] = c
				byServer[c.server] = append(byServer[c.server], c)
			}
		}
		for s, part := range byServer {
			bt, _ := s.enqueue(part...)
			s.startBatch(bt)
		}
		for range cmds {
			c, err := b.await(ctx, done, 0)
			if err != nil {
				for _, c := range calls {
					if c != nil {
						c.server.abandon(c, err)
					}
				}
				calls = nil
				c = <-done
			}
			if !yield(c.index, c.result) {
				return
			}
		}
	}
}

// OpenSpareConn opens a second connection to the server of key, so that the first command of
// DoUrgent does not have to wait for one.
func (b *Backend) OpenSpareConn(key string) {
	b.tasks.Go(func() {
		s, err := b.serverFor(b.lifetime, key)
		if err != nil || b.cfg.Redis != nil || s.node.PoolStats().TotalConns != 1 || s.openingSpare.Swap(true) {
			return
		}
		defer s.openingSpare.Store(false)
		first := s.node.(*redis.Client).Conn()
		defer first.Close()
		first.Ping(b.lifetime) // holds the only connection, so the next ping dials
		if b.lifetime.Err() == nil {
			s.node.Ping(b.lifetime)
		}
	})
}

// A valueContext is a context with the values of another one, so that the hooks of the
// user-supplied client (Config.Redis) can trace a command to its caller.
type valueContext struct {
	context.Context
	values context.Context
}

func (v valueContext) Value(key any) any { return v.values.Value(key) }
