package model_test

// A modelEffect records a step's effect on the server, for replay and coverage.
type modelEffect struct {
	call        modelCall // script callNone: nothing ran
	position    int
	ttl         uint8 // ticks left of the hold in the answer; 0 for none
	holder      uint8
	fence       uint16
	pushes      [4]modelPush
	npushes     int
	dead        int  // waiters skipped because their claim had expired
	unheard     int  // waiters skipped because they had no subscriber
	incremented bool // the fence was incremented instead of taken from the clock
	existed     bool // the request was already queued
	before      modelBefore
	granted     uint8
	failover    bool
	wrong       string // the invariant that broke
}

type modelPush struct {
	modelMessage
	heard bool
}

// A modelBefore classifies the state before a script runs. The lock is free (0), held by the caller
// (1, or 2 if partly expired), held by another client (3), or reserved after data loss (4). The
// caller's queue record is absent (0), fresh (1), older (2) or expired (3).
type modelBefore struct{ hold, record int8 }

func (m *model) before(v *modelServer, id uint8) (b modelBefore) {
	switch {
	case v.holder == 0:
	case v.holder == modelNobody:
		b.hold = 4
	case v.holder != id:
		b.hold = 3
	case v.ttl < m.ttl:
		b.hold = 2
	default:
		b.hold = 1
	}
	if id == 0 {
		return b
	}
	switch w := v.queue[id-1]; {
	case w.place == 0:
	case w.left == m.claim:
		b.record = 1
	case w.left > 0:
		b.record = 2
	default:
		b.record = 3
	}
	return b
}

// A modelClass groups script runs that behave alike, for coverage.
type modelClass struct {
	before                                             modelBefore
	script                                             modelScript
	got                                                int16
	again, placed, existed, subscribed, raised, missed bool
	granted                                            int8 // 1 for the caller, 2 for another client
	dead, unheard, position                            int8
	grants, losses                                     [2]int8 // unheard, heard
}

func (e *modelEffect) class() modelClass {
	c := modelClass{
		before: e.before, script: e.call.script, got: e.call.got, again: e.call.again, placed: e.call.place != 0, existed: e.existed,
		subscribed: e.call.subscribed, raised: e.incremented, missed: e.failover, dead: int8(e.dead), unheard: int8(e.unheard), position: int8(e.position),
	}
	switch e.granted {
	case 0:
	case e.call.id:
		c.granted = 1
	default:
		c.granted = 2
	}
	for _, p := range e.pushes[:e.npushes] {
		to := &c.grants
		if p.lost {
			to = &c.losses
		}
		if p.heard {
			to[1]++
		} else {
			to[0]++
		}
	}
	return c
}
