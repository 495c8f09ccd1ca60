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

// A lane is a queue of calls with one priority. Calls are sent in batches (pipelines). In the
// ordinary lane, the calls that are queued while a batch is in flight form the next batch, unless
// overlap.go lets them go at once. Urgent calls (renewals) never wait for ordinary ones.
type lane int

const (
	ordinaryLane lane = iota
	urgentLane
	confirmedLane // see DoConfirmed
)

// maxUrgentBatches is how many urgent batches may be in flight to one server.
const maxUrgentBatches = 4

// maxResends is how often a command is resent at once. One more attempt is allowed for each idle
// connection, because they may all be stale, and go-redis drops only the one that has failed.
const maxResends = 3

// A Server is one primary, with the calls that wait for it. Each batch in flight has a goroutine.
type Server struct {
	b    *Backend
	node redis.UniversalClient
	addr string // node address in a Cluster; otherwise empty

	openingSpare atomic.Bool   // OpenSpareConn is opening a connection
	outage       outageTracker // whether the server is down, and since when
	refusals     refusalTracker
	waits        waitQueue // callers of Replicate that need a WAIT command

	mu          sync.Mutex
	queues      [3][]*call   // calls that are not sent yet, by lane
	inFlight    []*batch     // batches that await their replies, oldest first
	sentScripts map[any]bool // hashes of the scripts whose source was sent
	sawNoScript bool         // the server has answered NOSCRIPT
	demoted     bool         // the server has answered as a replica, and not as a primary since
	watchdog    watchdog
	overlap     overlap
	gatherers   int            // senders that will form the next batches that are not urgent, see gather
	keyCounts   map[string]int // reused by each call of groupCalls
}

// A batch is a group of calls that are sent in one pipeline.
type batch struct {
	calls []*call
	cmds  []redis.Cmder
	began time.Time

	groups []group // calls that are sent as one script, see merge.go

	overlaps bool // it has been in flight beside another ordinary batch; guarded by Server.mu
	mustDial bool // it has found no idle connection to a slow server

	wait        *attemptCmd    // follows cmds; nil unless a call has a Confirmation
	waitTimeout time.Duration  // how long wait may block
	stats       *attemptCmd    // follows wait; nil unless a Confirmation has CountSyncs
	identity    *[2]attemptCmd // follows cmds; nil unless a Confirmation has Identify

	usePipelinePool bool            // send even a single command as a pipeline
	ctx             context.Context // context with which the batch is sent
	// cancel ends the wait for a pooled connection. It is nil unless the client is user-supplied.
	cancel context.CancelFunc

	// The arrays behind calls and cmds in a batch of one, which save two allocations.
	oneCall [1]*call
	oneCmd  [1]redis.Cmder
}

// An attemptCmd is one attempt of a call.
type attemptCmd struct {
	redis.Cmd
	onValue func() // if not nil, called as soon as there is a value
}

func newAttempt(ctx context.Context, args ...any) *attemptCmd {
	return &attemptCmd{Cmd: *redis.NewCmd(ctx, args...)}
}

// NoRetry keeps go-redis from sending the command again after it may have run, whatever the
// options of the user-supplied client (Config.Redis) say. It still follows redirections.
func (*attemptCmd) NoRetry() bool { return true }

// SetErr is called by go-redis after each reply. It calls onValue so that the caller need not wait
// for the whole pipeline. In a Cluster, a pipeline returns only after its redirected commands have
// finished, and the node that they were redirected to may hang.
func (a *attemptCmd) SetErr(err error) {
	a.Cmd.SetErr(err)
	if err == nil && a.onValue != nil && a.Val() != nil {
		a.onValue()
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
		setMissingErrors(cmds, rdb.Process(ctx, cmds[0]))
		return
	}
	sendPipeline(ctx, rdb, cmds...)
}

// execute sends cmds as one pipeline, and returns its first error.
func execute(ctx context.Context, rdb sender, cmds []redis.Cmder) error {
	pipe := rdb.Pipeline()
	_ = pipe.BatchProcess(ctx, cmds...) // only queues them
	_, err := pipe.Exec(ctx)
	return err
}

// sendPipeline is send with a pipeline even for one command. By default go-redis has another pool
// for pipelines.
func sendPipeline(ctx context.Context, rdb sender, cmds ...redis.Cmder) {
	setMissingErrors(cmds, execute(ctx, rdb, cmds))
}

// setMissingErrors sets err, unless it is nil, on the commands that have no result. go-redis does
// not set the error of a handshake on them, nor does a wrapper that refuses to send them.
func setMissingErrors(cmds []redis.Cmder, err error) {
	for _, cmd := range cmds {
		if a := cmd.(*attemptCmd); err != nil && a.Err() == nil && a.Val() == nil {
			a.SetErr(err)
		}
	}
}

// withSource returns the arguments of EVAL for the script cmd.
func withSource(cmd Command) []any { return append([]any{"eval", cmd.Source}, cmd.Args[2:]...) }

// enqueue queues calls of one lane. It returns the batch to start, or nil. alone reports whether
// that batch is a single call, with no other batch in flight.
func (s *Server) enqueue(calls ...*call) (bt *batch, alone bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := calls[0]
	s.queues[c.lane] = append(s.queues[c.lane], calls...)
	s.armWatchdog(c.probeAfter)
	bt = s.nextBatches(c.lane)
	return bt, bt != nil && len(bt.calls) == 1 && len(s.inFlight) == 1
}

// admit returns how many of the first calls in the queue of lane l may be sent now. The caller holds s.mu.
func (s *Server) admit(l lane, now time.Time) int {
	queue := s.queues[l]
	if l != urgentLane && s.gatherers > 0 {
		return 0
	}
	if l == ordinaryLane {
		isDown := s.outage.current.Load() != nil // a further batch would only fail twice, see lacksConnection
		if isDown && len(s.overlap.inFlight) > 0 {
			return 0
		}
		limit := maxOverlapping
		if s.b.cfg.MajorityOf > 1 || s.b.cfg.Replicates || s.b.cfg.Redis != nil { // the program needs its own pool too
			limit -= maxConcurrentWaits
		}
		return s.overlap.admit(queue, now, time.Duration(s.b.lastRoundTrip.Load()), limit)
	}
	free := maxUrgentBatches
	if l == confirmedLane {
		free = maxConcurrentWaits
	}
	for _, bt := range s.inFlight {
		if bt.calls[0].lane == l {
			free--
		}
	}
	if free <= 0 {
		return 0
	}
	return len(queue)
}

// nextBatches returns the result of nextBatch, and starts any further batches that lane l may send. The
// caller holds s.mu.
func (s *Server) nextBatches(l lane) *batch {
	first := s.nextBatch(l)
	for further := first; further != nil; {
		further = s.nextBatch(l)
		s.startBatch(further)
	}
	return first
}

// nextBatch takes the next batch from the queue of lane l and marks it as in flight. It returns nil
// if the queue is empty or too many batches are in flight. The caller holds s.mu.
func (s *Server) nextBatch(l lane) *batch {
	queue := s.queues[l]
	if len(queue) == 0 {
		return nil
	}
	now := time.Now()
	n := s.admit(l, now)
	if n == 0 || s.b.lifetime.Err() != nil {
		return nil
	}
	if s.addr != "" { // a Cluster cannot route commands without a key
		if i := slices.IndexFunc(queue[:n], func(c *call) bool { return (c.Key == "") != (queue[0].Key == "") }); i > 0 {
			n = i
		}
	}
	if s.b.cfg.Redis != nil {
		n = apartFromLoneCaller(queue[:n])
	}
	bt := &batch{began: now, ctx: s.b.lifetime}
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
		bt.ctx, bt.cancel = context.WithCancel(s.b.lifetime)
		bt.usePipelinePool = bt.calls[0].usePipelinePool
	}
	bt.addWait(s.b.lifetime)
	bt.addIdentity(s.b.lifetime)
	s.inFlight = append(s.inFlight, bt)
	if l == ordinaryLane {
		s.overlap.begin(bt)
	}
	for i, c := range bt.calls {
		c.batch = bt
		c.result.Delay = bt.began.Sub(c.queuedAt)
		a := &c.first
		if c.attempts > 0 { // go-redis may still be using the first attempt
			a = new(attemptCmd)
		}
		a.Cmd = *redis.NewCmd(s.b.lifetime, s.arguments(c)...)
		if s.addr != "" && n > 1 {
			a.onValue = func() {
				s.mu.Lock()
				defer s.mu.Unlock()
				s.completeOrRequeue(c, bt, a.Val(), nil)
			}
		}
		bt.cmds[i] = a
	}
	s.merge(bt)
	bt.mustDial = s.mustDial(bt)
	return bt
}

// arguments returns the command to send for c. A script is normally sent as EVALSHA. Its first use
// sends the source instead if the server has answered NOSCRIPT before, or if the call is urgent and
// may have no time for a second attempt. From the third attempt on, the source is always sent. The
// caller holds s.mu.
func (s *Server) arguments(c *call) []any {
	if c.result.MayHaveRun && c.RepeatArgs != nil {
		c.Args = c.RepeatArgs
	}
	if !s.needsSource(c) {
		if s.b.cfg.Redis != nil { // a hook may rewrite the arguments in place
			return slices.Clone(c.Args)
		}
		return c.Args
	}
	if s.sentScripts == nil {
		s.sentScripts = map[any]bool{}
	}
	s.sentScripts[c.Args[1]] = true
	return withSource(c.Command)
}

// needsSource reports whether c is a script that must be sent with its source. The caller holds
// s.mu.
func (s *Server) needsSource(c *call) bool {
	switch {
	case c.Source == "":
		return false
	case c.attempts >= 2:
		return true
	case s.sentScripts[c.Args[1]]:
		return false
	}
	return s.sawNoScript || c.lane == urgentLane
}

// runBatch sends bt, passes on its results, and returns the next batch of its lane.
func (s *Server) runBatch(bt *batch) *batch {
	b := s.b
	ctx := bt.ctx
	first := bt.calls[0]
	rdb := b.rdb
	if b.cfg.Redis != nil && len(bt.calls) == 1 {
		ctx = valueContext{ctx, context.WithoutCancel(first.callerCtx)}
	}
	if first.Key == "" {
		rdb = s.node
	}
	switch {
	case b.cfg.Redis != nil && first.lane == urgentLane:
		s.sendUrgent(ctx, rdb, bt.pipeline()...)
	case bt.usePipelinePool:
		sendPipeline(ctx, rdb, bt.pipeline()...)
	default:
		send(ctx, rdb, bt.pipeline()...)
	}
	bt.splitReplies()

	errs := make([]error, len(bt.cmds))
	var classified, lastErr error
	wrote := false
	demoted := false
	for i, cmd := range bt.cmds {
		c := bt.calls[i]
		failedCommand, err := bt.failure(cmd)
		if err != nil && !errors.Is(err, lastErr) { // usually all commands share one error
			lastErr = err
			classified = s.classifyError(err)
			nameRefusedCommand(classified, bt.sourceOf(i))
			b.explainMajority(classified, failedCommand)
			s.markWritePause(classified, bt.began)
			s.outage.recordFailure(classified, bt.began)
			s.refusals.recordFailure(classified)
			if !demoted && ActionOf(classified) == Reconnect {
				demoted = true
				s.replaceConnections(ctx, err)
			}
		}
		if err != nil {
			errs[i] = classified
		}
		if err == nil && !c.ReadOnly {
			wrote = true
		}
	}
	if wrote {
		s.refusals.recordWrite()
	}
	var roundTrip time.Duration
	if slices.Contains(errs, nil) { // update the health before any caller gets its result
		if bt.wait == nil { // otherwise the time is that of the replicas
			roundTrips := 1 + len(bt.calls)/callsPerTrip
			roundTrip = time.Since(bt.began) / time.Duration(roundTrips)
			b.lastRoundTrip.Store(int64(roundTrip))
		}
		s.outage.recordReply()
		b.health.recordReply(wrote)
	}
	s.mu.Lock()
	if roundTrip > 0 {
		s.overlap.recordRoundTrip(bt, roundTrip)
	}
	promoted := s.demoted && wrote
	stillDemoted := s.demoted && !wrote
	s.demoted = demoted || stillDemoted
	s.mu.Unlock()
	if promoted { // the subscription may still be connected to the replica
		b.subs.restart(s)
	}
	return s.finishBatch(bt, errs)
}

// finishBatch ends bt with an error or nil for each call, unless it has ended before. It returns the
// next batch of its lane.
func (s *Server) finishBatch(bt *batch, errs []error) *batch {
	var recorded error
	for i, c := range bt.calls {
		if err := errs[i]; err != nil && err != recorded && s.endsCall(c, bt, err) {
			s.b.health.recordFailure(err, c.ReadOnly)
			recorded = err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.Index(s.inFlight, bt)
	if i < 0 {
		return nil
	}
	s.inFlight = slices.Delete(s.inFlight, i, i+1)
	if bt.cancel != nil {
		bt.cancel()
	}
	l := bt.calls[0].lane
	if l == ordinaryLane {
		s.overlap.end(bt)
	}
	later := s.queues[l]
	s.queues[l] = nil // calls that are resent go before the later ones
	var confirmed int
	var fullSyncs int64
	var server Identity
	if slices.Contains(errs, nil) { // otherwise bt may still be in flight
		confirmed, fullSyncs = bt.confirmed()
		server = bt.identified()
	}
	for i, c := range bt.calls {
		var value any
		if errs[i] == nil {
			value = bt.cmds[i].(*attemptCmd).Val()
		}
		if errs[i] == nil && c.batch == bt { // the caller of an abandoned call may be reading its result
			c.result.Confirmed = confirmed
			c.result.FullSyncs = fullSyncs
			c.result.Server = server
		}
		s.completeOrRequeue(c, bt, value, errs[i])
	}
	if e, ok := errors.AsType[*Error](recorded); ok && e.Cause == CauseTimeout {
		for _, c := range later { // fail long-queued calls too: they would time out in turn
			if time.Since(c.queuedAt) >= defaultProbeAfter {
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
	isShared := len(bt.calls) > 1 || len(later) > 0
	if l != urgentLane && isShared {
		s.gather()
		other := ordinaryLane
		if l == ordinaryLane {
			other = confirmedLane
		}
		s.startBatch(s.nextBatches(other)) // the callers of a release go on to acquire, and the other way round
	}
	return s.nextBatches(l)
}

// endsCall reports whether err, from c's attempt in bt, becomes the result of c, with no resend.
func (s *Server) endsCall(c *call, bt *batch, err error) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return c.batch == bt && !c.shouldResend(err) && !bt.lacksConnection(err)
}

// shouldResend reports whether to resend c at once after err. That is the case if its connection
// broke, unless c is NoResend, and if a new connection or the script's source may fix the error
// reply. A command that met a retired connection was not sent, so it is always resent. One that
// hit MaxActiveConns is resent through the pipeline pool, which that limit does not cover, and one whose
// group was refused is resent alone. All other retries are left to the caller, which knows how long it can wait.
func (c *call) shouldResend(err error) bool {
	if errors.Is(err, errRetired) {
		return true
	}
	e, ok := errors.AsType[*Error](err)
	if !ok || c.attempts >= maxResends+c.extraAttempts {
		return false
	}
	brokenAndRepeatable := e.broken && !c.NoResend
	hasAnotherPool := errors.Is(err, redis.ErrPoolExhausted) && !c.usePipelinePool
	_, isOfGroup := errors.AsType[*groupError](err)
	return e.Action == LoadScript || e.Action == Reconnect || brokenAndRepeatable || hasAnotherPool || isOfGroup
}

// completeOrRequeue ends c with value and err, or queues it again for a resend. It ignores a result
// of any batch but the one that c waits for. The caller holds s.mu.
func (s *Server) completeOrRequeue(c *call, bt *batch, value any, err error) {
	if c.batch != bt {
		return
	}
	c.batch = nil
	if e, ok := errors.AsType[*Error](err); err != nil && (!ok || !e.notExecuted) {
		c.result.MayHaveRun = true
	} else if ok && e.Action == LoadScript { // a server that lacks one script lacks all
		clear(s.sentScripts)
		s.sawNoScript = true
	}
	if bt.lacksConnection(err) {
		s.overlap.serialUntil = time.Now().Add(serialAfterRefusal)
	} else if !c.shouldResend(err) {
		c.end(value, err)
		return
	}
	if e, _ := errors.AsType[*Error](err); c.extraAttempts == 0 && e.Action != LoadScript && e.Cause != CauseTimeout {
		c.extraAttempts = s.idleConns()
	}
	if errors.Is(err, errRetired) { // this attempt does not count towards the limit
		c.extraAttempts++
	}
	if errors.Is(err, redis.ErrPoolExhausted) {
		c.usePipelinePool = true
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

// abandon ends c with cause because its caller has stopped waiting, unless c has ended already.
func (s *Server) abandon(c *call, cause error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.batch != nil {
		c.result.MayHaveRun = true
	} else if i := slices.Index(s.queues[c.lane], c); i >= 0 {
		s.queues[c.lane] = slices.Delete(s.queues[c.lane], i, i+1)
	}
	c.end(nil, cause)
}

// classifyError converts err to an *Error with the current address of s. A redirection from a
// server that is not used as a Cluster becomes an error that is not retried.
func (s *Server) classifyError(err error) error {
	addr := s.b.Addr
	switch {
	case err == nil:
		return nil
	case s.b.lifetime.Err() != nil:
		return ErrClosed
	case s.addr != "":
		addr = s.addr
	case s.b.sentinels != nil:
		addr = s.b.sentinels.describe()
	}
	err = s.b.classifyError(addr, err)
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
