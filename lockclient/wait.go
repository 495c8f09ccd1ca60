package lockclient

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// register adds r before its first call, because the message with a grant may arrive
// before the answer.
func (c *Client) register(r *request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.requests[r.id] = r
	r.channel = c.useChannel(r)
}

// unregister undoes register when r or its lock has ended.
func (c *Client) unregister(r *request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.requests[r.id] == r {
		delete(c.requests, r.id)
		c.unuseChannel(r)
		c.leaveQueue(r)
	}
}

// leaveQueue undoes join. The caller holds c.mu.
func (c *Client) leaveQueue(r *request) {
	if q := c.queues[r.name]; q != nil {
		if i := slices.Index(q.waiters, r); i >= 0 {
			q.waiters = slices.Delete(q.waiters, i, i+1)
		}
		if len(q.waiters) == 0 {
			q.timer.Stop()
			delete(c.queues, r.name)
		}
	}
}

// firstRenewal returns the time that r's lock needs until its first renewal is answered:
// a new connection and the answer are three round trips. The caller holds Client.mu.
func (r *request) firstRenewal() time.Duration { return settleAfter + 4*r.rtt }

// wait waits for r's turn. a is the answer that put r into the queue, to a call sent at
// sent.
func (c *Client) wait(ctx context.Context, r *request, sent moment, a answer) (*Lock, error) {
	c.join(r, sent, a)
	c.subscribe(r.channel)
	var told Waiting
	for attempt := 0; ; {
		c.mu.Lock()
		grant, again, err := r.grant, r.again, r.err
		r.grant, r.again = nil, false
		asked, renewal := r.asked, r.firstRenewal()
		waiting := Waiting{Position: r.position, c: c, r: r}
		holder := r.holder
		c.mu.Unlock()

		switch {
		case c.closing.Load():
			err = ErrClosed
		case ctx.Err() != nil:
			err = fmt.Errorf("wait for %q: %w", r.name, context.Cause(ctx))
		}
		if err != nil {
			c.unregister(r)
			c.withdraw(r, nil)
			return nil, err
		}
		if grant != nil {
			if left := r.claim - now().sub(asked); left > max(r.claim/4, renewal) {
				l, err := c.granted(ctx, r, grant.fence, grant.since, asked, r.claim)
				if !errors.Is(err, errLate) {
					return l, err
				}
			}
			again = true // little of the claim is left: acquire.lua renews the lock for a whole time to live
		}
		if again {
			a, sent, left, err := c.ask(ctx, r)
			if err == nil && a.held {
				var l *Lock
				if l, err = c.granted(ctx, r, a.fence, a.since, sent, r.ttl); !errors.Is(err, errLate) {
					return l, err
				}
			}
			var u *UnavailableError
			switch {
			case err == nil:
				attempt = 0
				c.note(r, sent, a)
			case errors.Is(err, errLate), errors.As(err, &u) && !u.permanent():
				c.retry(r, attempt)
				attempt++
			default:
				c.unregister(r)
				c.withdraw(r, left.last)
				return nil, err
			}
			continue
		}
		if r.onWait != nil {
			v, _ := decodeValue(holder)
			waiting.Holder = v.holder
			if waiting != told {
				told = waiting
				r.onWait(waiting)
				continue
			}
		}
		select {
		case <-r.wake:
		case <-ctx.Done():
		}
	}
}

// retry makes r call acquire.lua again after a pause.
func (c *Client) retry(r *request, attempt int) {
	time.AfterFunc(c.backoff(attempt), func() {
		c.mu.Lock()
		r.askAgain()
		c.mu.Unlock()
	})
}

// askAgain makes r call acquire.lua again. The caller holds Client.mu.
func (r *request) askAgain() {
	r.again, r.asking = true, true
	r.signal()
}

// A queue has this process's waiters for one lock. Its timer sends heartbeats for all of
// them in one call. Its fields are guarded by Client.mu.
type queue struct {
	name    string
	keys    keys
	waiters []*request
	timer   *time.Timer
	attempt int // failed heartbeats in a row
}

// maxBeat is the most waiters in one call: a script's arguments are unpacked on Lua's
// stack.
const maxBeat = 500

// join adds r to the queue of its lock, after the answer a to a call sent at sent.
func (c *Client) join(r *request, sent moment, a answer) {
	c.mu.Lock()
	q := c.queues[r.name]
	if q == nil {
		q = &queue{name: r.name, keys: r.keys}
		q.timer = time.AfterFunc(time.Hour, func() { c.beat(q) })
		c.queues[r.name] = q
	}
	q.waiters = append(q.waiters, r)
	r.err = r.channel.err
	c.mu.Unlock()
	c.note(r, sent, a)
}

// note records an answer that found r in the queue, and sets the timer.
func (c *Client) note(r *request, sent moment, a answer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r.note(sent, a)
	if q := c.queues[r.name]; q != nil && !c.closing.Load() {
		q.arm()
	}
}

// note records an answer that found r in the queue. The caller holds Client.mu.
func (r *request) note(sent moment, a answer) {
	r.asking = false
	if took := now().sub(sent); r.rtt == 0 || took < r.rtt {
		r.rtt = took
	}
	if r.asked.t.IsZero() || sent.after(r.asked) {
		r.asked, r.fence, r.position, r.holder = sent, a.fence, a.position, a.holder
		r.expires = moment{}
		if a.pttl >= 0 {
			r.expires = now().add(a.pttl)
		}
	}
	if a.place != "" {
		r.place = a.place
	}
	// A grant from before that answer is no longer valid.
	if r.grant != nil && r.grant.fence <= r.fence {
		r.grant = nil
	}
}

// arm sets the timer for the next heartbeat, which is due every half claim. For the first
// two waiters one is due when the holder's time is over, because a dead holder calls
// nobody. The caller holds Client.mu.
func (q *queue) arm() {
	if len(q.waiters) == 0 {
		return
	}
	t := now()
	next := time.Hour
	for _, r := range q.waiters {
		if r.asking {
			continue
		}
		next = min(next, r.asked.add(r.claim/2).sub(t))
		if (r.position == 1 || r.position == 2) && !r.expires.t.IsZero() {
			next = min(next, r.expires.sub(t)+time.Duration(r.position)*2*time.Millisecond)
		}
	}
	q.timer.Reset(max(next, time.Millisecond))
}

// beat sends heartbeats for the waiters in q. It is called by q's timer.
func (c *Client) beat(q *queue) {
	if !c.begin() {
		return
	}
	defer c.done()
	c.mu.Lock()
	if c.closing.Load() {
		c.mu.Unlock()
		return
	}
	waiters := slices.DeleteFunc(slices.Clone(q.waiters), func(r *request) bool { return r.asking })
	if len(waiters) == 0 {
		c.mu.Unlock()
		return
	}
	ch, holder := waiters[0].channel, waiters[0].holder
	c.mu.Unlock()
	publish, process := c.publisher(&q.keys)
	var failed error
	for part := range slices.Chunk(waiters, maxBeat) {
		args := arguments(&q.keys, 5+len(part))
		exact := make([]byte, len(part))
		for i, r := range part {
			exact[i] = '0'
			if i < 2 || r.onWait != nil { // the first two may be next, and need their exact position
				exact[i] = '1'
			}
			args[argOwn+5+i] = &r.id
		}
		copy(args[argOwn:], []any{ch.mode(), exact, publish, process, holder})
		sent := now()
		ctx, cancel := context.WithTimeout(c.life, max(part[0].claim/2, minCallTimeout))
		reply, _, err := c.call(ctx, 0, beatScript, args)
		cancel()
		text, _ := reply.(string)
		answers, ok := decodeBeat(text, len(part))
		if err == nil && !ok {
			err = errReply(beatScript, reply)
		}
		if err != nil {
			failed = err
			break
		}
		c.noteBeats(part, sent, answers)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case failed == nil:
		q.attempt = 0
		if !c.closing.Load() {
			q.arm()
		}
	case permanent(failed):
		for _, r := range waiters {
			r.err = failed
			r.signal()
		}
	default:
		if !c.closing.Load() && len(q.waiters) > 0 {
			q.timer.Reset(c.backoff(q.attempt))
			q.attempt++
		}
	}
}

// noteBeats records the answers of beat.lua for their waiters.
func (c *Client) noteBeats(waiters []*request, sent moment, answers []answer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, r := range waiters {
		a := answers[i]
		if a.position == 0 {
			r.askAgain()
			continue
		}
		if a.position < 0 {
			a.position = r.position
		}
		if isForeign(a.holder) {
			r.err = c.foreign(r.keys[0])
			r.signal()
			continue
		}
		changed := r.position != a.position || r.holder != a.holder
		r.note(sent, a)
		if changed && r.onWait != nil {
			r.signal()
		}
	}
}
