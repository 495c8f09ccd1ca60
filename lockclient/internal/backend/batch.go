package backend

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

// A lane is a queue of calls. An ordinary batch waits for the one before, so one connection is
// enough, and the calls that gather meanwhile make the next one.
type lane int

const (
	ordinary lane = iota
	urgent
)

const (
	urgentAtOnce = 4
	// A Redis that answers within busyRoundTrip would be idle while the client reads a large batch
	// and prepares the next. It gets batches of fullBatch calls, up to fullAtOnce at a time.
	busyRoundTrip = 10 * time.Millisecond
	fullBatch     = 16
	fullAtOnce    = 3
)

// resends is how often a command is sent again at once, besides once for each idle connection. Those
// may all be stale, and go-redis drops only the one that has failed.
const resends = 3

// A Server is one primary, with the calls that wait for it. It has a goroutine for each batch.
type Server struct {
	b    *Backend
	node redis.UniversalClient
	addr string // in a Cluster; otherwise empty

	warming atomic.Bool // see Warm
	waits   waitQueue
	inline  inlineWatch

	mu      sync.Mutex
	queues  [2][]*call
	flying  []*batch
	loaded  map[any]bool // hashes of the scripts whose source it was sent
	lacked  bool         // it has answered NOSCRIPT
	demoted bool         // it has answered as a replica, and not as a primary since
	watch   watchdog
}

// A batch is calls that go in one pipeline.
type batch struct {
	calls []*call
	cmds  []redis.Cmder
	began time.Time

	detour bool               // see call.detour
	life   context.Context    // of the attempt
	cancel context.CancelFunc // ends its wait for a connection of the caller's client; otherwise nil

	// The arrays behind calls and cmds in a batch of one, which save two allocations.
	oneCall [1]*call
	oneCmd  [1]redis.Cmder
}

// An attemptCmd is one attempt of a call.
type attemptCmd struct {
	redis.Cmd
	answered func() // if not nil, called as soon as there is a value
}

func newAttempt(ctx context.Context, args ...any) *attemptCmd {
	return &attemptCmd{Cmd: *redis.NewCmd(ctx, args...)}
}

// NoRetry keeps go-redis from sending the command again after it may have run, whatever the
// options of the caller's client say. It still follows redirections.
func (*attemptCmd) NoRetry() bool { return true }

// SetErr is called by go-redis after each reply. In a Cluster the pipeline returns only after the
// commands that were redirected, and the others must not wait for a node that hangs.
func (a *attemptCmd) SetErr(err error) {
	if a.Cmd.SetErr(err); err == nil && a.answered != nil && a.Val() != nil {
		a.answered()
	}
}

// A sender is a client of go-redis, or one of its connections.
type sender interface {
	Process(ctx context.Context, cmd redis.Cmder) error
	Pipeline() redis.Pipeliner
}

// send sends cmds through rdb, and leaves the results in them.
func send(ctx context.Context, rdb sender, cmds ...redis.Cmder) {
	if len(cmds) == 1 {
		_ = rdb.Process(ctx, cmds[0])
		return
	}
	sendPipeline(ctx, rdb, cmds...)
}

func execute(ctx context.Context, rdb sender, cmds []redis.Cmder) error {
	pipe := rdb.Pipeline()
	_ = pipe.BatchProcess(ctx, cmds...) // only queues them
	_, err := pipe.Exec(ctx)
	return err
}

// sendPipeline is send with a pipeline even for one command. By default go-redis has another pool
// for pipelines.
func sendPipeline(ctx context.Context, rdb sender, cmds ...redis.Cmder) {
	if err := execute(ctx, rdb, cmds); err != nil {
		for _, cmd := range cmds { // go-redis does not pass on the replies to its own handshake
			if a := cmd.(*attemptCmd); a.Err() == nil && a.Val() == nil {
				a.SetErr(err)
			}
		}
	}
}

// withSource returns the arguments of EVAL for the script cmd.
func withSource(cmd Command) []any { return append([]any{"eval", cmd.Source}, cmd.Args[2:]...) }

// add queues calls of one lane. It returns the batch to start, or nil, and whether that is a single
// call with no other on its way.
func (s *Server) add(calls ...*call) (bt *batch, alone bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := calls[0]
	s.queues[c.lane] = append(s.queues[c.lane], calls...)
	s.expect(c.patience)
	bt = s.next(c.lane)
	return bt, bt != nil && len(bt.calls) == 1 && len(s.flying) == 1
}

// start runs bt, if it is not nil, and the batches that gather behind it.
func (s *Server) start(bt *batch) {
	if bt != nil {
		s.b.tasks.Go(func() {
			for next := bt; next != nil; {
				next = s.run(next.life, next)
			}
		})
	}
}

// next returns the next batch of a lane, or nil if there is none or it must wait. The caller
// holds s.mu.
func (s *Server) next(l lane) *batch {
	queue := s.queues[l]
	flying := 0
	for _, bt := range s.flying {
		if bt.calls[0].lane == l {
			flying++
		}
	}
	n := len(queue)
	most := 1
	if l == urgent {
		most = urgentAtOnce
	} else if took := time.Duration(s.b.took.Load()); n >= fullBatch && took > 0 && took < busyRoundTrip {
		n = fullBatch
		most = fullAtOnce
	}
	if n == 0 || flying >= most || s.b.life.Err() != nil {
		return nil
	}
	if s.addr != "" { // a Cluster cannot route commands without a key
		if i := slices.IndexFunc(queue[:n], func(c *call) bool { return (c.Key == "") != (queue[0].Key == "") }); i > 0 {
			n = i
		}
	}
	bt := &batch{began: time.Now(), life: s.b.life}
	if len(queue) == 1 {
		bt.calls = append(bt.oneCall[:0], queue[0])
		bt.cmds = bt.oneCmd[:]
		s.queues[l] = slices.Delete(queue, 0, 1) // keeps its array for the next call
	} else {
		bt.calls = queue[:n:n]
		bt.cmds = make([]redis.Cmder, n)
		s.queues[l] = queue[n:]
	}
	if s.b.cfg.Redis != nil {
		bt.life, bt.cancel = context.WithCancel(s.b.life)
		bt.detour = bt.calls[0].detour
	}
	s.flying = append(s.flying, bt)
	for i, c := range bt.calls {
		c.batch, c.result.Delay = bt, bt.began.Sub(c.came)
		a := &c.first
		if c.attempts > 0 { // go-redis may still have the first
			a = new(attemptCmd)
		}
		a.Cmd = *redis.NewCmd(s.b.life, s.arguments(c)...)
		if s.addr != "" && n > 1 {
			a.answered = func() {
				s.mu.Lock()
				defer s.mu.Unlock()
				s.settle(c, bt, a.Val(), nil)
			}
		}
		bt.cmds[i] = a
	}
	return bt
}

// arguments returns what to send for c. A script goes with its source once if the server has lacked
// another one, or if there may be no time for a second attempt. The caller holds s.mu.
func (s *Server) arguments(c *call) []any {
	if c.Source == "" || c.attempts < 2 && (s.loaded[c.Args[1]] || !s.lacked && c.lane != urgent) {
		if s.b.cfg.Redis != nil { // a hook may rewrite the arguments in place
			return slices.Clone(c.Args)
		}
		return c.Args
	}
	if s.loaded == nil {
		s.loaded = map[any]bool{}
	}
	s.loaded[c.Args[1]] = true
	return withSource(c.Command)
}

// run sends bt, passes on its results, and returns the next batch of its lane.
func (s *Server) run(ctx context.Context, bt *batch) *batch {
	b, first, rdb := s.b, bt.calls[0], s.b.rdb
	if b.cfg.Redis != nil && len(bt.calls) == 1 {
		ctx = valued{ctx, context.WithoutCancel(first.values)}
	}
	if first.Key == "" {
		rdb = s.node
	}
	switch {
	case b.cfg.Redis != nil && first.lane == urgent:
		s.sendUrgent(ctx, rdb, bt.cmds...)
	case bt.detour:
		sendPipeline(ctx, rdb, bt.cmds...)
	default:
		send(ctx, rdb, bt.cmds...)
	}

	errs := make([]error, len(bt.cmds))
	var noted, last error
	wrote := false
	demoted := false
	for i, cmd := range bt.cmds {
		c, err := bt.calls[i], cmd.Err()
		if err != nil && !errors.Is(err, last) { // most often all have the same
			last, noted = err, s.explain(err)
			s.explainPause(noted, bt.began)
			if !demoted && ActionOf(noted) == Reconnect {
				demoted = true
				s.reconnect(ctx, err)
			}
		}
		if err != nil {
			errs[i] = noted
		}
		wrote = wrote || err == nil && !c.ReadOnly
	}
	if slices.Contains(errs, nil) { // before a caller can look at it
		b.took.Store(int64(time.Since(bt.began)) / int64(1+len(bt.calls)/callsPerTrip))
		b.health.answered(wrote)
	}
	s.mu.Lock()
	promoted := s.demoted && wrote
	s.demoted = demoted || s.demoted && !wrote
	s.mu.Unlock()
	if promoted { // a replica keeps its subscribers
		b.subs.restart(s)
	}
	return s.finish(bt, errs)
}

// finish ends bt with an error or nil for each call, unless it has ended before. It returns the
// next batch of its lane.
func (s *Server) finish(bt *batch, errs []error) *batch {
	var noted error
	for i, c := range bt.calls {
		if err := errs[i]; err != nil && err != noted && s.reports(c, bt, err) {
			s.b.health.failed(err, c.ReadOnly)
			noted = err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.Index(s.flying, bt)
	if i < 0 {
		return nil
	}
	s.flying = slices.Delete(s.flying, i, i+1)
	if bt.cancel != nil {
		bt.cancel()
	}
	l := bt.calls[0].lane
	later := s.queues[l]
	s.queues[l] = nil // those that are sent again stay first
	for i, c := range bt.calls {
		var value any
		if errs[i] == nil {
			value = bt.cmds[i].(*attemptCmd).Val()
		}
		s.settle(c, bt, value, errs[i])
	}
	if e, ok := errors.AsType[*Error](noted); ok && e.Cause == CauseTimeout {
		for _, c := range later { // they would wait as long again
			if time.Since(c.came) >= callPatience {
				c.end(nil, e)
			}
		}
		later = slices.DeleteFunc(later, func(c *call) bool { return c.ended })
	}
	if len(s.queues[l]) == 0 {
		s.queues[l] = later
	} else {
		s.queues[l] = append(s.queues[l], later...)
	}
	return s.next(l)
}

// reports reports whether err, of c's attempt in bt, will be its result.
func (s *Server) reports(c *call, bt *batch, err error) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return c.batch == bt && !c.resend(err)
}

// resend is the one policy for sending a command again at once: after its connection broke, unless
// it must run only once, and after replies that a new connection or the source of the script may
// change. All other waiting is left to the caller, who knows how long it may take.
func (c *call) resend(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && c.attempts < resends+c.spare && (e.Action == Load || e.Action == Reconnect || e.broken && !c.Once)
}

// settle ends c, or queues it again. It ignores a result of any batch but the one that c waits
// for. The caller holds s.mu.
func (s *Server) settle(c *call, bt *batch, value any, err error) {
	if c.batch != bt {
		return
	}
	c.batch = nil
	if e, ok := errors.AsType[*Error](err); err != nil && (!ok || !e.harmless) {
		c.result.Unsure = true
	} else if ok && e.Action == Load { // a server that lacks one script lacks all
		clear(s.loaded)
		s.lacked = true
	}
	if !c.resend(err) {
		c.end(value, err)
		return
	}
	if e, _ := errors.AsType[*Error](err); c.spare == 0 && e.Action != Load && e.Cause != CauseTimeout {
		c.spare = s.idle()
	}
	c.attempts++
	s.queues[c.lane] = append(s.queues[c.lane], c)
}

// end passes its result to c's caller. The caller holds the server's mutex.
func (c *call) end(value any, err error) {
	if !c.ended {
		c.ended = true
		c.batch = nil
		c.result.Value = value
		c.result.Err = err
		if c.done != nil {
			c.done <- c
		}
	}
}

// leave ends c because its caller stops waiting, unless it has ended.
func (s *Server) leave(c *call, cause error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.batch != nil {
		c.result.Unsure = true
	} else if i := slices.Index(s.queues[c.lane], c); i >= 0 {
		s.queues[c.lane] = slices.Delete(s.queues[c.lane], i, i+1)
	}
	c.end(nil, cause)
}

// explain is the function explain, with the address that s has now.
func (s *Server) explain(err error) error {
	addr := s.b.Addr
	switch {
	case err == nil:
		return nil
	case s.b.life.Err() != nil:
		return ErrClosed
	case s.addr != "":
		addr = s.addr
	case s.b.sentinels != nil:
		addr = s.b.sentinels.describe()
	}
	err = s.b.explain(addr, err)
	if e, ok := errors.AsType[*Error](err); ok && e.Action == Redirect && s.addr == "" {
		e.Action = Final
		e.Fix = "write redis+cluster:// in the redis url"
		e.text = "it is one node of a Cluster"
		if s.b.cfg.Redis != nil {
			e.Fix = "give a redis.ClusterClient as Config.Redis"
		}
	}
	return err
}
