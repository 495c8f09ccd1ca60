package cluster

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/peerhq/peer/cluster/internal/core"
	"github.com/peerhq/peer/cluster/internal/text"
	"github.com/peerhq/peer/cluster/internal/wire"
)

// publishGapPerMember is the least time between two Views for each member: copying a View of
// 10,000 members takes a millisecond, and 20 a second are enough. In a small cluster
// every change is visible at once.
const publishGapPerMember = 5 * time.Microsecond

// ackRefreshInterval is how often the heartbeats in acks are refreshed.
const ackRefreshInterval = time.Second

// maxEvents bounds the events that wait for OnEvent. The largest table causes half as many at
// once.
const maxEvents = 1 << 16

// publisher shows what the owner knows: first the View, then its events, so that the View shows
// an event before OnEvent is called.
type publisher struct {
	*env
	fallback *tcpFallback
	onView   func(unsaved bool) // called after each View; unsaved says that the data directory is outdated

	ack           atomic.Pointer[wire.Ack]
	joined        atomic.Bool   // see Stats.Joined
	droppedEvents atomic.Uint64 // events for which queue had no room

	// Used only by the owner of the core.
	core        *core.Core
	table       map[Instance]Member
	pulses      map[core.ID]*pulse
	index       uint64
	pending     []Event
	lastMembers []Member         // the members of the last View; immutable
	changed     []memberKey      // the members that have changed since the last View
	needsEvent  bool             // a change since the last event has no event of its own
	publishedAt time.Duration    // when the last View was
	delayed     <-chan time.Time // nil unless a View is due later

	mu          sync.Mutex
	viewChanged chan struct{} // closed, and replaced, when a View is published
	queue       []Event
}

// nextView returns a channel that is closed when the next View is published.
func (pb *publisher) nextView() <-chan struct{} {
	pb.mu.Lock()
	defer pb.mu.Unlock()
	return pb.viewChanged
}

// applyChange applies one change from the core to the table, and emits its event.
func (pb *publisher) applyChange(ch core.Change) {
	id := Instance(ch.Peer)
	info, shown := pb.core.Shown(ch.Peer)
	if !shown {
		old, known := pb.table[id]
		if !known {
			return
		}
		pb.fallback.setTCPRequested(old.Addr, false)
		delete(pb.table, id)
		delete(pb.pulses, ch.Peer)
		pb.changed = append(pb.changed, memberKey{old.Name, id})
		if ch.Kind == core.Dropped {
			pb.emit(Event{Type: Forgot, Member: old, Before: old})
		} else {
			pb.needsEvent = true // the event about the new instance is enough
		}
		return
	}
	m := pb.member(info)
	m.State, m.Cause = stateOf(ch.To), causeOf(ch.To, ch.Why, info.Conflict)
	old := pb.table[id]
	m.Flaps = old.Flaps
	eventType := Updated
	switch {
	case ch.Kind == core.Joined && ch.To == core.Alive:
		eventType = Joined
	case ch.Kind == core.Updated:
	case ch.To == core.Suspect:
		eventType = Overdue
	case ch.To == core.Failed:
		eventType = Fell
	case ch.To == core.Left:
		eventType = Departed
	default:
		eventType = Returned
		m.Flaps++
	}
	m.Index = pb.index + 1
	pb.table[id] = m
	pb.changed = append(pb.changed, memberKey{m.Name, id})
	pb.emit(Event{Type: eventType, Member: m, Before: old})
	if r, ok := info.Data.(record); ok {
		pb.fallback.setTCPRequested(m.Addr, r.NoUDP && ch.To < core.Failed)
		pb.emitCalls(m, r)
	}
}

// emitForgotten emits an event for a peer of an earlier run that is no longer looked for. No
// View shows that peer, but the Index changes for those who wait.
func (pb *publisher) emitForgotten(m core.Memory) {
	old := Member{Name: m.Name, Instance: Instance(m.ID), Addr: m.Addr, Tags: noTags}
	pb.changed = append(pb.changed, memberKey{old.Name, old.Instance})
	pb.emit(Event{Type: Forgot, Member: old, Before: old})
}

// emitStalled emits the event that this process did not run for a while.
func (pb *publisher) emitStalled(took time.Duration) {
	self := pb.table[pb.instance()]
	pb.changed = append(pb.changed, memberKey{self.Name, self.Instance})
	pb.emit(Event{Type: Stalled, Member: self, Before: self, Took: took})
}

// member converts i to a Member.
func (pb *publisher) member(info core.Info) Member {
	p := pb.pulses[info.ID]
	if p == nil {
		p = newPulse(pb.started, info.Since)
		p.loads = &pb.loads
		pb.pulses[info.ID] = p
	}
	m := Member{
		Name: info.Name, Instance: Instance(info.ID), Addr: info.Addr, Self: info.Self,
		State: stateOf(info.Shown), Cause: causeOf(info.Shown, info.Why, info.Conflict), Since: pb.started.Add(info.Since),
		Version: text.Safe(info.Version), Ephemeral: info.Ephemeral(), Answers: info.Answers(), Shadowed: info.Shadowed, pulse: p, Tags: noTags,
	}
	if r, ok := info.Data.(record); ok {
		m.Services = r.Services
		m.Draining = r.Draining
		m.DrainReason = r.DrainReason
		m.Candidates = r.Candidates
		if r.Tags != nil {
			m.Tags = r.Tags
		}
	}
	return m
}

var noTags = map[string]string{}

func stateOf(s core.State) State {
	switch s {
	case core.Alive:
		return Alive
	case core.Suspect:
		return Suspect
	case core.Left:
		return Left
	}
	return Failed
}

func causeOf(s core.State, why core.Cause, conflict bool) Cause {
	switch {
	case s == core.Alive && conflict:
		return CauseConflict
	case s == core.Left:
		return CauseLeft
	}
	return Cause(why.String())
}

// emit numbers and queues an event. Only the owner of the core calls it.
func (pb *publisher) emit(e Event) {
	pb.index++
	pb.needsEvent = false
	e.Seq, e.At = pb.index, pb.cfg.Now()
	pb.pending = append(pb.pending, e)
}

// publishNow is publish without a delay, for a change that a caller will look for at once.
func (pb *publisher) publishNow() {
	pb.delayed, pb.publishedAt = nil, pb.now()-time.Hour
	pb.publish()
}

// publish publishes a new View if members have changed. In a large cluster it may delay
// that, see publishGap.
func (pb *publisher) publish() {
	pb.publishAck()
	if len(pb.changed) == 0 {
		pb.checkJoined()
		return
	}
	if pb.delayed != nil {
		return
	}
	gap := time.Duration(len(pb.table)) * publishGapPerMember
	if wait := pb.publishedAt + gap - pb.now(); wait > 0 && gap > time.Millisecond {
		pb.delayed = time.After(wait)
		return
	}
	pb.publishedAt = pb.now()
	if pb.needsEvent { // each new View needs an event
		self := pb.table[Instance(pb.core.Self())]
		pb.emit(Event{Type: Updated, Member: self, Before: self})
	}
	pb.view.Store(&View{Index: pb.index, Members: pb.mergeMembers()})
	pb.checkJoined()
	pb.mu.Lock()
	pb.queue = append(pb.queue, pb.pending...)
	if n := len(pb.queue) - maxEvents; n > 0 {
		clear(pb.queue[:n])
		pb.queue = pb.queue[n:]
		pb.droppedEvents.Add(uint64(n))
	}
	published := pb.viewChanged
	pb.viewChanged = make(chan struct{})
	pb.mu.Unlock()
	close(published)
	needsSave := slices.ContainsFunc(pb.pending, Event.needsSave)
	clear(pb.pending) // release members that are gone
	pb.pending = pb.pending[:0]
	pb.onView(needsSave)
}

// checkJoined sets joined once the core knows its cluster. The View must show all changes.
func (pb *publisher) checkJoined() {
	if !pb.joined.Load() {
		pb.joined.Store(pb.core.Whole())
	}
}

// publishAck prepares the payload of the next acks.
func (pb *publisher) publishAck() {
	old := pb.ack.Load()
	now := pb.now()
	if old != nil && old.Hash == pb.core.Hash() && now-old.At < ackRefreshInterval {
		return
	}
	pb.ack.Store(&wire.Ack{Hash: pb.core.Hash(), Beats: pb.core.Digest(nil, now), Loads: pb.loads.digest(now), At: now})
}

// memberKey is what the members of a View are sorted by.
type memberKey struct {
	name     string
	instance Instance
}

func compareKey(a, b memberKey) int {
	return cmp.Or(strings.Compare(a.name, b.name), cmp.Compare(a.instance, b.instance))
}

// mergeMembers returns the members of the next View: those of the last one with the changes
// since. Only the changes are sorted.
func (pb *publisher) mergeMembers() []Member {
	slices.SortFunc(pb.changed, compareKey)
	old := pb.lastMembers
	pb.lastMembers = make([]Member, 0, len(pb.table))
	for _, k := range slices.Compact(pb.changed) {
		at, found := slices.BinarySearchFunc(old, k, func(m Member, k memberKey) int { return compareKey(memberKey{m.Name, m.Instance}, k) })
		pb.lastMembers = append(pb.lastMembers, old[:at]...)
		if m, ok := pb.table[k.instance]; ok {
			pb.lastMembers = append(pb.lastMembers, m)
		}
		if found {
			at++
		}
		old = old[at:]
	}
	pb.lastMembers = append(pb.lastMembers, old...)
	if cap(pb.changed) > maxChangedCapacity {
		pb.changed = nil
	}
	pb.changed = pb.changed[:0]
	return pb.lastMembers
}

// maxChangedCapacity bounds the capacity of Cluster.changed that is kept for reuse.
const maxChangedCapacity = 1024

// dispatch calls OnEvent for each event, in order, until the cluster is closed and none
// is left.
func (pb *publisher) dispatch() {
	for {
		closed := false
		select {
		case <-pb.closing:
			closed = true
		default:
		}
		pb.mu.Lock()
		batch := pb.queue
		published := pb.viewChanged
		pb.queue = nil
		pb.mu.Unlock()
		for _, e := range batch {
			if pb.cfg.OnEvent != nil {
				pb.cfg.OnEvent(e, pb.view.Load())
			}
		}
		if len(batch) > 0 {
			continue
		}
		if closed {
			return
		}
		select {
		case <-published:
		case <-pb.closing:
		}
	}
}

// View returns the newest View. It takes no lock.
func (c *Cluster) View() *View { return c.view.Load() }
