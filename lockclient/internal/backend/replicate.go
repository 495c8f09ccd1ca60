package backend

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

// maxConcurrentWaits bounds the connections to a server that Replicate blocks with WAIT, and likewise
// those of DoConfirmed. With maxUrgentBatches and maxOverlapping, a client needs up to 11 connections, or 14 if
// it uses both kinds of WAIT. go-redis's pipeline pool has 10 by default, and then falls back to its other pool.
const maxConcurrentWaits = 3

// A waitQueue gathers the callers of Replicate, so that one WAIT command of Redis, which waits for
// replicas, serves many of them. Their commands are not batched with other commands, because WAIT
// blocks its connection.
type waitQueue struct {
	mu      sync.Mutex
	queued  []*replication
	senders int // goroutines that are sending the queued calls
}

// A replication is one call of Replicate.
type replication struct {
	Command
	callerCtx context.Context
	replicas  int // replicas that must confirm
	queuedAt  time.Time
	timeout   time.Duration
	done      chan *call // closed when the fields below are set

	result    Result
	confirmed int // replicas that have confirmed
}

// Replicate runs the script cmd, and waits for about timeout until the given number of replicas
// have received it, and with it all earlier writes. It returns the number of replicas that have
// confirmed. Callers share WAIT commands, so a call may take up to twice the longest timeout of any
// caller: it may first be queued behind one WAIT, and then share the next.
func (b *Backend) Replicate(ctx context.Context, cmd Command, replicas int, timeout time.Duration) (r Result, confirmed int) {
	s, err := b.serverFor(ctx, cmd.Key)
	if err != nil {
		return Result{Err: err}, 0
	}
	hidden, err := b.hiddenPrimaries(ctx)
	if err != nil || hidden != nil {
		return Result{Err: cmp.Or(err, errHiddenCluster)}, 0
	}
	rp := &replication{Command: cmd, callerCtx: ctx, replicas: replicas, queuedAt: time.Now(), timeout: timeout, done: make(chan *call)}
	if s.waits.add(rp) {
		b.tasks.Go(func() {
			for all := s.waits.take(); len(all) > 0; all = s.waits.take() {
				s.replicate(all)
			}
		})
	}
	if _, err := b.await(ctx, rp.done, 0); err != nil {
		s.waits.remove(rp)
		return Result{Err: err, MayHaveRun: true}, 0
	}
	return rp.result, rp.confirmed
}

// add queues rp, and reports whether the caller must start another goroutine to send the queued
// calls.
func (q *waitQueue) add(rp *replication) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.queued = append(q.queued, rp)
	if q.senders == maxConcurrentWaits {
		return false
	}
	q.senders++
	return true
}

// take removes and returns the queued calls. A sender that gets none must exit.
func (q *waitQueue) take() []*replication {
	q.mu.Lock()
	defer q.mu.Unlock()
	all := q.queued
	q.queued = nil
	if len(all) == 0 {
		q.senders--
	}
	return all
}

func (q *waitQueue) remove(rp *replication) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.queued = slices.DeleteFunc(q.queued, func(other *replication) bool { return other == rp })
}

// replicate sends the scripts of the calls in all, followed by one WAIT, in one pipeline.
func (s *Server) replicate(all []*replication) {
	ctx := s.b.lifetime
	if len(all) == 1 {
		ctx = valueContext{ctx, context.WithoutCancel(all[0].callerCtx)}
	}
	began := time.Now()
	replicas := 0
	timeout := time.Millisecond // 0 would mean for ever
	for _, rp := range all {
		replicas = max(replicas, rp.replicas)
		timeout = max(timeout, rp.timeout)
	}
	var cmds []redis.Cmder
	var wait *attemptCmd
	for range 1 + maxResends + s.idleConns() {
		cmds = nil
		for _, rp := range all {
			cmds = append(cmds, newAttempt(ctx, withSource(rp.Command)...))
		}
		wait = newAttempt(ctx, "wait", replicas, timeout.Milliseconds())
		sendPipeline(ctx, s.node, append(cmds, wait)...)
		if !isBroken(wait.Err()) {
			break
		}
	}
	if err := s.classifyError(cmp.Or(cmds[0].Err(), wait.Err())); ActionOf(err) == Reconnect {
		s.replaceConnections(ctx, err)
	}
	for i, rp := range all {
		script := cmds[i].(*attemptCmd)
		rp.result = Result{Value: script.Val(), Err: s.classifyError(script.Err()), Delay: began.Sub(rp.queuedAt)}
		if script.Val() != nil && outlastedReadTimeout(wait.Err()) {
			rp.result.Err = nil // no replica has confirmed so far
		} else if rp.result.Err == nil {
			rp.result.Err = withWaitFix(s.classifyError(wait.Err()))
		}
		rp.confirmed, _ = wait.Int()
		close(rp.done)
	}
}

// outlastedReadTimeout reports whether err is the timeout of a read. The ReadTimeout of a
// user-supplied client may be shorter than a WAIT.
func outlastedReadTimeout(err error) bool { return errors.Is(err, os.ErrDeadlineExceeded) }
