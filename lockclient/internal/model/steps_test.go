package model_test

import (
	"fmt"
	"slices"
)

// A modelStep is one transition: a server action, a client action, a tick or a fault.
type modelStep struct {
	op modelOp
	i  uint8 // the client
}

type modelOp uint8

const (
	opTick modelOp = iota
	opLate         // an abandoned call reaches the server
	opForce
	opLose       // Redis restarts without its data
	opSwitchover // a replica with all data becomes the primary; the old one is its replica
	opWait       // Acquire
	opTry        // TryAcquire
	opRun        // the server runs the call
	opAnswer
	opHear
	opSubscribe
	opNotice // the client notices that its subscription broke
	opAsk
	opBeat
	opRenew
	opRelease
	opLeave
	// Each of these faults uses one unit of the fault budget.
	opResend      // the connection breaks before the reply arrives, so the call is resent
	opGiveUp      // the call fails and may reach the server later, or its answer is lost
	opFailover    // the server runs the call, and fails over to a replica that missed it
	opCrash       // the client's process ends
	opBreak       // the subscription breaks
	opBreakHalf   // the subscription breaks and the server has not noticed
	opCancel      // a waiter gives up
	numOps        // number of operations
	firstClientOp = opWait
	firstFaultOp  = opResend
)

var modelOpNames = [numOps]string{
	"tick", "late", "force", "lose data", "switchover", "wait", "try", "run", "answer", "hear", "subscribe", "notice", "ask", "beat",
	"renew", "release", "leave", "resend", "give up", "failover", "crash", "break", "break half", "cancel",
}

func (a modelStep) String() string {
	if a.op < firstClientOp {
		return modelOpNames[a.op]
	}
	return fmt.Sprintf("%s(%d)", modelOpNames[a.op], a.i)
}

// steps returns every step of the model, whether or not it is currently possible.
func (m *model) steps() []modelStep {
	all := []modelStep{{op: opTick}, {op: opLate}, {op: opForce}, {op: opLose}, {op: opSwitchover}}
	for i := range m.clients {
		for op := firstClientOp; op < numOps; op++ {
			all = append(all, modelStep{op, uint8(i)})
		}
	}
	return all
}

// apply applies step a to s, stores the result in next, and reports whether the step was possible.
// It fills in e if a script ran or an invariant was violated.
func (m *model) apply(s *modelState, a modelStep, next *modelState, e *modelEffect) bool {
	chance := a.op >= firstFaultOp || a.op == opForce || a.op == opLose || a.op == opSwitchover
	if chance && s.faults == 0 {
		return false
	}
	c := &s.clients[a.i]
	if !m.can(s, c, a) {
		return false
	}
	*next = *s
	e.call.script = callNone
	e.wrong = ""
	if chance {
		next.faults--
	}
	m.take(next, &next.clients[a.i], a, e)
	m.check(next, e)
	return true
}

// can reports whether the step is possible.
func (m *model) can(s *modelState, c *modelClient, a modelStep) bool {
	quiet := c.call.script == callNone
	switch a.op {
	case opTick:
		// Time stops while a call is ttl ticks old or a client has several unread messages. This
		// bounds both delays.
		for i := range m.clients {
			if c := &s.clients[i]; c.call.age >= m.ttl || c.nmsgs > 1 {
				return false
			}
		}
		return true
	case opLate:
		return s.late.script != callNone
	case opForce:
		return s.srv.holder != 0
	case opLose:
		return s.srv.last != 0
	case opSwitchover:
		return slices.ContainsFunc(s.clients[:], func(c modelClient) bool { return c.subscription == subUp })
	case opWait, opTry:
		return c.phase == phaseIdle && int(c.used) < m.attempts && quiet && c.stray == 0
	case opRun, opFailover:
		return !quiet && !c.call.answered
	case opAnswer:
		return c.call.answered
	case opHear:
		return c.nmsgs > 0 && quiet && c.phase != phaseAsk
	case opSubscribe:
		return c.subscription == subNone && (c.phase == phaseWait || c.phase == phaseHold)
	case opNotice:
		return c.subscription == subBroken || c.subscription == subHalfOpen || c.subscription == subAtReplica
	case opAsk:
		return c.again && quiet
	case opBeat:
		return c.phase == phaseWait && !c.again && quiet && c.asked > 0 && m.bug != bugNoBeat
	case opRenew:
		return c.phase == phaseHold && quiet && c.belief < m.ttl
	case opRelease:
		return c.phase == phaseHold && quiet
	case opLeave:
		hasStrayGrant := c.phase == phaseIdle && c.stray != 0
		return quiet && (c.phase == phaseLeave || hasStrayGrant)
	case opResend:
		return c.call.answered && (c.call.script == callAcquire || c.call.script == callTry)
	case opGiveUp:
		return !quiet && (c.call.answered || s.late.script == callNone)
	case opCrash:
		return c.phase != phaseIdle && c.phase != phaseOff
	case opBreak, opBreakHalf:
		return c.subscription == subUp
	case opCancel:
		return c.phase == phaseWait && quiet
	}
	return false
}

// take executes step a, which must be possible in s.
func (m *model) take(s *modelState, c *modelClient, a modelStep, e *modelEffect) {
	i := int(a.i)
	switch a.op {
	case opTick:
		m.tick(s)
	case opLate:
		*e = modelEffect{}
		m.run(s, &s.late, e)
		s.late = modelCall{}
	case opForce:
		*e = modelEffect{}
		m.run(s, &modelCall{script: callForce}, e)
	case opLose:
		m.excuse(s, modelServer{})
		s.srv = modelServer{now: s.srv.now + modelJump}
		m.breakSubscriptions(s)
	case opSwitchover:
		for i := range s.clients {
			if c := &s.clients[i]; c.subscription == subUp {
				c.subscription = subAtReplica
			}
		}
	case opWait:
		c.phase = phaseAsk
		m.send(s, i, callAcquire)
	case opTry:
		c.phase = phaseTry
		m.send(s, i, callTry)
	case opRun:
		*e = modelEffect{}
		m.run(s, &c.call, e)
	case opFailover:
		m.failover(s, c, e)
	case opAnswer:
		m.answer(s, c, i, e)
	case opHear:
		m.hear(s, c, i)
	case opSubscribe:
		c.subscription = subUp
		c.again = c.again || c.phase == phaseWait
	case opNotice:
		c.subscription = subNone
	case opAsk:
		script := callAcquire
		if c.phase == phaseTry {
			script = callTry
		}
		m.send(s, i, script)
		c.call.again = true
		c.again = false
	case opBeat:
		m.send(s, i, callBeat)
	case opRenew:
		m.send(s, i, callRenew)
	case opRelease:
		c.phase = phaseRelease
		c.belief = 0
		c.fence = 0
		c.excuse = 0
		c.renewed = false
		m.send(s, i, callRelease)
	case opLeave:
		m.send(s, i, callLeave)
		if c.phase == phaseIdle {
			c.call.id = c.stray
		}
	case opResend:
		c.call.answered = false
		c.call.got = 0
		c.call.gotFence = 0
		c.call.gotPlace = 0
	case opGiveUp:
		m.giveUp(s, c)
	case opCrash:
		if c.call.script != callNone && !c.call.answered && s.late.script == callNone {
			s.late = c.call.abandoned()
		}
		*c = modelClient{phase: phaseOff, used: c.used}
	case opBreak, opBreakHalf:
		c.subscription = subBroken
		if a.op == opBreakHalf {
			c.subscription = subHalfOpen
		}
		c.msgs = [3]modelMessage{}
		c.nmsgs = 0
	case opCancel:
		c.leave()
	}
}

// check verifies the safety invariant. If a client believes that it holds the lock, the server must
// agree on the holder and the fence, for at least as long. A client is exempt until it learns of a
// forced release or a loss in a failover.
func (m *model) check(s *modelState, e *modelEffect) {
	for i := range m.clients {
		c := &s.clients[i]
		excused := c.excuses(c.fence)
		onlyExcused := excused && !c.renewed
		if c.belief == 0 || onlyExcused {
			continue
		}
		v := &s.srv
		wrongFence := v.fence != c.fence && !excused
		if v.holder != m.id(s, i) || v.ttl < c.belief || wrongFence {
			e.fail(fmt.Sprintf("client %d believes in fence %d for %d ticks", i, c.fence, c.belief))
		}
	}
}

// excuses reports whether the client may still believe that it holds fence. Earlier fences are
// excused too, because their grants may still be in transit.
func (c *modelClient) excuses(fence uint16) bool { return fence != 0 && fence <= c.excuse }

// fair returns the next step in a fault-free schedule, or false if all clients are done. In that
// schedule no new requests start, and holders release immediately.
func (m *model) fair(s *modelState) (modelStep, bool) {
	if s.late.script != callNone {
		return modelStep{op: opLate}, true
	}
	order := [...]modelOp{opRun, opAnswer, opHear, opLeave, opAsk, opNotice, opSubscribe, opRelease, opBeat}
	for _, op := range order {
		for i := range m.clients {
			if c := &s.clients[i]; m.can(s, c, modelStep{op, uint8(i)}) && c.phase != phaseOff {
				return modelStep{op, uint8(i)}, true
			}
		}
	}
	for i := range m.clients {
		if p := s.clients[i].phase; p != phaseIdle && p != phaseOff {
			return modelStep{op: opTick}, true
		}
	}
	return modelStep{}, false
}
