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

// agentLocks takes locks through the agent of this host, which holds each lock for as
// long as a connection is open. The guard and the command inherit that connection, so the
// lock is released when the last of these processes has ended, however it ended.
//
// After a restart of the agent this process renews the lock through the next one. If it then
// dies, the guard stops the command, and the lock expires.
type agentLocks struct {
	AgentBoard
	recorder *recorder
}

func (a agentLocks) history() *recorder { return a.recorder }

func (a agentLocks) Close() error {
	a.recorder.close()
	return nil
}

// agentAnswers is how long the agent may take in addition to the wait. It is longer than
// the agent's own time-out for the Redis.
const agentAnswers = 2900 * time.Millisecond

// retryAgent is the pause before a waiter asks an agent again that has gone.
const retryAgent = 250 * time.Millisecond

// awaitAgent is how long a release waits for an agent that has gone. A restart takes a second or two.
const awaitAgent = 3 * time.Second

// take waits for the lock. An agent that has answered and then ends may be restarting, so
// take waits for it too, and lines up anew.
func (a agentLocks) take(ctx context.Context, j *Job) (Hold, error) {
	end := time.Now().Add(j.Wait)
	wait := j.Wait
	for answered := false; ; wait = max(time.Until(end), 0) {
		h, err := a.ask(ctx, j, wait)
		if err == nil {
			return h, nil
		}
		j.ahead.Close() // it has inherited the connection that ended
		var p *api.Problem
		answers := h.waited || errors.As(err, &p)
		answered = answered || answers
		if !answered || !agentGone(err) || !j.Forever && time.Until(end) < retryAgent {
			return nil, a.explain(j, h, err)
		}
		if answers {
			j.Out.Note("the agent at %s has ended: waiting for its return", h.client.Addr())
			j.unit.Blocked(fmt.Errorf("waiting for the agent: %w", err))
		}
		select {
		case <-time.After(retryAgent):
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

// ask waits for the lock as long as the agent runs. The hold is returned also with an
// error.
func (a agentLocks) ask(ctx context.Context, j *Job, wait time.Duration) (*agentHold, error) {
	h := &agentHold{name: j.Name, lost: make(chan struct{}), ended: make(chan struct{})}
	var dialer leaseDialer
	var err error
	h.client, err = a.host.Client(api.WithDialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := dialer.dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		line := &line{Conn: c}
		line.raw, err = c.(syscall.Conn).SyscallConn()
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.id == "" { // the last connection before the grant is that of the hold
			h.line.free()
			h.line = line
			line.kept = true
		}
		return line, err
	}))
	if err != nil {
		return h, err
	}
	o := api.LockOptions{TTL: j.TTL, Wait: wait, Command: j.commandName(), Slots: j.Slots, Shared: j.Shared, Resumable: true}
	var stream context.Context // for the whole hold; ctx ends with the wait
	stream, h.end = context.WithCancelCause(context.WithoutCancel(ctx))
	if !j.Forever {
		o.Wait = cmp.Or(wait, -1)
		late := time.AfterFunc(wait+agentAnswers, func() {
			h.end(&api.UnreachableError{Addr: h.client.Addr(), Err: fmt.Errorf("no answer within %v", wait+agentAnswers)})
		})
		defer late.Stop()
	}
	got := make(chan error, 1)
	go h.follow(stream, o, got, func(e api.HoldEvent) { a.waits(j, h, e) })
	select {
	case err = <-got:
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	if err != nil {
		h.end(err)
		<-h.ended
	}
	return h, err
}

// waits is called when h's place in the queue changes, or why the lock cannot come.
func (a agentLocks) waits(j *Job, h *agentHold, e api.HoldEvent) {
	changed := e.Reason != h.reason
	h.waited = true
	h.position = e.Position
	h.reason = e.Reason
	if changed {
		j.showRetry("get", j.Name, errorOf(e.Reason))
	}
	if changed || e.Position == 0 {
		return
	}
	if e.Position <= 2 {
		j.prepare(guard.Config{Conn: h.line.raw})
	}
	j.showWaiting(j.Name, e.Position, HolderOf(e.Holder))
}

// errorOf returns the reason in an event as an error, nil if there is none.
func errorOf(reason string) error {
	if reason == "" {
		return nil
	}
	return errors.New(reason)
}

// explain converts an error of the agent to that which the lock client would return.
func (a agentLocks) explain(j *Job, h *agentHold, err error) error {
	var p *api.Problem
	var unreachable *api.UnreachableError
	switch {
	case errors.As(err, &p) && p.Kind() == api.KindLockHeld:
		held := &lockclient.HeldError{Name: j.Name, Holder: HolderOf(p.Holder)}
		if j.Wait > 0 {
			held.Position = h.position
			held.Cause = errTimeUp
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

// line is a connection whose Close also ends it for the processes that have inherited it.
type line struct {
	net.Conn
	raw syscall.RawConn
	// kept leaves the descriptor open until free. A resumed hold outlives its connection, and
	// a command that starts under it must still have something to inherit.
	kept bool
}

// Close ends the connection.
func (l *line) Close() error {
	_ = l.raw.Control(func(fd uintptr) { _ = unix.Shutdown(int(fd), unix.SHUT_RDWR) })
	if l.kept {
		return nil
	}
	return l.Conn.Close()
}

// free closes l for good. l may be nil.
func (l *line) free() {
	if l != nil {
		_ = l.Close()
		_ = l.Conn.Close()
	}
}

// agentHold is a lock that the agent holds for this process. One goroutine reads the
// agent's events about it.
type agentHold struct {
	client *api.Client
	name   string
	end    context.CancelCauseFunc
	lost   chan struct{} // closed when the lock is lost
	ended  chan struct{} // closed when the goroutine ends

	// From the last event of the wait. Others read them after the goroutine has ended.
	waited   bool
	position int
	reason   string

	mu       sync.Mutex // guards the fields below; line does not change once the lock is held
	line     *line
	fence    uint64
	id       string // of the lease
	lease    lockclient.Lease
	renewErr error
	err      error

	resumable bool
	atLeast   time.Duration
}

// follow reads the agent's events. It sends the result of the wait to got, once.
func (h *agentHold) follow(ctx context.Context, o api.LockOptions, got chan<- error, waits func(api.HoldEvent)) {
	defer close(h.ended)
	defer func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.line.free()
	}()
	held := false
	for e, err := range h.client.Hold(ctx, h.name, o) {
		switch {
		case err != nil && !held:
			got <- err
			return
		case err != nil:
			h.lose(err)
			return
		case e.Type == api.HoldWaiting:
			waits(e)
		case e.Type == api.HoldLost:
			h.lose(errors.New(e.Reason))
			<-ctx.Done() // an agent that stops releases the lock when the connection ends
			return
		case e.Type == api.HoldReleased:
			return
		default:
			h.extend(e)
			if !held {
				held = true
				got <- nil
			}
		}
	}
}

func (h *agentHold) extend(e api.HoldEvent) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.renewErr = errorOf(e.Reason)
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
		h.id = e.Lease
		h.resumable = e.Resumable
	}
}

// lose marks the lock as lost, unless it was released. A broken connection is a reason
// too, unless the hold is resumed.
func (h *agentHold) lose(reason error) {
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
	_, err := h.acrossRestart(context.Background(), func(ctx context.Context, l api.Lease) error {
		_, err := h.client.KeepAtLeast(ctx, l, d)
		return err
	})
	return err
}

// acrossRestart calls send with the lease, and again for awaitAgent while the agent is gone.
func (h *agentHold) acrossRestart(ctx context.Context, send func(context.Context, api.Lease) error) (repeated bool, err error) {
	h.mu.Lock()
	lease := api.Lease{Name: h.name, Lease: h.id, Resumable: h.resumable}
	if h.resumable {
		lease.AtLeast = h.atLeast
	}
	h.mu.Unlock()
	for end := time.Now().Add(awaitAgent); ; repeated = true {
		err = send(ctx, lease)
		again := lease.Resumable && agentGone(err) && time.Until(end) > retryAgent
		if !again || !retry.Sleep(ctx, retryAgent) {
			return repeated, err
		}
	}
}

// releaseTimeout returns how long the release of held may take: longer while its agent may be restarting.
func releaseTimeout(held Hold) time.Duration {
	if h, ok := held.(*agentHold); ok && errors.Is(h.RenewErr(), errAgentAway) {
		return max(lastTry, awaitAgent)
	}
	return lastTry
}

// showRenewal prints that the renewals of j's lock have begun to fail with now, or have stopped
// failing with before.
func (j *Job) showRenewal(before, now error) {
	if errors.Is(before, errAgentAway) && !j.shard {
		j.Out.Note("the next agent has resumed %s", output.Cell(j.Name))
		return
	}
	j.showRetry("renew", j.Name, now)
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
		h.end(err)
		return err
	}
	repeated, err := h.acrossRestart(ctx, h.client.Release)
	h.end(lockclient.ErrReleased)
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
