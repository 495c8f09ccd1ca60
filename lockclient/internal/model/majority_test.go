package model_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/peerhq/peer/internal/testkit/slow"
)

// This second model is of Config.MajorityOf: one lock on three servers, and two clients.
//
// No step has to happen. So a server that is killed, paused or cut off is one that takes no step for a
// while, and a client may call any server that takes itself for a primary. A call runs as soon as it is
// sent, which gives its lease the longest reach; its confirmation and its reply may come at any time.
// The queue is left to the first model: here a free lock may be handed to either client.
//
// A fence is a server's time, and the clocks are taken to be close enough for the order of two grants.

const (
	trioTTL    = 2 // ticks
	trioGrants = 3 // bounds the search

	isPrimary = -1 // trioServer.follows
	noRecord  = -1 // trioServer.termAge
	orphan    = 3  // trioHold.holder: a request that has ended
)

// A trioHold is the lock's key.
type trioHold struct {
	holder int8 // client 1 or 2, orphan, or 0 if the lock is free
	left   int8 // ticks until it expires
	fence  int8
}

type trioServer struct {
	hold    trioHold
	follows int8
	// The rest describes a primary's term. A replica's copy of the record has an id that it loses
	// when it is promoted.
	termAge   int8 // ticks since the record was stored, at most trioTTL
	confirmed bool // a replica has confirmed a write of this term, so a client may record it
	replaced  bool // since then, another primary has had a write confirmed
	fullSyncs int8 // full syncs that no review has covered, at most 2
	leased    bool // a heartbeat has been confirmed recently
	promoted  bool // Sentinel has chosen it again during that lease, and no client has reviewed that
}

// A trioReply grants or renews the lock, and has not reached its client yet.
type trioReply struct {
	lease   int8 // ticks left of the lease that it gives; 0 if there is no reply
	fence   int8 // 0 for a renewal
	waitsAt int8 // 1 + the server at which it waits for a replica; 0 once it is confirmed
}

type trioClient struct {
	lease int8 // ticks for which it may rely on the lock
	reply trioReply
}

type trioState struct {
	servers  [3]trioServer
	clients  [2]trioClient
	granted  int8 // fence of the last grant on any server
	accepted int8 // fence of the last grant that a client has accepted
	transfer trioTransfer
	budget   trioBudget
}

// A trioBudget is what may still happen in a run.
type trioBudget struct {
	faults   int8 // promotions, restarts and flushes
	returns  int8 // of a replica to a replaced primary
	retries  int8 // full syncs that a failing replica begins and never finishes
	switches int8 // planned ones, see transfer_test.go
}

// A trioFlaw is a deliberate departure from the rules or their conditions.
type trioFlaw string

const (
	flawUnconfirmedGrant   trioFlaw = "a grant counts without a confirmation"
	flawUnconfirmedRenewal trioFlaw = "a renewal counts without a confirmation"
	flawNoPause            trioFlaw = "a new primary grants at once"
	flawShortPause         trioFlaw = "a new primary waits one tick too few"
	flawEarlyRecord        trioFlaw = "a term is recorded before its confirmation"
	flawTrustedHandOver    trioFlaw = "a hand-over message is a grant, once a replica confirms it"
	flawNoReview           trioFlaw = "a term continues after any full sync"
	flawSyncDuringWait     trioFlaw = "the full syncs are counted before the WAIT"
	flawOldSnapshot        trioFlaw = "a replica returns to a replaced primary without a full sync"
	flawQuickReturn        trioFlaw = "a replica returns to a replaced primary during its lease, without a promotion"
	flawUncountedPromotion trioFlaw = "a heartbeat is trusted after a promotion"
	flawEarlyHeartbeat     trioFlaw = "a heartbeat is confirmed before the review"
)

// A trioScript is a script that a client runs on a primary.
type trioScript string

const (
	scriptAcquire  trioScript = "acquire"
	scriptRenew    trioScript = "renew"
	scriptHandOver trioScript = "hand over"
	scriptRecord   trioScript = "record"
)

// A trioCall is a script with all that its result depends on.
type trioCall struct {
	script  trioScript
	client  int8
	hold    trioHold
	termAge int8
}

// The answers of the scripts.
const (
	answerYes        = "yes"
	answerNo         = "no"
	answerPaused     = "paused"
	answerUnrecorded = "unrecorded"
)

type trioResult struct {
	answer  string
	hold    trioHold
	termAge int8
}

// run models the scripts. A new grant gets the fence next.
func (c trioCall) run(next int8, flaw trioFlaw) trioResult {
	r := trioResult{answerNo, c.hold, c.termAge}
	pause := int8(trioTTL)
	switch flaw {
	case flawNoPause:
		pause = noRecord
	case flawShortPause:
		pause--
	}
	free := c.hold.holder == 0
	own := c.hold.holder == c.client
	mayAcquire := c.script == scriptAcquire && (free || own)
	switch {
	case c.script == scriptRecord:
		r.answer = answerYes
		r.termAge = max(c.termAge, 0)
	case mayAcquire && c.termAge < pause && c.termAge == noRecord:
		r.answer = answerUnrecorded
		r.hold = trioHold{} // a refused request gives up its own hold
	case mayAcquire && c.termAge < pause:
		r.answer = answerPaused
		r.hold = trioHold{}
	case free && c.script != scriptRenew: // a hand-over does not look at the term
		r.answer = answerYes
		r.hold = trioHold{c.client, trioTTL, next}
	case own && c.script != scriptHandOver:
		r.answer = answerYes
		r.hold.left = trioTTL
	}
	return r
}

// A trioStep changes a state, and reports whether it is possible there.
type trioStep struct {
	name  string
	apply func(s *trioState) bool
}

// A trioSearch explores the model.
type trioSearch struct {
	flaw       trioFlaw
	heartbeats bool

	states       int
	calls        map[trioCall]bool // all that were made
	violation    string
	trace        []string // the steps to the violation
	resumed      bool     // a promoted replica's grant was confirmed
	continued    bool     // a term has continued after a full sync
	returned     bool     // a replaced primary's grant was confirmed
	outlasted    bool     // a grant's WAIT has outlasted a sync of a failing replica
	switchedBack bool     // a replica has returned to a primary that Sentinel chose again during its lease
	transferred  bool     // a switch has passed on an old term while the lock was held
}

func (m *trioSearch) steps() []trioStep {
	steps := []trioStep{{"tick", (*trioState).tick}}
	add := func(apply func(s *trioState) bool, format string, args ...any) {
		steps = append(steps, trioStep{fmt.Sprintf(format, args...), apply})
	}
	for v := range int8(3) {
		server := 'A' + rune(v)
		add(func(s *trioState) bool { return s.promote(v) }, "promote %c", server)
		add(func(s *trioState) bool { return s.switchBack(v) }, "Sentinel switches back to %c", server)
		add(func(s *trioState) bool { return m.reviewPromotion(s, v) }, "review the promotion at %c", server)
		add(func(s *trioState) bool { return m.restartEmpty(s, v) }, "restart %c", server)
		add(func(s *trioState) bool { return m.review(s, v) }, "review at %c", server)
		add(func(s *trioState) bool { return m.failSync(s, v) }, "%c fails a sync", server)
		add(func(s *trioState) bool { return m.confirmHeartbeat(s, v) }, "%c confirms a heartbeat", server)
		add(func(s *trioState) bool { return m.exportTerm(s, v) }, "a switch begins at %c", server)
		add(func(s *trioState) bool { return m.importTerm(s, v) }, "transfer the term to %c", server)
		add(func(s *trioState) bool { return s.flush(v) }, "flush %c", server)
		add(func(s *trioState) bool { return m.replicate(s, v) }, "%c catches up", server)
		add(func(s *trioState) bool { return s.releaseOrphan(v) }, "release at %c", server)
		add(func(s *trioState) bool { return m.call(s, scriptRecord, 1, v) }, "record at %c", server)
		for primary := range int8(3) {
			add(func(s *trioState) bool { return m.follow(s, v, primary) }, "%c follows %c", server, 'A'+rune(primary))
		}
		for _, script := range []trioScript{scriptAcquire, scriptRenew, scriptHandOver} {
			for client := int8(1); client <= 2; client++ {
				add(func(s *trioState) bool { return m.call(s, script, client, v) }, "%s %d at %c", script, client, server)
			}
		}
	}
	for client := int8(1); client <= 2; client++ {
		add(func(s *trioState) bool { return m.receive(s, client) }, "%d gets its reply", client)
		add(func(s *trioState) bool { s.endRequest(client); return true }, "%d stops", client)
	}
	return steps
}

// call runs a script for client on the server v. Its reply replaces any that the client still awaits.
func (m *trioSearch) call(s *trioState, script trioScript, client, v int8) bool {
	server := &s.servers[v]
	c := &s.clients[client-1]
	possible := (c.lease > 0) == (script == scriptRenew)
	if script == scriptRecord {
		possible = server.confirmed || m.flaw == flawEarlyRecord
	}
	if !possible || server.follows != isPrimary {
		return false
	}
	call := trioCall{script, client, server.hold, server.termAge}
	m.calls[call] = true
	result := call.run(s.granted+1, m.flaw)
	if result.answer == answerYes {
		s.transfer.recordWrite(v)
	}
	server.hold = result.hold
	if server.termAge == noRecord { // a new record covers the full syncs so far
		server.fullSyncs = 0
	}
	server.termAge = result.termAge
	s.granted = max(s.granted, result.hold.fence)

	reply := trioReply{lease: trioTTL, fence: result.hold.fence, waitsAt: v + 1}
	switch {
	case result.answer == answerUnrecorded, result.answer == answerPaused:
		// The client has given up its earlier request. Nor can that request be the later one to run, on a
		// promoted server that has the grant: the promotion closes its connection.
		reply = trioReply{}
	case result.answer != answerYes, script == scriptRecord:
		reply = c.reply
	case script == scriptHandOver && m.flaw != flawTrustedHandOver: // a hint, and a client may ask at any time
		reply = c.reply
	case script == scriptRenew && m.flaw == flawUnconfirmedRenewal:
		reply = trioReply{lease: trioTTL}
	case script == scriptRenew:
		reply.fence = 0
	case m.flaw == flawUnconfirmedGrant:
		reply.waitsAt = 0
	case server.fullSyncs > 0, server.promoted && m.flaw != flawUncountedPromotion:
		reply = trioReply{}
	}
	c.reply = reply
	return s.granted <= trioGrants
}

// replicate gives the replica v all that its primary has, which confirms that primary's writes.
func (m *trioSearch) replicate(s *trioState, v int8) bool {
	from := s.servers[v].follows
	if from == isPrimary {
		return false
	}
	s.servers[v].hold = s.servers[from].hold
	s.transfer.recordCopy(v, from)
	if primary := &s.servers[from]; primary.follows == isPrimary {
		primary.confirmed = true
		for i := range s.servers {
			other := &s.servers[i]
			other.replaced = other.replaced || other.confirmed && other != primary
		}
	}
	for i := range s.clients {
		if reply := &s.clients[i].reply; reply.waitsAt == from+1 {
			reply.waitsAt = 0
			m.resumed = m.resumed || from != 0 && reply.fence != 0
			m.returned = m.returned || s.servers[from].replaced && reply.fence != 0
		}
	}
	return true
}

// beginFullSync counts a full sync at the server v. The count that follows each WAIT there will refuse its
// grant. A renewal needs no such check: its client stops before a successor's pause is over.
func (m *trioSearch) beginFullSync(s *trioState, v int8) {
	server := &s.servers[v]
	s.transfer.synced = s.transfer.synced || s.transfer.isOldPrimary(v)
	promotionCounts := server.promoted && m.flaw != flawUncountedPromotion
	covered := server.leased && !promotionCounts
	if server.termAge == noRecord || covered || m.flaw == flawNoReview {
		return
	}
	server.fullSyncs = min(server.fullSyncs+1, 2)
	for i := range s.clients {
		reply := &s.clients[i].reply
		if reply.waitsAt == v+1 && reply.fence != 0 && m.flaw != flawSyncDuringWait {
			*reply = trioReply{}
		}
	}
}

// failSync makes the replica v begin a full sync, and drop it.
func (m *trioSearch) failSync(s *trioState, v int8) bool {
	from := s.servers[v].follows
	s.budget.retries--
	if from == isPrimary || s.budget.retries < 0 {
		return false
	}
	m.beginFullSync(s, from)
	for _, c := range s.clients {
		m.outlasted = m.outlasted || c.reply.waitsAt == from+1 && c.reply.fence != 0 && s.servers[from].leased
	}
	return true
}

// confirmHeartbeat lets the replica v acknowledge a heartbeat of its primary. That needs a reviewed term.
// Only a run with a failing replica has heartbeats, but there they may begin at any time.
func (m *trioSearch) confirmHeartbeat(s *trioState, v int8) bool {
	from := s.servers[v].follows
	if from == isPrimary || !m.heartbeats {
		return false
	}
	primary := &s.servers[from]
	reviewed := primary.fullSyncs == 0 || m.flaw == flawEarlyHeartbeat
	primary.leased = true
	primary.fullSyncs = 0
	return reviewed && primary.termAge != noRecord
}

// review ends the term of the server v unless it has more replicas than it has had full syncs.
func (m *trioSearch) review(s *trioState, v int8) bool {
	server := &s.servers[v]
	if server.fullSyncs == 0 {
		return false
	}
	stayed := -server.fullSyncs
	for _, other := range s.servers {
		if other.follows == v {
			stayed++
		}
	}
	server.fullSyncs = 0
	if stayed < 1 {
		server.termAge = noRecord
	}
	m.continued = m.continued || stayed >= 1
	return true
}

// reviewPromotion ends the lease of the server v.
func (m *trioSearch) reviewPromotion(s *trioState, v int8) bool {
	server := &s.servers[v]
	if !server.promoted || m.flaw == flawUncountedPromotion {
		return false
	}
	server.endLease()
	return true
}

func (v *trioServer) endLease() {
	v.leased = false
	v.promoted = false
}

// receive gives client its confirmed reply, and checks the promise.
func (m *trioSearch) receive(s *trioState, client int8) bool {
	c := &s.clients[client-1]
	reply := c.reply
	if reply.lease == 0 || reply.waitsAt != 0 {
		return false
	}
	c.lease = max(c.lease, reply.lease)
	c.reply = trioReply{}
	switch {
	case s.clients[0].lease > 0 && s.clients[1].lease > 0:
		m.violation = "two holders overlap"
	case reply.fence != 0 && reply.fence <= s.accepted:
		m.violation = "a fence did not rise"
	}
	s.accepted = max(s.accepted, reply.fence)
	return true
}

// endRequest makes client give up its lock or its attempt. Its next request has another ID.
func (s *trioState) endRequest(client int8) {
	s.clients[client-1] = trioClient{}
	for i := range s.servers {
		if hold := &s.servers[i].hold; hold.holder == client {
			*hold = trioHold{holder: orphan, left: hold.left}
		}
	}
}

// releaseOrphan is the release of a request that has ended. It may arrive late, or never.
func (s *trioState) releaseOrphan(v int8) bool {
	server := &s.servers[v]
	possible := server.follows == isPrimary && server.hold.holder == orphan
	server.hold = trioHold{}
	s.transfer.recordWrite(v)
	return possible
}

func (s *trioState) tick() bool {
	for i := range s.servers {
		server := &s.servers[i]
		server.hold.left--
		if server.hold.left <= 0 {
			server.hold = trioHold{}
		}
		if server.termAge != noRecord {
			server.termAge = min(server.termAge+1, trioTTL)
		}
	}
	for i := range s.clients {
		c := &s.clients[i]
		c.reply.lease--
		if c.reply.lease <= 0 {
			c.reply = trioReply{}
		}
		if c.lease == 1 {
			s.endRequest(int8(i + 1))
		}
		c.lease = max(c.lease-1, 0)
	}
	return true
}

// changeRole ends the term of the server v, and with it every WAIT there. The server keeps its data.
func (s *trioState) changeRole(v, follows int8) {
	s.servers[v] = trioServer{hold: s.servers[v].hold, follows: follows, termAge: noRecord}
	s.endWaits(v)
}

// endWaits drops the replies that wait for a replica at the server v.
func (s *trioState) endWaits(v int8) {
	for i := range s.clients {
		if reply := &s.clients[i].reply; reply.waitsAt == v+1 {
			*reply = trioReply{}
		}
	}
}

func (s *trioState) spendFault() bool {
	s.budget.faults--
	return s.budget.faults >= 0
}

func (s *trioState) promote(v int8) bool {
	wasReplica := s.servers[v].follows != isPrimary
	s.changeRole(v, isPrimary)
	s.transfer.recordPromotion(v)
	return wasReplica && s.spendFault()
}

// switchBack is Sentinel's promotion of the replaced primary v, which was never demoted. It keeps its id and
// its term, but loses its clients' connections. The promotion matters only during a lease.
func (s *trioState) switchBack(v int8) bool {
	server := &s.servers[v]
	server.promoted = true
	s.endWaits(v)
	return server.replaced && server.leased
}

// restartEmpty keeps the role of the server v.
func (m *trioSearch) restartEmpty(s *trioState, v int8) bool {
	follows := s.servers[v].follows
	if follows != isPrimary {
		m.beginFullSync(s, follows)
	}
	s.changeRole(v, follows)
	s.servers[v].hold = trioHold{}
	s.transfer.recordRestart(v)
	return s.spendFault()
}

// flush leaves the replication id, so a client that has had it confirmed may still record it.
func (s *trioState) flush(v int8) bool {
	server := &s.servers[v]
	server.hold = trioHold{}
	server.termAge = noRecord
	server.fullSyncs = 0
	server.endLease()
	s.transfer.recordFlush(v)
	return server.follows == isPrimary && s.spendFault()
}

// follow makes v a replica of primary. Both other servers of a replaced primary have had another
// replication id since, so they need a full sync. Any other sync is taken to be partial.
func (m *trioSearch) follow(s *trioState, v, primary int8) bool {
	target := s.servers[primary]
	if v == primary || s.servers[v].follows == primary || target.follows != isPrimary {
		return false
	}
	if target.replaced {
		s.budget.returns--
	}
	byHand := target.replaced && !target.promoted
	if byHand && m.flaw != flawQuickReturn { // the operator waits longer than a lease lasts
		s.servers[primary].leased = false
	}
	m.switchedBack = m.switchedBack || target.promoted
	if target.replaced && m.flaw != flawOldSnapshot {
		m.beginFullSync(s, primary)
	}
	s.changeRole(v, primary)
	s.transfer.recordFollow(v, primary)
	return s.budget.returns >= 0
}

// searchTrio visits, breadth first, every state within budget. It stops at the first violation.
func searchTrio(budget trioBudget, flaw trioFlaw) *trioSearch {
	m := &trioSearch{flaw: flaw, heartbeats: budget.retries > 0, calls: map[trioCall]bool{}}
	type visit struct {
		state        trioState
		parent, step int32
	}
	replica := trioServer{termAge: noRecord}
	start := trioState{servers: [3]trioServer{{follows: isPrimary, termAge: trioTTL, confirmed: true}, replica, replica}, budget: budget}
	visits := []visit{{state: start}}
	seen := map[trioState]bool{start: true}
	steps := m.steps()
	var next trioState
	for at := 0; at < len(visits) && m.violation == ""; at++ {
		for i, step := range steps {
			next = visits[at].state
			isNew := step.apply(&next) && next != visits[at].state && !(budget.switches > 0 && m.isNeedless(&next)) && !seen[next]
			if isNew || m.violation != "" {
				seen[next] = true
				visits = append(visits, visit{next, int32(at), int32(i)})
			}
			if m.violation != "" {
				break
			}
		}
	}
	m.states = len(visits)
	for at := int32(len(visits) - 1); at > 0 && m.violation != ""; at = visits[at].parent {
		m.trace = slices.Insert(m.trace, 0, steps[visits[at].step].name)
	}
	return m
}

func (m *trioSearch) String() string {
	if m.violation == "" {
		return fmt.Sprintf("no violation in %d states", m.states)
	}
	return fmt.Sprintf("%s after: %s (%d states)", m.violation, strings.Join(m.trace, ", "), m.states)
}

// soundTrio is searched once for all tests.
var soundTrio = sync.OnceValue(func() *trioSearch { return searchTrio(trioBudget{faults: 1, returns: 1}, "") })

func TestMajorityModelHasOneHolderAndRisingFences(t *testing.T) {
	slow.Simulation(t)
	m := soundTrio()
	t.Log(m)
	if m.violation != "" {
		t.Errorf("the rules do not keep the promise: %v", m)
	} else if !m.resumed || !m.continued || !m.returned {
		t.Errorf("a promoted replica granted: %v, a term outlasted a full sync: %v, a former primary granted: %v; want all, or the search proves nothing",
			m.resumed, m.continued, m.returned)
	}
}

func TestMajorityModelHoldsThroughLongerRuns(t *testing.T) {
	slow.LargeSimulation(t)
	for _, budget := range []trioBudget{{faults: 2}, {faults: 1, returns: 3}} {
		m := searchTrio(budget, "")
		t.Logf("with %+v: %v", budget, m)
		if m.violation != "" {
			t.Errorf("with %+v, the rules do not keep the promise: %v", budget, m)
		}
	}
}

func TestMajorityModelHoldsWithAReplicaThatKeepsSyncing(t *testing.T) {
	slow.LargeSimulation(t)
	budget := trioBudget{faults: 1, returns: 1, retries: 1}
	m := searchTrio(budget, "")
	t.Log(m)
	if m.violation != "" {
		t.Errorf("the rules do not keep the promise: %v", m)
	} else if !m.outlasted || !m.switchedBack {
		t.Errorf("a grant outlasted a failed sync: %v, Sentinel switched back during a lease: %v; want both, or the search proves nothing",
			m.outlasted, m.switchedBack)
	}
	for _, flaw := range []trioFlaw{flawQuickReturn, flawEarlyHeartbeat, flawUncountedPromotion} {
		m := searchTrio(budget, flaw)
		t.Logf("if %s: %v", flaw, m)
		if m.violation != "two holders overlap" {
			t.Errorf("if %s, the search finds %v; want two holders", flaw, m)
		}
	}
}

// Each part of the rules is needed, and so is the condition on replicas.
func TestMajorityModelFindsEachFlaw(t *testing.T) {
	slow.Simulation(t)
	for _, flaw := range []trioFlaw{
		flawUnconfirmedGrant, flawUnconfirmedRenewal, flawNoPause, flawShortPause, flawEarlyRecord, flawTrustedHandOver,
		flawNoReview, flawSyncDuringWait, flawOldSnapshot,
	} {
		m := searchTrio(trioBudget{faults: 1, returns: 1}, flaw)
		t.Logf("if %s: %v", flaw, m)
		if m.violation != "two holders overlap" {
			t.Errorf("if %s, the search finds %v; want two holders", flaw, m)
		}
	}
}
