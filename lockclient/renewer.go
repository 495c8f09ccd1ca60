package lockclient

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/lockclient/internal/conn"
)

// soonPart: a renewal may be sent 1/soonPart of the time to live early, together with
// others. So a process with any number of locks with the same time to live writes at most
// soonPart times in it.
const soonPart = 12

// wake is called with the locks whose time has come. They have been removed from the
// timers: each returns with its next time, or has ended.
func (c *Client) wake(woken []*Lock) {
	if !c.begin() {
		return
	}
	defer c.done()
	var due []*Lock
	for _, l := range woken {
		if l.tick(0) {
			due = append(due, l)
		}
	}
	if len(due) == 0 {
		return
	}
	for _, l := range c.timers.takeUntil(time.Now().Add(due[0].r.ttl / soonPart)) {
		if l.tick(l.r.ttl / soonPart) {
			due = append(due, l)
		}
	}
	c.background(func() { c.renewAll(c.life, due) })
}

// renewAll renews locks with one write to each server; separate round trips would take
// much longer. For a single lock it returns the result of answered.
func (c *Client) renewAll(ctx context.Context, locks []*Lock) (outcome error) {
	// Replies arrive in order, so those with the shortest time to live are first.
	slices.SortStableFunc(locks, func(a, b *Lock) int { return cmp.Compare(a.r.ttl, b.r.ttl) })
	byServer := map[*server][]*Lock{}
	for _, l := range locks {
		l.mu.Lock()
		l.queued = false
		l.mu.Unlock()
		srv, err := c.server(ctx, l.r.keys[0])
		if err != nil {
			outcome = l.answered(now(), nil, nil, explain(c.addr, err))
			continue
		}
		byServer[srv] = append(byServer[srv], l)
	}
	for srv, part := range byServer {
		if len(byServer) == 1 {
			outcome = c.renewOn(ctx, srv, part)
		} else {
			c.background(func() { c.renewOn(ctx, srv, part) })
		}
	}
	return outcome
}

// renewOn renews locks on one server. It sends a renewal again as Client.send does:
// renewals are idempotent.
func (c *Client) renewOn(ctx context.Context, srv *server, locks []*Lock) (outcome error) {
	// The first has the shortest time to live. A third of that is left between its renewal
	// and TERM to a command, which is enough for three connections.
	patience := locks[0].r.ttl / 8
	withSource := false
	for attempt := 0; len(locks) > 0; attempt++ {
		sent := now()
		scripts, commands := make([]*script, len(locks)), make([][]any, len(locks))
		known := map[*script]bool{}
		for i, l := range locks {
			s, args := l.renewal()
			args[1] = &s.hash
			if withSource && !known[s] {
				args = s.withSource(args) // after the first one the server knows the script
				known[s] = true
			}
			scripts[i], commands[i] = s, args
		}
		var again []*Lock
		for i, r := range srv.renewals.DoAll(ctx, patience, commands) {
			l, reply, failed := locks[i], r.Value, r.Err
			c.noteRole(srv, failed)
			unknown := redis.HasErrorPrefix(failed, "NOSCRIPT")
			switch {
			case redirected(failed):
				reply, failed = c.redirect(ctx, srv, failed, scripts[i], commands[i])
			case (unknown || broken(failed)) && attempt < resend && ctx.Err() == nil:
				withSource = withSource || unknown
				again = append(again, l)
				continue
			case errors.Is(failed, conn.ErrLeft):
				failed = ctx.Err()
			}
			failed = explain(c.addr, failed)
			if i == 0 || failed != nil {
				c.noteResult(ctx, failed)
			}
			outcome = l.answered(sent, scripts[i], reply, failed)
		}
		locks = again
	}
	return outcome
}

// answered handles the reply to a renewal that was sent at sent, or err if there was
// none. It returns nil, a *LostError or err.
func (l *Lock) answered(sent moment, s *script, reply any, err error) error {
	c := l.c
	if err == nil {
		err = decodeOutcome(s, reply)
	}
	l.mu.Lock()
	l.tries--
	if l.state != stateHeld {
		defer l.mu.Unlock()
		return l.err // too late: the lock stays lost
	}
	var u *UnavailableError
	gone := errors.Is(err, ErrExpired) || errors.Is(err, ErrStolen) || errors.As(err, &u) && u.Cause == CauseWrongType
	switch {
	case !l.until.after(now()):
		l.mu.Unlock()
		l.lose(ErrExpired, true)
		return l.Err()
	case gone:
		l.mu.Unlock()
		if errors.Is(err, ErrExpired) {
			err = ErrDeleted // it had time left
		}
		l.lose(err, false)
		return l.Err()
	}
	defer l.mu.Unlock()
	if err == nil {
		l.extend(sent)
		c.health.renewed.Add(1)
		return nil
	}
	// Try again until the deadline, with jitter.
	if !l.manual {
		l.due = now().add(min(c.backoff(l.attempt), l.r.ttl/6))
		l.attempt++
		l.arm()
	}
	c.health.renewFailed.Add(1)
	return err
}
