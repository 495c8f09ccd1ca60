package model_test

import (
	"slices"
	"strings"
	"testing"
)

// This fourth model is of a waiter that accepts a hand-over from its message alone. There is one server and one lock.
// Its other users are a client that always asks, and another library. A message may take any time to arrive.

const (
	relayTTL      = 3 // ticks
	relayClaim    = 1
	relayMaxFence = 4
	noTerm        = -1
)

// A relayFlaw leaves out one of the conditions under which the waiter accepts.
type relayFlaw string

const (
	flawNoEvidence   relayFlaw = "the evidence is not compared"
	flawLateTrust    relayFlaw = "the term may have been trusted only after the last acquisition"
	flawOldGrant     relayFlaw = "the fence is not compared"
	flawForeignFence relayFlaw = "a holder without a fence makes any grant look new"
	flawWholeLease   relayFlaw = "the waiter assumes a whole lease"
	flawNoVeto       relayFlaw = "the veto is not asked"
)

// The users of the lock, which index relayState.leases.
const (
	nobody = iota
	waiter
	rival
	foreigner
	elsewhere // a holder in the right Redis, if the waiter's host uses the wrong one
)

type relayMessage struct{ fence, span, term int8 } // fence is 0 for none

type relayState struct {
	// The server.
	term, termAge, lastFence int8
	holder, left, holdFence  int8
	isQueued                 bool

	// The waiter.
	trusted, queuedUnder   int8 // terms, or noTerm
	answerFence, answerAge int8 // of its last answer; the age is at most relayTTL
	message                relayMessage

	leases [elsewhere + 1]int8
}

func (s *relayState) tick() bool {
	s.termAge = min(s.termAge+1, relayTTL)
	s.answerAge = min(s.answerAge+1, relayTTL)
	s.left = max(s.left-1, 0)
	if s.left == 0 {
		s.holder = nobody
	}
	for user := waiter; user <= foreigner; user++ {
		s.leases[user] = max(s.leases[user]-1, 0)
	}
	return true
}

func (s *relayState) grant(user, span int8) bool {
	s.holder = user
	s.left = span
	s.holdFence = 0
	if user != foreigner {
		s.lastFence++
		s.holdFence = s.lastFence
	}
	return s.lastFence <= relayMaxFence
}

// acquire is a checked acquisition of a free lock. Only the foreigner ignores the queue.
func (s *relayState) acquire(user int8) bool {
	mayGrant := s.holder == nobody && s.termAge == relayTTL && (user == foreigner || !s.isQueued)
	s.leases[user] = relayTTL
	return mayGrant && s.grant(user, relayTTL)
}

func (s *relayState) release(user int8) bool {
	s.leases[user] = 0
	if s.holder == user {
		s.holder = nobody
	}
	return true
}

// handOver checks no term, like handover.lua. The waiter gets a whole lease or only its claim.
func (s *relayState) handOver(span int8) bool {
	possible := s.holder == nobody && s.isQueued && s.grant(waiter, span)
	s.isQueued = false
	s.message = relayMessage{s.holdFence, span, s.term}
	return possible
}

// ask is the waiter's acquisition. A young term refuses it, unless others hold the lock.
func (s *relayState) ask() bool {
	s.queuedUnder = noTerm
	switch {
	case s.leases[waiter] > 0 || s.leases[elsewhere] > 0:
		return false
	case s.holder == rival || s.holder == foreigner:
		s.isQueued = true
		s.queuedUnder = s.trusted
		s.answerFence = s.holdFence
		s.answerAge = 0
		return s.trusted == noTerm || s.trusted == s.term // the script would respond "changed"
	case s.termAge < relayTTL:
		s.holder = nobody
		return true
	}
	s.isQueued = false
	s.message = relayMessage{} // the request is no longer waiting
	s.answerAge = relayTTL
	s.leases[waiter] = relayTTL
	return s.grant(waiter, relayTTL)
}

// heartbeat gives the waiter a newer answer, without any check.
func (s *relayState) heartbeat() bool {
	s.answerFence = s.holdFence
	s.answerAge = 0
	return s.isQueued && s.holder != nobody
}

func (s *relayState) checkTerm() bool {
	s.trusted = noTerm
	if s.termAge == relayTTL {
		s.trusted = s.term
	}
	return true
}

// restart keeps the data.
func (s *relayState) restart() bool {
	s.term++
	s.termAge = 0
	return s.term <= 1
}

// restore loses the hold, but not the queue, as an old snapshot may.
func (s *relayState) restore() bool {
	s.holder = nobody
	return s.restart()
}

// findOtherRedis lets the waiter's host learn that the other hosts lock in another Redis.
func (s *relayState) findOtherRedis() bool {
	s.leases[elsewhere] = 1
	return s.leases == [len(s.leases)]int8{elsewhere: 1}
}

// accept has the rule of Client.spanOfHandOver and lease.Waiter.
func (s *relayState) accept(flaw relayFlaw) bool {
	m := s.message
	conditions := map[relayFlaw]bool{
		flawNoEvidence:   m.term == s.trusted,
		flawLateTrust:    s.queuedUnder == s.trusted,
		flawOldGrant:     m.fence > s.answerFence,
		flawForeignFence: s.answerFence != 0,
		flawNoVeto:       s.leases[elsewhere] == 0,
	}
	for condition, holds := range conditions {
		if !holds && condition != flaw {
			return false
		}
	}
	if flaw == flawWholeLease {
		m.span = relayTTL
	}
	s.leases[waiter] = m.span - s.answerAge
	s.message = relayMessage{}
	return m.fence != 0 && s.trusted != noTerm && s.leases[waiter] > 0
}

func (s *relayState) hasTwoHolders() bool {
	others := s.leases[rival] + s.leases[foreigner] + s.leases[elsewhere]
	return s.leases[waiter] > 0 && others > 0
}

// searchRelay visits every state, breadth first. It returns the steps to two holders, or nil, and how often the waiter
// has accepted a message.
func searchRelay(flaw relayFlaw) (trace []string, accepted int) {
	steps := []struct {
		name  string
		apply func(*relayState) bool
	}{
		{"accept", func(s *relayState) bool { return s.accept(flaw) }},
		{"tick", (*relayState).tick},
		{"rival acquires", func(s *relayState) bool { return s.acquire(rival) }},
		{"rival releases", func(s *relayState) bool { return s.release(rival) }},
		{"foreigner acquires", func(s *relayState) bool { return s.acquire(foreigner) }},
		{"foreigner releases", func(s *relayState) bool { return s.release(foreigner) }},
		{"hand over a whole lease", func(s *relayState) bool { return s.handOver(relayTTL) }},
		{"hand over a claim", func(s *relayState) bool { return s.handOver(relayClaim) }},
		{"ask", (*relayState).ask},
		{"heartbeat", (*relayState).heartbeat},
		{"check the term", (*relayState).checkTerm},
		{"restart", (*relayState).restart},
		{"restore a snapshot", (*relayState).restore},
		{"find another Redis", (*relayState).findOtherRedis},
	}
	type visit struct {
		state        relayState
		parent, step int
	}
	visits := []visit{{state: relayState{termAge: relayTTL, trusted: noTerm, queuedUnder: noTerm, answerAge: relayTTL}}}
	seen := map[relayState]bool{}
	for at := 0; at < len(visits); at++ {
		if visits[at].state.hasTwoHolders() {
			for ; at > 0; at = visits[at].parent {
				trace = slices.Insert(trace, 0, steps[visits[at].step].name)
			}
			return trace, accepted
		}
		for i, step := range steps {
			next := visits[at].state
			if !step.apply(&next) || seen[next] {
				continue
			}
			seen[next] = true
			visits = append(visits, visit{next, at, i})
			if step.name == "accept" {
				accepted++
			}
		}
	}
	return nil, accepted
}

func TestHandOverModelHasOneHolder(t *testing.T) {
	trace, accepted := searchRelay("")
	if trace != nil {
		t.Errorf("two holders overlap after: %s", strings.Join(trace, ", "))
	}
	if accepted == 0 {
		t.Error("the waiter never accepts a message, so the search proves nothing")
	}
}

func TestHandOverModelFindsTwoHoldersWithEachFlaw(t *testing.T) {
	for _, flaw := range []relayFlaw{flawNoEvidence, flawLateTrust, flawOldGrant, flawForeignFence, flawWholeLease, flawNoVeto} {
		trace, _ := searchRelay(flaw)
		t.Logf("if %s: %s", flaw, strings.Join(trace, ", "))
		if trace == nil {
			t.Errorf("if %s, the search finds only one holder, want two", flaw)
		}
	}
}
