package lockclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/peerhq/peer/internal/base/private"
	"github.com/peerhq/peer/lockclient/internal/backend"
	"github.com/peerhq/peer/lockclient/internal/lease"
	"github.com/peerhq/peer/lockclient/internal/script"
)

// earlyRenewDivisor lets a renewal be sent up to TTL/earlyRenewDivisor early, in a batch with
// others. So a process renews any number of locks with the same time to live in at most
// earlyRenewDivisor batches per time to live.
const earlyRenewDivisor = 12

// A renewer renews the locks of a client, and ends them at their deadlines.
type renewer struct {
	lease.Timers[*Lock]
	c *Client
}

// renewDue renews the locks whose timers have fired, in one batch with the locks that are nearly
// due. The locks have been removed from the timers; tick schedules each again unless it has ended.
func (rn *renewer) renewDue(woken []*Lock) {
	var due, long []*Lock
	tick := func(l *Lock, early time.Duration) {
		renew, becameLong := rn.tick(l, early)
		if renew {
			due = append(due, l)
		}
		if becameLong {
			long = append(long, l)
		}
	}
	for _, l := range woken {
		tick(l, 0)
	}
	if len(due) == 0 {
		rn.openSpareConns(long)
		return
	}
	for _, l := range rn.PopDue(time.Now().Add(due[0].req.TTL / earlyRenewDivisor)) {
		tick(l, l.req.TTL/earlyRenewDivisor)
	}
	rn.c.store.tasks.Go(func() {
		defer rn.openSpareConns(long) // any sooner, that would take the only connection from these renewals
		// Replies arrive in order, so send the locks with the shortest time to live first.
		slices.SortStableFunc(due, func(a, b *Lock) int { return cmp.Compare(a.req.TTL, b.req.TTL) })
		cmds := make([]backend.Command, len(due))
		for i, l := range due {
			cmds[i] = backend.Command(l.req.Renew(l.sharedValue))
		}
		// An answer that takes longer than the longest time to live extends no lease.
		ctx, cancel := context.WithTimeout(rn.c.store.lifetime, due[len(due)-1].req.TTL)
		defer cancel()
		_ = rn.sendRenewals(ctx, due, cmds)
	})
}

// tick advances l's renewal schedule, resets its timer, and reports whether to renew l now. A
// renewal that is due within early counts as due. becameLong is true once, when l has been held for
// lease.LongHoldAfter. Only then is it worth a subscription to loss messages and a spare connection.
func (rn *renewer) tick(l *Lock, early time.Duration) (renew, becameLong bool) {
	l.updateLease(func(h *lease.Holder) { renew, becameLong = h.Tick(lease.Now(), early) })
	if becameLong {
		rn.c.store.Subscribe(l.req.channel)
	}
	return renew, becameLong
}

func (rn *renewer) openSpareConns(locks []*Lock) {
	for _, l := range locks {
		rn.c.store.OpenSpareConn(l.req.Keys.Lock)
	}
}

// sendRenewals sends a renewal for each of locks, and returns the outcome of the last.
func (rn *renewer) sendRenewals(ctx context.Context, locks []*Lock, cmds []backend.Command) (last error) {
	// The first lock has the shortest time to live. A child process that runs under that lock is
	// stopped about TTL/3 after a renewal goes unanswered (see Lease.Deadlines). Probing for a dead
	// connection after TTL/8 leaves time to try three connections.
	sent := lease.Now()
	probeAfter := locks[0].req.TTL / 8
	confirm := rn.c.servers.within(locks[0].req.TTL / renewalConfirmDivisor)
	for i, r := range rn.c.store.DoUrgent(ctx, cmds, probeAfter, confirm) {
		if r.Err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
			r.Err = rn.c.timeoutError(r.Err)
		}
		last = rn.handleAnswer(locks[i], sent.Add(r.Delay), rn.c.confirmedOutcome(r))
	}
	return last
}

// handleAnswer applies the outcome err of a renewal that was sent at sent. It returns why l has
// ended if it has, and otherwise err.
func (rn *renewer) handleAnswer(l *Lock, sent lease.Moment, err error) error {
	l.checkExpiry() // a late answer does not revive it
	u, ok := errors.AsType[*UnavailableError](err)
	overwritten := ok && u.Cause == CauseWrongType
	if overwritten || errors.Is(err, ErrStolen) {
		l.markLost(err, false)
	} else if errors.Is(err, ErrExpired) {
		l.markLost(ErrDeleted, false) // the lease had time left, so the key did not expire
		rn.c.terms.checkSoon()        // Redis may have lost its data, and this process may soon exit
	}
	held := l.updateLease(func(h *lease.Holder) { h.EndRenewal(lease.Now(), sent, err, backend.Backoff) })
	switch {
	case !held:
		return l.Err()
	case err == nil:
		rn.c.counters.renewed.Add(1)
	default:
		rn.c.counters.renewFailed.Add(1)
	}
	return err
}

// renewNow sends call, which renews l, and waits for its outcome or until ctx is done.
func (rn *renewer) renewNow(ctx context.Context, l *Lock, call script.Call) error {
	var allowed bool
	var until time.Time
	held := l.updateLease(func(h *lease.Holder) {
		allowed = ctx.Err() == nil && h.BeginRenewal()
		until = h.ValidUntil.Time
	})
	switch {
	case !held:
		return l.Err()
	case !allowed:
		return cmp.Or(context.Cause(ctx),
			rn.c.timeoutError(fmt.Errorf("%d renewals are still unanswered: %w", lease.MaxRenewalsInFlight, context.DeadlineExceeded)))
	}
	done := make(chan error, 1)
	started := rn.c.store.tasks.Go(func() {
		ctx, cancel := context.WithDeadline(rn.c.store.lifetime, until)
		defer cancel()
		done <- rn.sendRenewals(ctx, []*Lock{l}, []backend.Command{backend.Command(call)})
	})
	if !started {
		return ErrClosed
	}
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// ErrNotReplicated means that too few replicas confirmed the grant in time, see
// Config.WaitReplicas. The lock was released. The *UnavailableError of a primary that lacks the
// majority of the servers matches it too.
var ErrNotReplicated = errors.New("lock not replicated")

// maxReplicaWait bounds one WAIT command, so that it ends before the read timeout of most clients.
const maxReplicaWait = time.Second

// replicate waits until Config.WaitReplicas replicas have received the grant of l.
func (rn *renewer) replicate(ctx context.Context, l *Lock) error {
	want := rn.c.cfg.WaitReplicas
	timeout := max(l.req.TTL/4, 100*time.Millisecond)
	for end := time.Now().Add(timeout); ; {
		sent := lease.Now()
		r, n := rn.c.store.Replicate(ctx, backend.Command(l.req.Renew(l.sharedValue)), want, min(time.Until(end), maxReplicaWait))
		if err := outcomeErr(r); isNotHeld(err) {
			return fmt.Errorf("%w: Redis no longer has the lock", ErrNotReplicated)
		} else if err != nil {
			return err
		}
		held := l.updateLease(func(h *lease.Holder) {
			if n >= rn.c.servers.replicas() {
				h.Extend(sent.Add(r.Delay))
			}
		})
		if !held {
			return fmt.Errorf("%w: Redis no longer has the lock", ErrNotReplicated)
		}
		if n >= want {
			return nil
		}
		l.req.unreplicated = fmt.Errorf("%w: %d of %d replicas confirmed the grant", ErrNotReplicated, n, want)
		if !time.Now().Before(end) {
			return fmt.Errorf("%w: %d of %d replicas confirmed within %v", ErrNotReplicated, n, want, timeout)
		}
	}
}

// DisableAutoRenew stops the automatic renewal of l. It must be called before other
// methods of l. From then on l ends a time to live after the grant or the last Renew. Use it when l
// is held on behalf of a remote client, and call Renew at each of that client's heartbeats.
func (l *Lock) DisableAutoRenew() {
	if l == nil {
		return
	}
	l.updateLease((*lease.Holder).DisableAutoRenew)
}

// Renew keeps l for a whole time to live from now on, see Deadline. It returns a
// *LostError if l is lost, and an *UnavailableError if Redis does not renew it: then l is
// held until its Deadline, and Renew may be called again. If ctx is done, it returns
// ctx's cause, and the renewal may still succeed.
func (l *Lock) Renew(ctx context.Context) error { return l.renew(ctx, private.RideOut{}) }

func (l *Lock) renew(ctx context.Context, rideOut private.RideOut) error {
	if l == nil {
		return errNilLock
	}
	renew := l.req.Renew(l.sharedValue)
	err := l.client.renewer.renewNow(ctx, l, renew)
	for l.client.store.rideOutRestart(ctx, rideOut, err) {
		err = l.client.renewer.renewNow(ctx, l, renew)
	}
	if err == nil || errors.Is(err, ErrLost) {
		return err
	}
	return fmt.Errorf("renew lock %q: %w", l.req.name, err)
}

// RenewErr returns why the last renewal of l failed, or nil if it did not. While it is not nil, l
// may expire at its Deadline. A program that stops its work ahead of Deadline can report this error
// as the reason.
func (l *Lock) RenewErr() error {
	if l == nil {
		return errNilLock
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.leaseState.RenewErr
}

// TopUp renews l unless more than two thirds of its time to live are left. A lock that was handed
// over to a waiter starts with a shorter lease, which could expire during a brief outage of Redis.
// TopUp returns when l is renewed or lost, when Redis refuses, or when ctx is done.
func (l *Lock) TopUp(ctx context.Context) {
	if l == nil {
		return
	}
	if time.Until(l.Deadline()) <= l.req.TTL*2/3 {
		_ = l.renew(ctx, l.req.rideOut)
	}
}
