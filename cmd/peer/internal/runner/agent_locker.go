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

// agentLocker acquires locks through the agent of this host, which holds each lock for as long as a
// connection is open. COMMAND (the user's program) and its guard (the helper process that
// supervises it) inherit that connection, so the lock is released when the last of these processes
// has ended, however it ended.
//
// If the agent restarts, this process resumes the lock: it has the new agent take over the same
// lease. A resumed lock is no longer tied to the inherited connection. If this process then dies,
// the guard stops COMMAND, and the lock expires.
type agentLocker struct {
	AgentPublisher
	recorder *recorder
}

func (a agentLocker) history() *recorder { return a.recorder }

func (a agentLocker) Close() error {
	a.recorder.close()
	return nil
}

// agentReplyTimeout is how long the agent may take to answer, in addition to the wait for the lock.
// It is longer than the agent's own timeout for Redis.
const agentReplyTimeout = 2900 * time.Millisecond

// agentRetryInterval is the pause between two attempts to reach an agent that has gone.
const agentRetryInterval = 250 * time.Millisecond

// agentRestartWait is how long a release waits for an agent that has gone. A restart takes a second
// or two.
const agentRestartWait = 3 * time.Second

// acquire waits for the lock. An agent that becomes unreachable after it has answered may be
// restarting, so acquire waits for the agent to return and then joins the queue again.
func (a agentLocker) acquire(ctx context.Context, j *Job) (Hold, error) {
	deadline := time.Now().Add(j.Wait)
	wait := j.Wait
	for everAnswered := false; ; wait = max(time.Until(deadline), 0) {
		h, err := a.acquireOnce(ctx, j, wait)
		if err == nil {
			return h, nil
		}
		j.preparedGuard.Close() // the prepared guard has inherited the dead connection
		var p *api.Problem
		answered := h.gotWaitEvent || errors.As(err, &p)
		everAnswered = everAnswered || answered
		outOfTime := !j.WaitForever && time.Until(deadline) < agentRetryInterval
		if !everAnswered || !agentGone(err) || outOfTime {
			return nil, a.convertError(j, h, err)
		}
		if answered {
			j.Out.Note("the agent at %s has ended: waiting for its return", h.client.Addr())
			j.systemd.SetBlocked(fmt.Errorf("waiting for the agent: %w", err))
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
	stopping := errors.As(err, &p) && p.Kind() == api.KindStopping
	return stopping || errors.As(err, &unreachable)
}

// acquireOnce waits for the lock with a single request, which fails if the agent ends. It returns a
// non-nil agentHold even with an error, so that the caller can see how far the wait got.
func (a agentLocker) acquireOnce(ctx context.Context, j *Job, wait time.Duration) (*agentHold, error) {
	h := &agentHold{name: j.Name, lost: make(chan struct{}), ended: make(chan struct{})}
	var dialer leaseDialer
	var err error
	h.client, err = a.connector.Client(api.WithDialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := dialer.dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		conn := &inheritedConn{Conn: c}
		conn.raw, err = c.(syscall.Conn).SyscallConn()
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.leaseID == "" { // the agent ties the lock to the last connection dialed before the grant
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
	var stream context.Context // lasts while the lock is held, whereas ctx ends with the wait
	stream, h.cancel = context.WithCancelCause(context.WithoutCancel(ctx))
	if !j.WaitForever {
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

// onWaitEvent handles a change of h's position in the queue, or of the error that delays the lock.
// Near the front of the queue it starts the guard in advance.
func (a agentLocker) onWaitEvent(j *Job, h *agentHold, e api.HoldEvent) {
	changed := e.Reason != h.waitReason
	h.gotWaitEvent = true
	h.position = e.Position
	h.waitReason = e.Reason
	if changed {
		j.showRetry("get", j.Name, reasonError(e.Reason))
	}
	if changed || e.Position == 0 {
		return
	}
	if e.Position <= 2 {
		j.prepareGuard(guard.Config{Conn: h.conn.raw})
	}
	j.showWaiting(j.Name, e.Position, ToClientHolder(e.Holder))
}

// reasonError converts the reason in an event to an error. It returns nil for an empty reason.
func reasonError(reason string) error {
	if reason == "" {
		return nil
	}
	return errors.New(reason)
}

// convertError converts an error of the agent to the error that package lockclient would return.
func (a agentLocker) convertError(j *Job, h *agentHold, err error) error {
	var p *api.Problem
	var unreachable *api.UnreachableError
	switch {
	case errors.As(err, &p) && p.Kind() == api.KindLockHeld:
		held := &lockclient.HeldError{Name: j.Name, Holder: ToClientHolder(p.Holder)}
		if j.Wait > 0 {
			held.Position = h.position
			held.Cause = errWaitTimeout
		}
		return held
	case p != nil && p.Kind() == api.KindBadRequest && isUnknownLockModeError(p):
		return fmt.Errorf("%w (an older agent does not know --slots and --shared: upgrade it, or use --redis)", err)
	case errors.As(err, &unreachable):
		return exit.WithCode(exit.Unavailable, fmt.Errorf("%s: no Redis is configured that you may use, and no agent answers at %s to hold the lock (%w): start one, or set --redis URL, PEER_REDIS_URL, or redis.url in /etc/peer/peer.yaml",
			j.Out.Name, h.client.Addr(), unreachable.Err))
	}
	return err
}

// isUnknownLockModeError reports whether p comes from an agent that predates semaphores and shared
// locks. Such an agent has no error code for this case, and returns the error text of package json.
func isUnknownLockModeError(p *api.Problem) bool {
	return strings.Contains(p.Detail, `unknown field "slots"`) || strings.Contains(p.Detail, `unknown field "shared"`)
}

// inheritedConn is a connection that child processes inherit. Close shuts it down for them too.
type inheritedConn struct {
	net.Conn
	raw syscall.RawConn
	// keepOpen makes Close leave the descriptor open until closeFully. A resumed lock outlives its
	// connection, and a COMMAND that starts under it still needs a descriptor to inherit.
	keepOpen bool
}

// Close shuts the connection down.
func (c *inheritedConn) Close() error {
	_ = c.raw.Control(func(fd uintptr) { _ = unix.Shutdown(int(fd), unix.SHUT_RDWR) })
	if c.keepOpen {
		return nil
	}
	return c.Conn.Close()
}

// closeFully shuts the connection down and closes its descriptor. c may be nil.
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

	// These fields come from the last event of the wait. Other goroutines may read them only after
	// ended is closed.
	gotWaitEvent bool
	position     int
	waitReason   string

	mu       sync.Mutex // guards the fields below; conn does not change once the lock is held
	conn     *inheritedConn
	fence    uint64
	leaseID  string
	lease    lockclient.Lease
	renewErr error
	err      error

	resumable bool
	minHold   time.Duration
}

// readEvents reads the agent's events until the lock is released or lost. It sends the outcome of
// the wait to result, exactly once.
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
			<-ctx.Done() // keep the connection: a stopping agent releases the lock once it closes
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

// extend records a grant or a renewal of the lease, or the error of a failed renewal.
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

// markLost marks the lock as lost, unless it is already released or lost. A broken connection to
// the agent is also a loss, unless the client can resume the lock.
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

func (h *agentHold) TopUp(context.Context) {} // the agent renews the lease

// AtLeast keeps the lock held until d after its grant.
func (h *agentHold) AtLeast(d time.Duration) error {
	h.mu.Lock()
	h.minHold = d
	h.mu.Unlock()
	_, err := h.retryAcrossRestart(context.Background(), func(ctx context.Context, l api.Lease) error {
		_, err := h.client.KeepAtLeast(ctx, l, d)
		return err
	})
	return err
}

// retryAcrossRestart calls send with the lease. If the lease is resumable and the agent is gone, it
// retries for agentRestartWait. repeated is true if send was called more than once.
func (h *agentHold) retryAcrossRestart(ctx context.Context, send func(context.Context, api.Lease) error) (repeated bool, err error) {
	h.mu.Lock()
	lease := api.Lease{Name: h.name, Lease: h.leaseID, Resumable: h.resumable}
	if h.resumable {
		lease.AtLeast = h.minHold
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

// releaseTimeout returns how long the release of held may take: longer while its agent may be
// restarting.
func releaseTimeout(held Hold) time.Duration {
	if h, ok := held.(*agentHold); ok && errors.Is(h.RenewErr(), errAgentAway) {
		return max(baseReleaseTimeout, agentRestartWait)
	}
	return baseReleaseTimeout
}

// showRenewal tells the user that renewals of the lock have begun to fail with the error current
// or, if current is nil, have recovered from the error previous.
func (j *Job) showRenewal(previous, current error) {
	if errors.Is(previous, errAgentAway) && !j.isShard {
		j.Out.Note("the next agent has resumed %s", output.Cell(j.Name))
		return
	}
	j.showRetry("renew", j.Name, current)
}

// errAgentAway is the RenewErr of a lock that is waiting for the agent to restart.
var errAgentAway = errors.New(api.ReasonNoAgent)

// Deadlines implements Hold.
func (h *agentHold) Deadlines(grace time.Duration) lockclient.Deadlines {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.lease.Deadlines(time.Now(), grace)
}

// RenewErr returns why the agent failed to renew the lock, or nil.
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

// disconnect ends the connection to which the lock is tied, also for the daemons that have inherited
// it. Otherwise they would keep the lock after a release that did not reach the agent.
func (h *agentHold) disconnect() {
	h.cancel(lockclient.ErrReleased)
	_ = h.conn.Close()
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
	case repeated && err != nil: // not a loss: an unanswered attempt may have released the lock
		return fmt.Errorf("release lock %q: %w", h.name, err)
	case errors.As(err, &p) && p.Kind() == api.KindLockLost:
		return &lockclient.LostError{Name: h.name, Fence: h.fence, Reason: errors.New(p.Detail)}
	}
	return err
}
