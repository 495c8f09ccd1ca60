package model_test

// This models one exclusive lock: how the scripts change its keys, how clients handle the replies,
// and the faults in between. Time advances in ticks. Sending a call, running it and receiving its
// reply are separate steps, and any other step may come between them.
//
// The model omits shared holds, Lock.AtLeast, WaitReplicas and concurrent calls from one client. A
// failover loses only the latest script's writes. A replica that lags further is modelled as a
// total data loss.

const (
	modelClients = 3
	modelIDs     = 6            // requests of all clients
	modelJump    = 16           // clock advance per tick or failover; exceeds the fence increments in between
	modelNobody  = modelIDs + 1 // placeholder holder while waiters rejoin after data loss
)

// A modelConfig bounds a model.
type modelConfig struct {
	clients, attempts, faults int
	ttl, claim                uint8 // ticks
	bug                       modelBug
}

// A modelBug is a deliberate bug in the model that an invariant must catch.
type modelBug uint8

const (
	bugNone modelBug = iota
	bugLosesPlace
	bugReleaseCallsNobody
	bugRenewTakesAny
	bugGrantCountsFromPush
	bugFenceNotRaised
	bugNoBeat
	bugTellsFirst
)

type modelWaiter struct {
	place      uint16 // ticket in the queue; 0 for none
	left       uint8  // ticks until the claim expires
	subscribed bool   // notify mode P: the waiter counts as gone if its channel has no subscriber
}

type modelServer struct {
	now    uint16 // the clock that fences and places are taken from
	last   uint16 // the fence counter; 0 for none
	lastAt uint16 // a copy of last that the search renumbers along with places
	fence  uint16 // fence of the hold
	holder uint8  // id; 0 for none
	ttl    uint8  // ticks left of the hold
	queue  [modelIDs]modelWaiter
}

type modelScript uint8

const (
	callNone modelScript = iota
	callAcquire
	callTry
	callRelease
	callRenew
	callLeave
	callBeat
	callForce
)

var modelScriptNames = [...]string{"", "acquire", "try", "release", "renew", "leave", "beat", "force"}

// A modelCall is a call on its way to the server, or its answer on the way back.
type modelCall struct {
	place      uint16 // the ticket sent with the request
	gotFence   uint16
	gotPlace   uint16
	script     modelScript
	id         uint8
	age        uint8 // ticks since it was sent, at most ttl
	subscribed bool
	again      bool
	answered   bool
	got        int16 // 1, 0 or -1; the queue position for a heartbeat
}

type modelMessage struct {
	fence uint16
	id    uint8
	lost  bool // false for a grant
}

type modelPhase uint8

const (
	phaseIdle modelPhase = iota
	phaseAsk             // waiting for the first reply
	phaseTry
	phaseWait
	phaseHold
	phaseRelease
	phaseLeave
	phaseOff // crashed
)

// A modelSubscription is the state of a client's subscription.
type modelSubscription uint8

const (
	subNone      modelSubscription = iota // nobody subscribed, and the client knows
	subUp                                 // subscribed: messages arrive
	subBroken                             // the server knows, the client does not
	subHalfOpen                           // broken, and neither side knows: messages are lost
	subAtReplica                          // subscribed at a replica: messages arrive, but the server does not count it
)

type modelClient struct {
	place        uint16 // ticket from an answer, or 0
	known        uint16 // the last fence seen in a reply while waiting
	fence        uint16 // fence of the hold that the client believes it has
	excuse       uint16 // fence of the last hold taken by force or by a failover
	msgs         [3]modelMessage
	call         modelCall
	nmsgs        uint16
	phase        modelPhase
	used         uint8 // completed attempts
	asked        uint8 // age of the last reply that showed the client as queued, at most claim
	belief       uint8 // ticks left of the hold
	subscription modelSubscription
	again        bool  // ask again
	stray        uint8 // ID of an abandoned request that was granted the lock
	// renewed is set if an excused hold was renewed. The same request got the lock again after a
	// failover, and still uses the lost grant's fence.
	renewed bool
}

type modelState struct {
	srv     modelServer
	top     uint16 // greatest fence ever granted
	clients [modelClients]modelClient
	late    modelCall // an abandoned call that may still reach the server
	faults  uint16    // remaining fault budget
}

// A model is the state machine for a modelConfig.
type model struct {
	modelConfig
}

func (m *model) start() modelState {
	return modelState{srv: modelServer{now: modelJump}, faults: uint16(m.faults)}
}

func (m *model) client(id uint8) int { return (int(id) - 1) / m.attempts }

func (m *model) id(s *modelState, i int) uint8 {
	return uint8(i*m.attempts) + s.clients[i].used + 1
}

func (e *modelEffect) fail(why string) {
	if e.wrong == "" {
		e.wrong = why
	}
}

// countsSubscriber reports whether a PUBLISH to client i would count a subscriber.
func (s *modelState) countsSubscriber(i int) bool {
	c := &s.clients[i]
	return c.phase != phaseOff && (c.subscription == subUp || c.subscription == subHalfOpen)
}

// noWaiterSubscribed reports whether no waiter is subscribed.
func (m *model) noWaiterSubscribed(s *modelState) bool {
	for i, w := range s.srv.queue {
		if w.place != 0 && s.countsSubscriber(m.client(uint8(i+1))) {
			return false
		}
	}
	return true
}

// publish models PUBLISH in a script.
func (m *model) publish(s *modelState, msg modelMessage, e *modelEffect) {
	i := m.client(msg.id)
	heard := s.countsSubscriber(i)
	e.pushes[e.npushes] = modelPush{msg, heard}
	e.npushes++
	if c := &s.clients[i]; c.phase != phaseOff && (c.subscription == subUp || c.subscription == subAtReplica) {
		if int(c.nmsgs) == len(c.msgs) {
			e.fail("the model has too little room for messages")
			return
		}
		c.msgs[c.nmsgs] = msg
		c.nmsgs++
	}
}

// nextFence models fence.lua.
func (m *model) nextFence(s *modelState, e *modelEffect) uint16 {
	f := s.srv.now
	if s.srv.last >= f {
		f = s.srv.last + 1
		e.incremented = true
		if m.bug == bugFenceNotRaised {
			f--
		}
	}
	s.srv.last = f
	s.srv.lastAt = max(s.srv.now, s.srv.lastAt+1)
	return f
}

func (m *model) grant(s *modelState, id uint8, fence uint16, ttl uint8, e *modelEffect) {
	if fence <= s.top {
		e.fail("a fence did not rise")
	}
	s.top = max(s.top, fence)
	s.srv.holder = id
	s.srv.fence = fence
	s.srv.ttl = ttl
	e.granted = id
}

// first returns the ID at the front of the queue, or 0 if the queue is empty.
func (v *modelServer) first() uint8 {
	var best uint8
	for i := range v.queue {
		if p := v.queue[i].place; p != 0 && (best == 0 || p < v.queue[best-1].place) {
			best = uint8(i + 1)
		}
	}
	return best
}

func (v *modelServer) position(id uint8) int {
	n := 1
	p := v.queue[id-1].place
	if p == 0 {
		return 0
	}
	for i := range v.queue {
		q := v.queue[i].place
		winsTie := q == p && i < int(id-1)
		if q != 0 && (q < p || winsTie) {
			n++
		}
	}
	return n
}

// handOver models handover.lua, and reports whether the request me got the lock.
func (m *model) handOver(s *modelState, me uint8, e *modelEffect) bool {
	for {
		id := s.srv.first()
		if id == 0 {
			return false
		}
		w := s.srv.queue[id-1]
		s.srv.queue[id-1] = modelWaiter{}
		fence := m.nextFence(s, e)
		switch {
		case id == me:
			m.grant(s, id, fence, m.ttl, e)
			return true
		case w.left == 0:
			e.dead++
		case !w.subscribed, s.countsSubscriber(m.client(id)), m.bug != bugTellsFirst && m.noWaiterSubscribed(s):
			m.publish(s, modelMessage{fence: fence, id: id}, e)
			m.grant(s, id, fence, m.claim, e)
			return false
		default:
			if m.bug == bugTellsFirst {
				m.publish(s, modelMessage{fence: fence, id: id}, e)
			}
			e.unheard++
		}
	}
}

// run runs c's script on the server, and fills in its answer.
func (m *model) run(s *modelState, c *modelCall, e *modelEffect) {
	v := &s.srv
	e.before = m.before(v, c.id)
	checked := true // the lock must not stay free while somebody waits
	switch c.script {
	case callAcquire, callTry:
		m.acquire(s, c, e)
	case callRelease:
		checked = m.release(s, c, e)
	case callLeave:
		v.queue[c.id-1] = modelWaiter{}
		held := v.holder != 0
		switch {
		case v.holder == c.id:
			v.holder = 0
			v.fence = 0
			v.ttl = 0
			m.handOver(s, 0, e)
			c.got = 1
		case held:
			c.got = -1
		default:
			m.handOver(s, 0, e)
			if v.holder != 0 {
				c.got = -1
			}
		}
	case callRenew:
		checked = false
		switch {
		case v.holder == c.id, m.bug == bugRenewTakesAny && v.holder != 0:
			v.ttl = m.ttl
			c.got = 1
			// renew.lua checks the ID, not the fence.
			if o := &s.clients[m.client(c.id)]; o.fence == v.fence {
				o.excuse = 0
			} else {
				o.renewed = o.phase == phaseHold
			}
		case v.holder != 0:
			c.got = -1
		}
	case callBeat:
		if v.holder == 0 {
			m.handOver(s, 0, e)
		}
		if w := &v.queue[c.id-1]; w.place != 0 {
			w.left = m.claim
			w.subscribed = c.subscribed
		}
		e.position = v.position(c.id)
		c.got = int16(e.position)
		c.gotFence = v.last
		if v.holder != 0 {
			c.gotFence = v.fence
		}
	case callForce:
		if v.holder != 0 {
			e.holder = v.holder
			e.fence = v.fence
			e.ttl = v.ttl
			if v.holder != modelNobody {
				s.clients[m.client(v.holder)].forgive(v.fence)
				m.publish(s, modelMessage{fence: v.fence, id: v.holder, lost: true}, e)
			}
			v.holder = 0
			v.fence = 0
			v.ttl = 0
		}
		m.handOver(s, 0, e)
	}
	if c.script != callForce {
		e.holder = v.holder
		e.ttl = v.ttl
		e.fence = c.gotFence
	}
	c.answered = true
	e.call = *c
	// Clear the values that the client ignores, so that they do not create extra states.
	if !c.timed() {
		c.got = 0
	}
	if c.script == callBeat {
		c.subscribed = false
		c.got = min(c.got, 1)
	}
	if checked && v.holder == 0 {
		for i := range v.queue {
			w := v.queue[i]
			if w.place != 0 && w.left > 0 && (!w.subscribed || s.countsSubscriber(m.client(uint8(i+1)))) {
				e.fail("the lock is free while somebody waits who would hear")
			}
		}
	}
}

// acquire models acquire.lua.
func (m *model) acquire(s *modelState, c *modelCall, e *modelEffect) {
	v := &s.srv
	held := func() {
		c.got = 1
		c.gotFence = v.fence
	}
	switch {
	case v.holder == 0 && v.first() == 0 && c.place > v.lastAt:
		// Redis lost its data, so give earlier waiters time to rejoin the queue.
		m.grant(s, modelNobody, m.nextFence(s, e), 1, e)
	case v.holder == 0 && v.first() == 0:
		m.grant(s, c.id, m.nextFence(s, e), m.ttl, e)
		held()
		return
	case v.holder == c.id:
		v.ttl = m.ttl
		held()
		return
	}
	if c.script == callAcquire {
		w := &v.queue[c.id-1]
		e.existed = w.place != 0
		place := c.place
		switch {
		case place == 0 && e.existed && m.bug != bugLosesPlace:
			place = w.place
		case place == 0:
			place = v.now
			for i := range v.queue {
				place = max(place, v.queue[i].place+1)
			}
		}
		if e.existed && w.place != place {
			e.fail("a place was lost while its record lived")
		}
		*w = modelWaiter{place: place, left: m.claim, subscribed: c.subscribed}
		c.gotPlace = place
	}
	if v.holder == 0 {
		if m.handOver(s, c.id, e) {
			c.gotPlace = 0
			held()
			return
		}
		if c.script == callTry && v.holder == 0 {
			m.grant(s, c.id, m.nextFence(s, e), m.ttl, e)
			held()
			return
		}
	}
	if c.script == callAcquire {
		e.position = v.position(c.id)
	}
	c.got = 0
	c.gotFence = v.fence
}

// release models release.lua, and reports whether it freed the lock.
func (m *model) release(s *modelState, c *modelCall, e *modelEffect) bool {
	v := &s.srv
	switch {
	case v.holder == 0:
		c.got = 0
		return false
	case v.holder != c.id:
		c.got = -1
		return false
	}
	v.holder = 0
	v.fence = 0
	v.ttl = 0
	if m.bug != bugReleaseCallsNobody {
		m.handOver(s, 0, e)
	}
	c.got = 1
	return true
}
