package lockclient

import "time"

// tick is called when l's timer fires, for its deadline or a renewal. It reports whether
// to send a renewal now. A renewal that is due within soon counts as due.
func (l *Lock) tick(soon time.Duration) bool {
	c := l.c
	l.mu.Lock()
	if l.state != stateHeld {
		l.mu.Unlock()
		return false
	}
	t := now()
	if !l.until.after(t) {
		l.mu.Unlock()
		l.lose(ErrExpired, true)
		return false
	}
	settle := !l.settled && !l.due.after(t)
	if settle {
		l.settled = true
		l.due = l.next()
	}
	if !l.settled || l.manual {
		soon = 0 // most locks are released before they settle; of a manual one due is the end
	}
	renew := !l.due.after(t.add(soon))
	if renew {
		// If there is no answer within a sixth of the time to live, send another renewal: in
		// a Cluster another server may have the lock by then.
		l.due = t.add(l.r.ttl / 6)
		if renew = l.tries < maxTries && !l.queued; renew {
			l.tries++
			l.queued = true
		}
	}
	l.arm()
	l.mu.Unlock()
	if settle {
		c.subscribe(l.r.channel)
		if !l.manual {
			c.prepareRenewals(l.r.keys[0])
		}
	}
	return renew
}

// next returns when to renew l: when less than two thirds of its time to live are left.
// So a lock that was handed over, which begins with less, is renewed as soon as it
// settles. The caller holds l.mu.
func (l *Lock) next() moment {
	if l.manual {
		return l.until
	}
	return l.until.add(-l.r.ttl * 2 / 3)
}

// renewSoon renews l now, unless DisableAutoRenew was called.
func (l *Lock) renewSoon() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.state == stateHeld && l.settled && !l.manual {
		t := now()
		l.due = t
		l.arm()
	}
}

// arm sets l's timer. The caller holds l.mu.
func (l *Lock) arm() {
	at := l.until.t
	if l.due.t.Before(at) {
		at = l.due.t
	}
	l.c.timers.set(l, at)
}

// renewal returns the script that renews l, and its arguments. It names only the key of the
// hold: while a Cluster moves a slot, it refuses scripts that name a missing key too.
func (l *Lock) renewal() (*script, []any) {
	if l.r.limit == limitAlone {
		return renewScript, []any{"evalsha", nil, "1", l.r.keys[0], &l.r.id, &l.r.ttlMS}
	}
	return renewSharedScript, []any{"evalsha", nil, "1", l.r.keys[4], &l.value, &l.r.ttlMS}
}

// renewed is extend for callers that do not hold l.mu.
func (l *Lock) renewed(sent moment) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.state == stateHeld && l.until.after(now()) {
		l.extend(sent)
	}
}

// abandon releases l, which no caller has received. ended is the end of a call that may
// still renew it, or nil.
func (l *Lock) abandon(ended <-chan struct{}) {
	l.mu.Lock()
	held := l.state == stateHeld
	if held {
		l.state, l.err = stateReleased, ErrReleased
		l.c.timers.remove(l)
	}
	l.mu.Unlock()
	if held {
		l.c.unregister(l.r)
		l.c.background(func() {
			if ended != nil {
				<-ended
			}
			l.c.withdraw(l.r, nil)
		})
	}
}

// extend moves the deadline after a renewal that was sent at sent. The caller
// holds l.mu.
func (l *Lock) extend(sent moment) {
	l.attempt = 0
	if !sent.add(trusted(l.r.ttl)).after(l.until) {
		return // an older renewal with a late answer
	}
	l.extendTo(sent, l.r.ttl)
	l.due = l.next()
	l.arm()
}

// forced marks l as lost after a ForceRelease, or after a waiter found its key deleted.
func (l *Lock) forced() {
	l.checkExpiry()
	l.lose(ErrForced, false)
}
