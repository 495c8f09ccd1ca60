package model_test

// send sends script for client i's current request.
func (m *model) send(s *modelState, i int, script modelScript) {
	c := &s.clients[i]
	c.call = modelCall{script: script, id: m.id(s, i)}
	switch script {
	case callAcquire:
		c.call.place = c.place
		c.call.subscribed = c.subscription != subNone
	case callBeat:
		c.call.subscribed = c.subscription != subNone
	}
}

// end ends c's attempt.
func (c *modelClient) end() {
	*c = modelClient{msgs: c.msgs, nmsgs: c.nmsgs, used: c.used + 1, subscription: c.subscription, stray: c.stray}
}

// timed reports whether it matters when c was sent.
func (c *modelCall) timed() bool { return c.script != callRelease && c.script != callLeave }

func (c modelCall) abandoned() modelCall {
	c.age = 0
	c.again = false
	return c
}

func (c *modelClient) leave() {
	c.phase = phaseLeave
	c.belief = 0
	c.fence = 0
	c.asked = 0
	c.known = 0
	c.place = 0
	c.excuse = 0
	c.again = false
	c.renewed = false
}

func (m *model) tick(s *modelState) {
	v := &s.srv
	v.now += modelJump
	if v.ttl > 0 {
		v.ttl--
		if v.ttl == 0 {
			v.holder = 0
			v.fence = 0
		}
	}
	for i := range v.queue {
		if w := &v.queue[i]; w.left > 0 {
			w.left--
			if w.left == 0 {
				w.subscribed = false // irrelevant once the claim has expired
			}
		}
	}
	for i := range s.clients {
		c := &s.clients[i]
		if c.call.script != callNone && c.call.timed() {
			c.call.age = min(c.call.age+1, m.ttl)
		}
		if c.phase == phaseWait {
			c.asked = min(c.asked+1, m.claim)
		}
		if c.belief > 0 {
			c.belief--
			if c.belief == 0 {
				c.leave() // the lease expired, so release any state on the server
			}
		}
	}
}

// failover runs c's call, and then switches to a replica that missed the call and has no
// subscribers.
func (m *model) failover(s *modelState, c *modelClient, e *modelEffect) {
	before := s.srv
	*e = modelEffect{}
	m.run(s, &c.call, e)
	e.failover = true
	m.excuse(s, before)
	s.srv = before
	s.srv.now += modelJump
	m.breakSubscriptions(s)
}

// excuse exempts the holder from the invariant if the new server state has lost or shortened its
// hold.
func (m *model) excuse(s *modelState, after modelServer) {
	v := &s.srv
	if v.holder != 0 && v.holder != modelNobody && (after.fence != v.fence || after.ttl < v.ttl) {
		s.clients[m.client(v.holder)].forgive(v.fence)
	}
}

// forgive allows c to believe that it holds fence even though the server disagrees.
func (c *modelClient) forgive(fence uint16) {
	if !c.renewed {
		c.excuse = fence
	}
	c.renewed = false
}

// breakSubscriptions breaks all subscriptions.
func (m *model) breakSubscriptions(s *modelState) {
	for i := range s.clients {
		if o := &s.clients[i]; o.subscription == subUp || o.subscription == subHalfOpen {
			o.subscription = subBroken
		}
	}
}

// giveUp makes c's call fail.
func (m *model) giveUp(s *modelState, c *modelClient) {
	if !c.call.answered {
		s.late = c.call.abandoned()
	}
	script := c.call.script
	c.call = modelCall{}
	switch {
	case script == callBeat, script == callRenew, script == callLeave: // retried later
	case c.phase == phaseWait:
		c.again = true
	default:
		c.leave()
	}
}

// answer delivers the reply to c's call.
func (m *model) answer(s *modelState, c *modelClient, i int, e *modelEffect) {
	a := c.call
	c.call = modelCall{}
	switch a.script {
	case callAcquire, callTry:
		switch {
		case a.got == 1 && a.age >= m.ttl:
			c.again = true // the grant has already expired
		case a.got == 1:
			m.hold(c, a.gotFence, m.ttl-a.age)
		case a.script == callTry:
			c.end()
		default:
			if c.place != 0 && c.place != a.gotPlace {
				e.fail("an answer tells another place than one before")
			}
			c.phase = phaseWait
			c.place = a.gotPlace
			c.known = a.gotFence
			c.asked = min(a.age, m.claim)
		}
	case callBeat:
		if a.got == 0 {
			c.again = true
		} else {
			c.known = a.gotFence
			c.asked = min(a.age, m.claim)
		}
	case callRenew:
		switch {
		case c.phase != phaseHold: // a late renewal does not revive the hold
		case a.got == 1:
			c.belief = max(c.belief, m.ttl-a.age)
		default:
			c.end()
		}
	case callRelease:
		c.end()
	case callLeave:
		if c.phase == phaseIdle {
			c.stray = 0
		} else {
			c.end()
		}
	}
}

func (m *model) hold(c *modelClient, fence uint16, belief uint8) {
	c.phase = phaseHold
	c.belief = belief
	c.fence = fence
	c.again = false
	c.place = 0
	c.known = 0
	c.asked = 0
}

// hear delivers c's oldest pending message.
func (m *model) hear(s *modelState, c *modelClient, i int) {
	msg := c.msgs[0]
	copy(c.msgs[:], c.msgs[1:])
	c.nmsgs--
	c.msgs[c.nmsgs] = modelMessage{}
	mine := c.phase != phaseIdle && msg.id == m.id(s, i)
	switch {
	case msg.lost:
		if mine && c.phase == phaseHold && msg.fence == c.fence {
			c.end()
		}
	case !mine:
		c.stray = msg.id
	case c.phase == phaseWait && msg.fence > c.known:
		asked := c.asked
		if m.bug == bugGrantCountsFromPush {
			asked = 0
		}
		if asked < m.claim {
			m.hold(c, msg.fence, m.claim-asked)
		} else {
			c.again = true
		}
	}
}
