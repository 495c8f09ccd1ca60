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

// publishGap is the least time between two Views for each member: copying a View of
// 10,000 members takes a millisecond, and 20 a second are enough. In a small cluster
// every change is visible at once.
const publishGap = 5 * time.Microsecond

// ackEvery is how often the heartbeats in acks are refreshed.
const ackEvery = time.Second

// maxEvents bounds the events that wait for OnEvent. The largest table causes half as many at
// once.
const maxEvents = 1 << 16

// publisher shows what the owner knows: first the View, then its events, so that the View shows
// an event before OnEvent is called.
type publisher struct {
	*env
	fallback *fallback
	onView   func(unsaved bool) // called after each View; unsaved says that the data directory is outdated

	ack    atomic.Pointer[wire.Ack]
	joined atomic.Bool   // see Stats.Joined
	lost   atomic.Uint64 // events for which queue had no room

	// Used only by the owner of the core.
	core      *core.Core
	table     map[Instance]Member
	pulses    map[core.ID]*pulse
	index     uint64
	pending   []Event
	shown     []Member         // the members of the last View; immutable
	changed   []key            // the members that have changed since the last View
	silent    bool             // a change since the last event has no event of its own
	published time.Duration    // when the last View was
	due       <-chan time.Time // nil unless a View is due later

	mu    sync.Mutex
	news  chan struct{} // closed, and replaced, when a View is published
	queue []Event
}

// next returns a channel that is closed when the next View is published.
func (pb *publisher) next() <-chan struct{} {
	pb.mu.Lock()
	defer pb.mu.Unlock()
	return pb.news
}

// change applies one change from the core to the table, and emits its event.
func (pb *publisher) change(ch core.Change) {
	id := Instance(ch.Peer)
	i, shown := pb.core.Shown(ch.Peer)
	if !shown {
		old, known := pb.table[id]
		if !known {
			return
		}
		pb.fallback.ask(old.Addr, false)
		delete(pb.table, id)
		delete(pb.pulses, ch.Peer)
		pb.changed = append(pb.changed, key{old.Name, id})
		if ch.Kind == core.Dropped {
			pb.emit(Event{Type: Forgot, Member: old, Before: old})
		} else {
			pb.silent = true // the event about the new instance is enough
		}
		return
	}
	m := pb.member(i)
	m.State, m.Cause = stateOf(ch.To), causeOf(ch.To, ch.Why, i.Conflict)
	old := pb.table[id]
	m.Flaps = old.Flaps
	t := Updated
	switch {
	case ch.Kind == core.Joined && ch.To == core.Alive:
		t = Joined
	case ch.Kind == core.Updated:
	case ch.To == core.Suspect:
		t = Overdue
	case ch.To == core.Failed:
		t = Fell
	case ch.To == core.Left:
		t = Departed
	default:
		t = Returned
		m.Flaps++
	}
	m.Index = pb.index + 1
	pb.table[id] = m
	pb.changed = append(pb.changed, key{m.Name, id})
	pb.emit(Event{Type: t, Member: m, Before: old})
	if r, ok := i.Data.(record); ok {
		pb.fallback.ask(m.Addr, r.NoUDP && ch.To < core.Failed)
		pb.emitCalls(m, r)
	}
}

// forgotten emits an event for a peer of an earlier run that is no longer looked for. No
// View shows that peer, but the Index changes for those who wait.
func (pb *publisher) forgotten(m core.Memory) {
	old := Member{Name: m.Name, Instance: Instance(m.ID), Addr: m.Addr, Tags: noTags}
	pb.changed = append(pb.changed, key{old.Name, old.Instance})
	pb.emit(Event{Type: Forgot, Member: old, Before: old})
}

// stalled emits the event that this process did not run for a while.
func (pb *publisher) stalled(took time.Duration) {
	self := pb.table[pb.instance()]
	pb.changed = append(pb.changed, key{self.Name, self.Instance})
	pb.emit(Event{Type: Stalled, Member: self, Before: self, Took: took})
}

// member converts i to a Member.
func (pb *publisher) member(i core.Info) Member {
	p := pb.pulses[i.ID]
	if p == nil {
		p = newPulse(pb.started, i.Since)
		p.loads = &pb.loads
		pb.pulses[i.ID] = p
	}
	m := Member{
		Name: i.Name, Instance: Instance(i.ID), Addr: i.Addr, Self: i.Self,
		State: stateOf(i.Shown), Cause: causeOf(i.Shown, i.Why, i.Conflict), Since: pb.started.Add(i.Since),
		Version: text.Safe(i.Version), Ephemeral: i.Ephemeral(), Answers: i.Answers(), Shadowed: i.Shadowed, pulse: p, Tags: noTags,
	}
	if r, ok := i.Data.(record); ok {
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
	pb.silent = false
	e.Seq, e.At = pb.index, pb.cfg.Now()
	pb.pending = append(pb.pending, e)
}

// publishNow is publish without a delay, for a change that a caller will look for at once.
func (pb *publisher) publishNow() {
	pb.due, pb.published = nil, pb.now()-time.Hour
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
	if pb.due != nil {
		return
	}
	gap := time.Duration(len(pb.table)) * publishGap
	if wait := pb.published + gap - pb.now(); wait > 0 && gap > time.Millisecond {
		pb.due = time.After(wait)
		return
	}
	pb.published = pb.now()
	if pb.silent { // each new View needs an event
		self := pb.table[Instance(pb.core.Self())]
		pb.emit(Event{Type: Updated, Member: self, Before: self})
	}
	pb.view.Store(&View{Index: pb.index, Members: pb.members()})
	pb.checkJoined()
	pb.mu.Lock()
	pb.queue = append(pb.queue, pb.pending...)
	if n := len(pb.queue) - maxEvents; n > 0 {
		clear(pb.queue[:n])
		pb.queue = pb.queue[n:]
		pb.lost.Add(uint64(n))
	}
	news := pb.news
	pb.news = make(chan struct{})
	pb.mu.Unlock()
	close(news)
	unsaved := slices.ContainsFunc(pb.pending, Event.changesSaved)
	clear(pb.pending) // release members that are gone
	pb.pending = pb.pending[:0]
	pb.onView(unsaved)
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
	if old != nil && old.Hash == pb.core.Hash() && now-old.At < ackEvery {
		return
	}
	pb.ack.Store(&wire.Ack{Hash: pb.core.Hash(), Beats: pb.core.Digest(nil, now), Loads: pb.loads.digest(now), At: now})
}

// key is what the members of a View are sorted by.
type key struct {
	name     string
	instance Instance
}

func compareKey(a, b key) int {
	return cmp.Or(strings.Compare(a.name, b.name), cmp.Compare(a.instance, b.instance))
}

// members returns the members of the next View: those of the last one with the changes
// since. Only the changes are sorted.
func (pb *publisher) members() []Member {
	slices.SortFunc(pb.changed, compareKey)
	old := pb.shown
	pb.shown = make([]Member, 0, len(pb.table))
	for _, k := range slices.Compact(pb.changed) {
		at, found := slices.BinarySearchFunc(old, k, func(m Member, k key) int { return compareKey(key{m.Name, m.Instance}, k) })
		pb.shown = append(pb.shown, old[:at]...)
		if m, ok := pb.table[k.instance]; ok {
			pb.shown = append(pb.shown, m)
		}
		if found {
			at++
		}
		old = old[at:]
	}
	pb.shown = append(pb.shown, old...)
	if cap(pb.changed) > changedKept {
		pb.changed = nil
	}
	pb.changed = pb.changed[:0]
	return pb.shown
}

// changedKept bounds the capacity of Cluster.changed that is kept for reuse.
const changedKept = 1024

// dispatch calls OnEvent for each event, in order, until the cluster is closed and none
// is left.
func (pb *publisher) dispatch() {
	for {
		last := false
		select {
		case <-pb.closing:
			last = true
		default:
		}
		pb.mu.Lock()
		batch := pb.queue
		news := pb.news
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
		if last {
			return
		}
		select {
		case <-news:
		case <-pb.closing:
		}
	}
}

// View returns the newest View. It takes no lock.
func (c *Cluster) View() *View { return c.view.Load() }
