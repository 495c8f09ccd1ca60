//go:build unix

package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/guard"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/retry"
	"github.com/peerhq/peer/lockclient"
)

// agentLocker takes locks through the agent of this host, which holds each lock for as
// long as a connection is open. The guard and the command inherit that connection, so the
// lock is released when the last of these processes has ended, however it ended.
//
// After a restart of the agent this process renews the lock through the next one. If it then
// dies, the guard stops the command, and the lock expires.
type agentLocker struct {
	AgentBoard
	recorder *recorder
}

func (a agentLocker) history() *recorder { return a.recorder }

func (a agentLocker) Close() error {
	a.recorder.close()
	return nil
}

// agentReplyTimeout is how long the agent may take in addition to the wait. It is longer than
// the agent's own time-out for the Redis.
const agentReplyTimeout = 2900 * time.Millisecond

// agentRetryInterval is the pause before a waiter asks an agent again that has gone.
const agentRetryInterval = 250 * time.Millisecond

// agentRestartWait is how long a release waits for an agent that has gone. A restart takes a second or two.
const agentRestartWait = 3 * time.Second

// acquire waits for the lock. An agent that has answered and then ends may be restarting, so
// take waits for it too, and lines up anew.
func (a agentLocker) acquire(ctx context.Context, j *Job) (Hold, error) {
	deadline := time.Now().Add(j.Wait)
	wait := j.Wait
	for everAnswered := false; ; wait = max(time.Until(deadline), 0) {
		h, err := a.acquireOnce(ctx, j, wait)
		if err == nil {
			return h, nil
		}
		j.guardAhead.Close() // it has inherited the connection that ended
		var p *api.Problem
		answered := h.waited || errors.As(err, &p)
		everAnswered = everAnswered || answered
		if !everAnswered || !agentGone(err) || !j.Forever && time.Until(deadline) < agentRetryInterval {
			return nil, a.convertError(j, h, err)
		}
		if answered {
			j.Out.Note("the agent at %s has ended: waiting for its return", h.client.Addr())
			j.unit.Blocked(fmt.Errorf("waiting for the agent: %w", err))
		}
		select {
		case <-time.After(agentRetryInterval):
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// agentGone reports whether err says that the agent has ended or is about to.
func agentGone(err error) bool {
	var p *api.Problem
	var unreachable *api.UnreachableError
	return errors.As(err, &unreachable) || errors.As(err, &p) && p.Kind() == api.KindStopping
}

// acquireOnce waits for the lock as long as the agent runs. The hold is returned also with an
// error.
func (a agentLocker) acquireOnce(ctx context.Context, j *Job, wait time.Duration) (*agentHold, error) {
	h := &agentHold{name: j.Name, lost: make(chan struct{}), ended: make(chan struct{})}
	var dialer leaseDialer
	var err error
	h.client, err = a.host.Client(api.WithDialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := dialer.dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		conn := &inheritedConn{Conn: c}
		conn.raw, err = c.(syscall.Conn).SyscallConn()
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.leaseID == "" { // the last connection before the grant is that of the hold
			h.conn.closeFully()
			h.conn = conn
			conn.keepOpen = true
		}
		return conn, err
	}))
	if err != nil {
		return h, err
	}
	o := api.LockOptions{TTL: j.TTL, Wait: wait, Command: j.commandName(), Slots: j.Slots, Shared: j.Shared, Resumable: true}
	var stream context.Context // for the whole hold; ctx ends with the wait
	stream, h.cancel = context.WithCancelCause(context.WithoutCancel(ctx))
	if !j.Forever {
		o.Wait = cmp.Or(wait, -1)
		timeout := time.AfterFunc(wait+agentReplyTimeout, func() {
			h.cancel(&api.UnreachableError{Addr: h.client.Addr(), Err: fmt.Errorf("no answer within %v", wait+agentReplyTimeout)})
		})
		defer timeout.Stop()
	}
	result := make(chan error, 1)
	go h.readEvents(stream, o, result, func(e api.HoldEvent) { a.onWaitEvent(j, h, e) })
	select {
	case err = <-result:
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	if err != nil {
		h.cancel(err)
		<-h.ended
	}
	return h, err
}

// onWaitEvent is called when h's place in the queue changes, or why the lock cannot come.
func (a agentLocker) onWaitEvent(j *Job, h *agentHold, e api.HoldEvent) {
	changed := e.Reason != h.reason
	h.waited = true
	h.position = e.Position
	h.reason = e.Reason
	if changed {
		j.showRetry("get", j.Name, reasonError(e.Reason))
	}
	if changed || e.Position == 0 {
		return
	}
	if e.Position <= 2 {
		j.prepareGuard(guard.Config{Conn: h.conn.raw})
	}
	j.showWaiting(j.Name, e.Position, HolderOf(e.Holder))
}

// reasonError returns the reason in an event as an error, nil if there is none.
func reasonError(reason string) error {
	if reason == "" {
		return nil
	}
	return errors.New(reason)
}

// convertError converts an error of the agent to that which the lock client would return.
func (a agentLocker) convertError(j *Job, h *agentHold, err error) error {
	var p *api.Problem
	var unreachable *api.UnreachableError
	switch {
	case errors.As(err, &p) && p.Kind() == api.KindLockHeld:
		held := &lockclient.HeldError{Name: j.Name, Holder: HolderOf(p.Holder)}
		if j.Wait > 0 {
			held.Position = h.position
			held.Cause = errWaitTimeout
		}
		return held
	case p != nil && p.Kind() == api.KindBadRequest && unknownKindOfLock(p):
		return fmt.Errorf("%w (an older agent does not know --slots and --shared: upgrade it, or use --redis)", err)
	case errors.As(err, &unreachable):
		return exit.With(exit.Unavailable, fmt.Errorf("%s: no Redis is configured that you may use, and no agent answers at %s to hold the lock (%w): start one, or set --redis URL, PEER_REDIS_URL, or redis.url in /etc/peer/peer.yaml",
			j.Out.Name, h.client.Addr(), unreachable.Err))
	}
	return err
}

// unknownKindOfLock reports whether p is from an agent that predates semaphores and shared locks.
// It has no kind of problem for that, and passes on the error of package json.
func unknownKindOfLock(p *api.Problem) bool {
	return strings.Contains(p.Detail, `unknown field "slots"`) || strings.Contains(p.Detail, `unknown field "shared"`)
}

// inheritedConn is a connection whose Close also ends it for the processes that have inherited it.
type inheritedConn struct {
	net.Conn
	raw syscall.RawConn
	// keepOpen leaves the descriptor open until free. A resumed hold outlives its connection, and
	// a command that starts under it must still have something to inherit.
	keepOpen bool
}

// Close ends the connection.
func (c *inheritedConn) Close() error {
	_ = c.raw.Control(func(fd uintptr) { _ = unix.Shutdown(int(fd), unix.SHUT_RDWR) })
	if c.keepOpen {
		return nil
	}
	return c.Conn.Close()
}

// closeFully closes l for good. l may be nil.
func (c *inheritedConn) closeFully() {
	if c != nil {
		_ = c.Close()
		_ = c.Conn.Close()
	}
}

// agentHold is a lock that the agent holds for this process. One goroutine reads the
// agent's events about it.
type agentHold struct {
	client *api.Client
	name   string
	cancel context.CancelCauseFunc
	lost   chan struct{} // closed when the lock is lost
	ended  chan struct{} // closed when the goroutine ends

	// From the last event of the wait. Others read them after the goroutine has ended.
	waited   bool
	position int
	reason   string

	mu       sync.Mutex // guards the fields below; line does not change once the lock is held
	conn     *inheritedConn
	fence    uint64
	leaseID  string // of the lease
	lease    lockclient.Lease
	renewErr error
	err      error

	resumable bool
	atLeast   time.Duration
}

// readEvents reads the agent's events. It sends the result of the wait to got, once.
func (h *agentHold) readEvents(ctx context.Context, o api.LockOptions, result chan<- error, onWait func(api.HoldEvent)) {
	defer close(h.ended)
	defer func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.conn.closeFully()
	}()
	held := false
	for e, err := range h.client.Hold(ctx, h.name, o) {
		switch {
		case err != nil && !held:
			result <- err
			return
		case err != nil:
			h.markLost(err)
			return
		case e.Type == api.HoldWaiting:
			onWait(e)
		case e.Type == api.HoldLost:
			h.markLost(errors.New(e.Reason))
			<-ctx.Done() // an agent that stops releases the lock when the connection ends
			return
		case e.Type == api.HoldReleased:
			return
		default:
			h.extend(e)
			if !held {
				held = true
				result <- nil
			}
		}
	}
}

func (h *agentHold) extend(e api.HoldEvent) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.renewErr = reasonError(e.Reason)
	if e.Reason == api.ReasonNoAgent {
		h.renewErr = errAgentAway
	}
	if h.renewErr != nil {
		return
	}
	now := time.Now()
	h.lease = lockclient.Lease{Sent: now, TTL: e.Deadline.Sub(now)}
	if e.Type == api.HoldAcquired {
		h.fence = e.Fence
		h.leaseID = e.Lease
		h.resumable = e.Resumable
	}
}

// markLost marks the lock as lost, unless it was released. A broken connection is a reason
// too, unless the hold is resumed.
func (h *agentHold) markLost(reason error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.err != nil {
		return
	}
	h.lease.Lost = time.Now()
	h.err = &lockclient.LostError{Name: h.name, Fence: h.fence, Reason: reason}
	close(h.lost)
}

func (h *agentHold) Name() string { return h.name }

func (h *agentHold) Fence() uint64 { return h.fence }

func (h *agentHold) Lost() <-chan struct{} { return h.lost }

func (h *agentHold) TopUp(context.Context) {} // the agent does it

// AtLeast keeps the lock held until d after its grant.
func (h *agentHold) AtLeast(d time.Duration) error {
	h.mu.Lock()
	h.atLeast = d
	h.mu.Unlock()
	_, err := h.retryAcrossRestart(context.Background(), func(ctx context.Context, l api.Lease) error {
		_, err := h.client.KeepAtLeast(ctx, l, d)
		return err
	})
	return err
}

// retryAcrossRestart calls send with the lease, and again for awaitAgent while the agent is gone.
func (h *agentHold) retryAcrossRestart(ctx context.Context, send func(context.Context, api.Lease) error) (repeated bool, err error) {
	h.mu.Lock()
	lease := api.Lease{Name: h.name, Lease: h.leaseID, Resumable: h.resumable}
	if h.resumable {
		lease.AtLeast = h.atLeast
	}
	h.mu.Unlock()
	for end := time.Now().Add(agentRestartWait); ; repeated = true {
		err = send(ctx, lease)
		again := lease.Resumable && agentGone(err) && time.Until(end) > agentRetryInterval
		if !again || !retry.Sleep(ctx, agentRetryInterval) {
			return repeated, err
		}
	}
}

// releaseTimeout returns how long the release of held may take: longer while its agent may be restarting.
func releaseTimeout(held Hold) time.Duration {
	if h, ok := held.(*agentHold); ok && errors.Is(h.RenewErr(), errAgentAway) {
		return max(baseReleaseTimeout, agentRestartWait)
	}
	return baseReleaseTimeout
}

// showRenewal prints that the renewals of j's lock have begun to fail with now, or have stopped
// failing with before.
func (j *Job) showRenewal(previous, current error) {
	if errors.Is(previous, errAgentAway) && !j.isShard {
		j.Out.Note("the next agent has resumed %s", output.Cell(j.Name))
		return
	}
	j.showRetry("renew", j.Name, current)
}

// errAgentAway is the RenewErr of a hold that waits for the next agent.
var errAgentAway = errors.New(api.ReasonNoAgent)

// Deadlines is like that of lockclient.Lock.
func (h *agentHold) Deadlines(grace time.Duration) lockclient.Deadlines {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.lease.Deadlines(time.Now(), grace)
}

// RenewErr returns why the agent could not renew the lock, if so.
func (h *agentHold) RenewErr() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.renewErr
}

// Err returns why the lock is no longer held.
func (h *agentHold) Err() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.err
}

// Release releases the lock and waits for the agent's answer.
func (h *agentHold) Release(ctx context.Context) error {
	h.mu.Lock()
	err := h.err
	if err == nil {
		h.err = lockclient.ErrReleased
	}
	h.mu.Unlock()
	if err != nil {
		h.cancel(err)
		return err
	}
	repeated, err := h.retryAcrossRestart(ctx, h.client.Release)
	h.cancel(lockclient.ErrReleased)
	var p *api.Problem
	switch {
	case repeated && agentGone(err):
		return fmt.Errorf("release lock %q: %w", h.name, errAgentAway)
	case repeated && err != nil: // no loss: an attempt whose answer is missing may have released it
		return fmt.Errorf("release lock %q: %w", h.name, err)
	case errors.As(err, &p) && p.Kind() == api.KindLockLost:
		return &lockclient.LostError{Name: h.name, Fence: h.fence, Reason: errors.New(p.Detail)}
	}
	return err
}
