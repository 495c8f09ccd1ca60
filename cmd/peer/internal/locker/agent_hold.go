//go:build unix

package locker

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/base/restart"
	"github.com/peerhq/peer/internal/base/retry"
	"github.com/peerhq/peer/lockclient"
)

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
	dialer leaseDialer
	cancel context.CancelCauseFunc
	lost   chan struct{} // closed when the lock is lost
	ended  chan struct{} // closed when the goroutine ends

	// These fields come from the events of the wait. Other goroutines may read them only after
	// ended is closed.
	gotWaitEvent bool
	wasOffered   bool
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
		if err == nil {
			h.dialer.keepNetwork()
		}
		switch {
		case err != nil && !held:
			result <- err
			return
		case err != nil:
			h.markLost(err)
			return
		case e.Type == api.HoldWaiting:
			onWait(e)
		case e.Type == api.HoldOffered:
			h.claim(ctx, e.Lease)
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

// claim accepts an offer by renewing its lease. It ignores the response, because the next event has the result.
func (h *agentHold) claim(ctx context.Context, leaseID string) {
	h.wasOffered = true
	h.mu.Lock()
	h.leaseID = leaseID // first, or the dialer would take the renewal's connection for that of the hold
	h.mu.Unlock()
	_, _ = h.client.Renew(ctx, h.apiLease())
}

// declineOffer releases an offered lease whose agent has ended. Otherwise the next request would queue behind it.
func (h *agentHold) declineOffer(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, restart.ReleaseWindow)
	defer cancel()
	h.mu.Lock()
	h.resumable = true
	h.mu.Unlock()
	_, _ = h.retryAcrossRestart(ctx, h.client.Release) // if that fails, the lease expires
}

// extend records a grant or a renewal of the lease, or the error of a failed renewal.
func (h *agentHold) extend(e api.HoldEvent) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.renewErr = delayOf(e)
	if e.Reason == api.ReasonNoAgent {
		h.renewErr = ErrAgentAway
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

// apiLease returns the lease as requests to the agent name it.
func (h *agentHold) apiLease() api.Lease {
	h.mu.Lock()
	defer h.mu.Unlock()
	lease := api.Lease{Name: h.name, Lease: h.leaseID, Resumable: h.resumable}
	if h.resumable {
		lease.AtLeast = h.minHold
	}
	return lease
}

// retryAcrossRestart calls send with the lease. If the lease is resumable and the agent is gone, it
// retries for restart.ReleaseWindow. repeated is true if send was called more than once.
func (h *agentHold) retryAcrossRestart(ctx context.Context, send func(context.Context, api.Lease) error) (repeated bool, err error) {
	lease := h.apiLease()
	for end := time.Now().Add(restart.ReleaseWindow); ; repeated = true {
		err = send(ctx, lease)
		again := lease.Resumable && AgentGone(err) && time.Until(end) > AgentRetryInterval
		if !again || !retry.Sleep(ctx, AgentRetryInterval) {
			return repeated, err
		}
	}
}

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
	case repeated && AgentGone(err):
		return fmt.Errorf("release lock %q: %w", h.name, ErrAgentAway)
	case repeated && err != nil: // not a loss: an unanswered attempt may have released the lock
		return fmt.Errorf("release lock %q: %w", h.name, err)
	case errors.As(err, &p) && p.Kind() == api.KindLockLost:
		return &lockclient.LostError{Name: h.name, Fence: h.fence, Reason: errors.New(p.Detail)}
	}
	return err
}
