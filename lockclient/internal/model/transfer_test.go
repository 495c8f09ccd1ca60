package model_test

import (
	"testing"

	"github.com/peerhq/peer/internal/testkit/slow"
)

// This file adds a planned switch to the model of majority_test.go. Nothing pauses the old primary's writes,
// because the proof must not depend on that. The clocks agree, so check 4 is left out.

// A trioTransfer is what a switch can learn from the servers once it has read the old primary's term. It is zero
// before and after the switch.
type trioTransfer struct {
	old     int8 // 1 + the old primary
	age     int8
	synced  bool // the old primary has begun a full sync
	servers [3]struct {
		history int8 // oldHistory, otherHistory, or straightTo + the promoted server
		marked  bool // it has the marker
		behind  bool // it lacks a write of the old primary
	}
}

// The values of history stand for a server's two replication ids.
const (
	otherHistory = iota
	oldHistory   // its first id is the old primary's
	straightTo   // its second id is the old primary's
)

const (
	flawCrookedMajority trioFlaw = "a term is transferred although no majority has come straight from the old primary"
	flawThirdPrimary    trioFlaw = "a term is transferred to any successor that has all writes of the old primary"
	flawNoMarker        trioFlaw = "a term is transferred without the marker"
	flawUnreviewedTerm  trioFlaw = "a term is transferred although a full sync has put it in doubt"
	flawLostAge         trioFlaw = "a young term is transferred as an old one"
)

func (t *trioTransfer) isOldPrimary(v int8) bool {
	return t.old == v+1 && t.servers[v].history == oldHistory
}

// exportTerm begins a switch at the server v. The promotion that follows is not counted as a fault.
func (m *trioSearch) exportTerm(s *trioState, v int8) bool {
	server := s.servers[v]
	isReviewed := server.fullSyncs == 0 || m.flaw == flawUnreviewedTerm
	if s.budget.switches == 0 || server.follows != isPrimary || server.termAge == noRecord || !isReviewed {
		return false
	}
	s.budget.switches--
	s.budget.faults++
	s.transfer = trioTransfer{old: v + 1, age: server.termAge}
	if m.flaw == flawLostAge {
		s.transfer.age = trioTTL
	}
	for i, other := range s.servers {
		if int8(i) == v || other.follows == v {
			s.transfer.servers[i].history = oldHistory
		}
	}
	s.transfer.servers[v].marked = true
	s.transfer.recordWrite(v)
	return true
}

// importTerm ends a switch at the server v. Of three servers, the old primary and v are the majority.
func (m *trioSearch) importTerm(s *trioState, v int8) bool {
	t := s.transfer
	old := t.old - 1
	if t.old == 0 || s.servers[v].follows != isPrimary || s.servers[old].follows != v {
		return false
	}
	isStraight := t.servers[v].history == straightTo+v && t.servers[old].history == straightTo+v
	switch m.flaw {
	case flawCrookedMajority:
		isStraight = true
	case flawThirdPrimary:
		isStraight = t.servers[v].history == straightTo+v && !t.servers[v].behind
	}
	isMarked := t.servers[v].marked || m.flaw == flawNoMarker
	if t.synced || !isStraight || !isMarked {
		return false
	}
	m.transferred = m.transferred || t.age == trioTTL && s.servers[v].hold.holder != 0
	s.transfer = trioTransfer{}
	s.servers[v].termAge = t.age
	s.servers[v].fullSyncs = 0
	return m.replicate(s, old)
}

// isNeedless reports whether a search with a switch may leave s out, which it must to fit in memory. Either s is
// the mirror image of another state, or the switch can no longer transfer the term. It is then an ordinary
// failover, which TestMajorityModelHoldsThroughLongerRuns covers.
func (m *trioSearch) isNeedless(s *trioState) bool {
	t := &s.transfer
	wasPromoted := false
	for i, server := range s.servers {
		if server.hold.fence == 1 && server.hold.holder == 2 { // let client 1 be first
			return true
		}
		wasPromoted = wasPromoted || t.servers[i].history >= straightTo
	}
	switch {
	case t.old == 0:
		return false
	case t.synced:
		return true
	case t.old == 1 && t.servers[2].history == straightTo+2 && s.servers[1].follows == 0: // let B be promoted first
		return true
	case m.flaw == flawCrookedMajority, m.flaw == flawThirdPrimary:
		return false
	}
	return t.servers[t.old-1].history == otherHistory || !wasPromoted && s.budget.faults == 0
}

func (t *trioTransfer) recordWrite(v int8) {
	for i := range t.servers {
		if t.isOldPrimary(v) && int8(i) != v {
			t.servers[i].behind = true
		}
	}
}

func (t *trioTransfer) recordCopy(v, from int8) {
	t.servers[v].marked = t.servers[from].marked
	t.servers[v].behind = t.servers[from].behind
}

func (t *trioTransfer) recordFlush(v int8) {
	t.servers[v].marked = false
	t.recordWrite(v)
}

func (t *trioTransfer) recordRestart(v int8) {
	t.servers[v].marked = false
	t.servers[v].history = otherHistory
}

func (t *trioTransfer) recordPromotion(v int8) {
	if history := &t.servers[v].history; *history == oldHistory {
		*history = straightTo + v
	} else {
		*history = otherHistory
	}
}

// recordFollow gives v the ids that it gets from primary. The old primary needs a full sync unless primary has
// all its writes.
func (t *trioTransfer) recordFollow(v, primary int8) {
	history := &t.servers[v].history
	target := t.servers[primary]
	isAhead := t.isOldPrimary(v) && target.behind
	switch {
	case t.isOldPrimary(primary):
		t.synced = t.synced || *history != oldHistory
		*history = oldHistory
	case target.history == straightTo+primary && *history == oldHistory && !isAhead:
		*history = target.history
	case *history != target.history:
		*history = otherHistory
	}
}

func wantSafeTransfers(t *testing.T, budget trioBudget) {
	m := searchTrio(budget, "")
	t.Logf("with %+v: %v", budget, m)
	if m.violation != "" {
		t.Errorf("with %+v, a transfer does not keep the promise: %v", budget, m)
	} else if !m.transferred {
		t.Errorf("with %+v, no old term was transferred while the lock was held, so the search proves nothing", budget)
	}
}

func wantTwoHolders(t *testing.T, budget trioBudget, flaws ...trioFlaw) {
	for _, flaw := range flaws {
		m := searchTrio(budget, flaw)
		t.Logf("if %s: %v", flaw, m)
		if m.violation != "two holders overlap" {
			t.Errorf("if %s, the search finds %v; want two holders", flaw, m)
		}
	}
}

func TestMajorityModelTransfersATermOnlyThroughAStraightMajority(t *testing.T) {
	slow.Simulation(t)
	wantSafeTransfers(t, trioBudget{switches: 1})
	wantTwoHolders(t, trioBudget{switches: 1}, flawCrookedMajority)
}

func TestMajorityModelTransfersATermBesideAFault(t *testing.T) {
	slow.LargeSimulation(t)
	budget := trioBudget{switches: 1, faults: 1}
	wantSafeTransfers(t, budget)
	wantTwoHolders(t, budget, flawThirdPrimary, flawNoMarker, flawLostAge)
	budget.returns = 1
	wantTwoHolders(t, budget, flawUnreviewedTerm)
}
