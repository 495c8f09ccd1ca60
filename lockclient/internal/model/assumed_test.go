package model_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// This third model is of the default settings with a plain URL: one server is assumed, so no write waits for a
// replica. There is one lock and two clients, and either one server or a pair. As in the second model, no step
// has to happen, and a client may call any server that takes itself for a primary.
//
// A server of a pair never loses the count of its replicas. That is one of the documented limits.

const (
	pairTTL       = 3 // ticks
	pairFirstWait = 1
	pairFaults    = 3
)

// A pairFlaw is a deliberate departure from the rules for an assumed number of servers.
type pairFlaw string

const (
	flawIgnoredEviction  pairFlaw = "a term continues after an eviction"
	flawNoSuccessorRule  pairFlaw = "a successor needs no replicas"
	flawUnguardedRenewal pairFlaw = "a successor renews without replicas"
	flawNoFirstWait      pairFlaw = "the first term grants at once"
	flawSilentHolder     pairFlaw = "a holder does not object during the first wait"
	flawBackdates        pairFlaw = "a restarted server counts its pause from its start"
)

type pairServer struct {
	holder, left int8 // the lock's key, as in trioHold
	isReplica    bool
	termAge      int8 // noRecord, or at most pairTTL
	isFirst      bool // the term is marked as the first one
	hasTrace     bool // it has the record of some term
	hasRestarted bool // since the last record
	uptime       int8 // at most pairTTL
	ownsCount    bool // it has stored the count of replicas itself
}

type pairState struct {
	servers [2]pairServer
	leases  [2]int8
	faults  int8
}

type pairSearch struct {
	flaw    pairFlaw
	servers int

	// What has happened in some run.
	successorGranted, firstGranted bool
}

type pairStep struct {
	name  string
	apply func(s *pairState) bool
}

func (m *pairSearch) steps() []pairStep {
	steps := []pairStep{{"tick", m.tick}}
	add := func(apply func(s *pairState) bool, format string, args ...any) {
		steps = append(steps, pairStep{fmt.Sprintf(format, args...), apply})
	}
	for v := range m.servers {
		name := 'A' + rune(v)
		add(func(s *pairState) bool { return m.evict(s, v) }, "%c evicts", name)
		add(func(s *pairState) bool { return s.restart(v) }, "%c restarts from a snapshot", name)
		if m.servers == 1 {
			add(func(s *pairState) bool { return s.flush(v) }, "flush %c", name)
			add(func(s *pairState) bool { return s.restart(v) && s.forget(v) }, "%c restarts empty", name)
			add(func(s *pairState) bool { return s.replace(v) }, "a server that has run beside %c takes its address", name)
		} else {
			add(func(s *pairState) bool { return s.promote(v) }, "promote %c", name)
			add(func(s *pairState) bool { return s.follow(v) }, "%c follows", name)
			add(func(s *pairState) bool { return s.replicate(v) }, "%c catches up", name)
		}
		add(func(s *pairState) bool { return m.record(s, v, false) }, "a new client records at %c", name)
		add(func(s *pairState) bool { return m.record(s, v, true) }, "an old client checks at %c", name)
		for c := range 2 {
			add(func(s *pairState) bool { return m.acquire(s, c, v) }, "acquire %d at %c", c+1, name)
			add(func(s *pairState) bool { return m.renew(s, c, v) }, "renew %d at %c", c+1, name)
		}
	}
	for c := range 2 {
		add(func(s *pairState) bool { s.endRequest(c); return true }, "%d stops", c+1)
		for v := range m.servers {
			add(func(s *pairState) bool { return s.release(c, v) }, "release %d at %c", c+1, 'A'+rune(v))
		}
	}
	return steps
}

// isOutnumbered is successor.lua.
func (m *pairSearch) isOutnumbered(s *pairState, v int) bool {
	hasItsReplicas := m.servers == 1 || s.servers[1-v].isReplica
	return !s.servers[v].ownsCount && !hasItsReplicas && m.flaw != flawNoSuccessorRule
}

// record is term.lua, for a client that has seen an earlier term or for one that has not.
func (m *pairSearch) record(s *pairState, v int, knowsATerm bool) bool {
	server := &s.servers[v]
	if server.isReplica || m.isOutnumbered(s, v) {
		return false
	}
	server.ownsCount = true
	server.isFirst = server.isFirst && !knowsATerm
	if server.termAge != noRecord {
		return true
	}
	server.termAge = 0
	switch {
	case !server.hasTrace && !knowsATerm:
		server.isFirst = true
	case m.flaw == flawBackdates && server.hasRestarted && server.hasTrace:
		server.termAge = server.uptime
	}
	server.hasTrace = true
	server.hasRestarted = false
	return true
}

func (m *pairSearch) acquire(s *pairState, c, v int) bool {
	server := &s.servers[v]
	pause := int8(pairTTL)
	if server.isFirst {
		pause = pairFirstWait
	}
	if server.isFirst && m.flaw == flawNoFirstWait {
		pause = 0
	}
	if server.isReplica || m.isOutnumbered(s, v) || server.termAge < pause || server.holder != 0 || s.leases[c] > 0 {
		return false
	}
	m.successorGranted = m.successorGranted || v == 1
	m.firstGranted = m.firstGranted || server.isFirst && server.termAge < pairTTL
	s.extend(c, v)
	return true
}

func (m *pairSearch) renew(s *pairState, c, v int) bool {
	server := s.servers[v]
	isRefused := m.isOutnumbered(s, v) && m.flaw != flawUnguardedRenewal
	if server.isReplica || isRefused || server.holder != int8(c+1) || s.leases[c] == 0 {
		return false
	}
	s.extend(c, v)
	return true
}

func (s *pairState) extend(c, v int) {
	s.servers[v].holder = int8(c + 1)
	s.servers[v].left = pairTTL
	s.leases[c] = pairTTL
}

// tick does not end the first wait while a holder has yet to object, because its client checks more often.
func (m *pairSearch) tick(s *pairState) bool {
	for v := range s.servers {
		server := &s.servers[v]
		endsFirstWait := server.isFirst && server.termAge == pairFirstWait-1
		if endsFirstWait && s.leases != [2]int8{} && m.flaw != flawSilentHolder {
			return false
		}
		server.left = max(server.left-1, 0)
		if server.left == 0 {
			server.holder = 0
		}
		if server.termAge != noRecord {
			server.termAge = min(server.termAge+1, pairTTL)
		}
		server.uptime = min(server.uptime+1, pairTTL)
	}
	for c := range s.leases {
		if s.leases[c] == 1 {
			s.endRequest(c)
		}
		s.leases[c] = max(s.leases[c]-1, 0)
	}
	return true
}

// endRequest makes a client give up its lock. Its next request has another ID.
func (s *pairState) endRequest(c int) {
	s.leases[c] = 0
	for v := range s.servers {
		if s.servers[v].holder == int8(c+1) {
			s.servers[v].holder = orphan
		}
	}
}

func (s *pairState) release(c, v int) bool {
	possible := !s.servers[v].isReplica && s.servers[v].holder == int8(c+1)
	s.endRequest(c)
	s.servers[v].loseLock()
	return possible
}

func (v *pairServer) loseLock() {
	v.holder = 0
	v.left = 0
}

func (v *pairServer) endTerm() {
	v.termAge = noRecord
	v.isFirst = false
}

func (s *pairState) spendFault() bool {
	s.faults--
	return s.faults >= 0
}

func (m *pairSearch) evict(s *pairState, v int) bool {
	if m.flaw != flawIgnoredEviction {
		s.servers[v].endTerm()
	}
	s.servers[v].loseLock()
	return !s.servers[v].isReplica && s.spendFault()
}

// restart keeps the server's role.
func (s *pairState) restart(v int) bool {
	old := s.servers[v]
	s.servers[v] = pairServer{isReplica: old.isReplica, termAge: noRecord, hasTrace: old.hasTrace, hasRestarted: true}
	return s.spendFault()
}

// replace is a restart in which the new server has started long before the old one stops.
func (s *pairState) replace(v int) bool {
	possible := s.restart(v)
	s.servers[v].uptime = pairTTL
	return possible
}

func (s *pairState) forget(v int) bool {
	s.servers[v].loseLock()
	s.servers[v].endTerm()
	s.servers[v].hasTrace = false
	return true
}

func (s *pairState) flush(v int) bool { return s.forget(v) && s.spendFault() }

func (s *pairState) promote(v int) bool {
	wasReplica := s.servers[v].isReplica
	s.servers[v].isReplica = false
	return wasReplica && s.spendFault()
}

func (s *pairState) follow(v int) bool {
	possible := !s.servers[0].isReplica && !s.servers[1].isReplica
	s.servers[v].isReplica = true
	s.servers[v].ownsCount = false
	s.servers[v].endTerm()
	return possible
}

func (s *pairState) replicate(v int) bool {
	replica, primary := &s.servers[v], s.servers[1-v]
	replica.holder = primary.holder
	replica.left = primary.left
	return replica.isReplica
}

// search visits every state, breadth first. It returns the steps to two holders, or nil.
func (m *pairSearch) search() (trace []string, states int) {
	type visit struct {
		state        pairState
		parent, step int
	}
	primary := pairServer{termAge: pairTTL, hasTrace: true, uptime: pairTTL, ownsCount: true}
	replica := pairServer{isReplica: true, termAge: noRecord, hasTrace: true, uptime: pairTTL}
	visits := []visit{{state: pairState{servers: [2]pairServer{primary, replica}, faults: pairFaults}}}
	seen := map[pairState]bool{}
	steps := m.steps()
	for at := 0; at < len(visits); at++ {
		if leases := visits[at].state.leases; leases[0] > 0 && leases[1] > 0 {
			for ; at > 0; at = visits[at].parent {
				trace = slices.Insert(trace, 0, steps[visits[at].step].name)
			}
			return trace, len(visits)
		}
		for i, step := range steps {
			next := visits[at].state
			if step.apply(&next) && !seen[next] {
				seen[next] = true
				visits = append(visits, visit{next, at, i})
			}
		}
	}
	return nil, len(visits)
}

func TestAssumedModelHasOneHolder(t *testing.T) {
	lone, pair := &pairSearch{servers: 1}, &pairSearch{servers: 2}
	for _, m := range []*pairSearch{lone, pair} {
		trace, states := m.search()
		t.Logf("%d servers: %d states", m.servers, states)
		if trace != nil {
			t.Errorf("with %d servers, two holders overlap after: %s", m.servers, strings.Join(trace, ", "))
		}
	}
	if !lone.firstGranted || !pair.successorGranted {
		t.Errorf("a first term granted early: %v, a successor granted: %v; want both, or the search proves nothing",
			lone.firstGranted, pair.successorGranted)
	}
}

func TestAssumedModelFindsTwoHoldersWithEachFlaw(t *testing.T) {
	for flaw, servers := range map[pairFlaw]int{
		flawIgnoredEviction: 1, flawNoFirstWait: 1, flawSilentHolder: 1, flawBackdates: 1,
		flawNoSuccessorRule: 2, flawUnguardedRenewal: 2,
	} {
		trace, states := (&pairSearch{flaw: flaw, servers: servers}).search()
		t.Logf("if %s: %s", flaw, strings.Join(trace, ", "))
		if trace == nil {
			t.Errorf("if %s, the search finds one holder in all %d states, want two", flaw, states)
		}
	}
}
