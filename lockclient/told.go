package lockclient

// receive handles a message to this process.
func (c *Client) receive(payload string) {
	if payload == "" {
		return // handover.lua wants to know whether anybody is subscribed
	}
	m, ok := decodeMessage(payload)
	if !ok {
		c.cfg.Logger.Debug("message not understood", "addr", c.addr)
		return
	}
	c.mu.Lock()
	r := c.requests[m.id]
	var l *Lock
	switch {
	case r == nil:
	case r.lock != nil:
		l = r.lock
	case m.kind == "lost":
		r.forced = m.fence
	case m.kind == "ask":
		r.askAgain()
	case m.fence > r.fence:
		r.grant = &m
		r.signal()
	}
	c.mu.Unlock()
	switch {
	case m.kind == "lost" && l != nil && l.fence == m.fence:
		l.forced()
	case m.kind == "grant" && r == nil:
		// A late call has put it into the queue after leave.lua: leave again.
		if name, ok := nameOf(c.cfg.Prefix, m.key); ok {
			c.withdraw(&request{keys: lockKeys(c.cfg.Prefix, name), id: m.id, ttl: max(m.claim, MinTTL)}, nil)
		}
	}
}

// askAgain makes every waiter with the channel ch call acquire.lua again, or all waiters
// if ch is nil, because messages may have been missed. It also makes the holders renew,
// because Redis may have restarted without its data.
func (c *Client) askAgain(ch *channel) {
	c.mu.Lock()
	for _, q := range c.queues {
		for _, r := range q.waiters {
			if ch == nil || r.channel == ch {
				r.askAgain()
			}
		}
	}
	held := c.held()
	c.mu.Unlock()
	for _, l := range held {
		if ch == nil || l.r.channel == ch {
			l.renewSoon()
		}
	}
}
