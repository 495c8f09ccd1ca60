package cluster

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/peerhq/peer/cluster/internal/core"
	"github.com/peerhq/peer/cluster/internal/text"
)

// This file publishes what the owner knows: first the View, then its events, so that the
// View shows an event before OnEvent is called.

// publishGap is the least time between two Views for each member: copying a View of
// 10,000 members takes a millisecond, and 20 a second are enough. In a small cluster
// every change is visible at once.
const publishGap = 5 * time.Microsecond

// maxEvents bounds the events that wait for OnEvent. The largest table causes half as many at
// once.
const maxEvents = 1 << 16

// change applies one change from the core to the table, and emits its event.
func (c *Cluster) change(ch core.Change) {
	id := Instance(ch.Peer)
	i, shown := c.core.Shown(ch.Peer)
	if !shown {
		old, known := c.table[id]
		if !known {
			return
		}
		c.fallback.ask(old.Addr, false)
		delete(c.table, id)
		delete(c.pulses, ch.Peer)
		c.changed = append(c.changed, key{old.Name, id})
		if ch.Kind == core.Dropped {
			c.emit(Event{Type: Forgot, Member: old, Before: old})
		} else {
			c.silent = true // the event about the new instance is enough
		}
		return
	}
	m := c.member(i)
	m.State, m.Cause = stateOf(ch.To), causeOf(ch.To, ch.Why, i.Conflict)
	old := c.table[id]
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
	m.Index = c.index + 1
	c.table[id] = m
	c.changed = append(c.changed, key{m.Name, id})
	c.emit(Event{Type: t, Member: m, Before: old})
	if r, ok := i.Data.(record); ok {
		c.fallback.ask(m.Addr, r.NoUDP && ch.To < core.Failed)
		c.emitCalls(m, r)
	}
}

// forgotten emits an event for a peer of an earlier run that is no longer looked for. No
// View shows that peer, but the Index changes for those who wait.
func (c *Cluster) forgotten(m core.Memory) {
	old := Member{Name: m.Name, Instance: Instance(m.ID), Addr: m.Addr, Tags: noTags}
	c.changed = append(c.changed, key{old.Name, old.Instance})
	c.emit(Event{Type: Forgot, Member: old, Before: old})
}

// member converts i to a Member.
func (c *Cluster) member(i core.Info) Member {
	p := c.pulses[i.ID]
	if p == nil {
		p = newPulse(c.started, i.Since)
		p.loads = &c.loads
		c.pulses[i.ID] = p
	}
	m := Member{
		Name: i.Name, Instance: Instance(i.ID), Addr: i.Addr, Self: i.Self,
		State: stateOf(i.Shown), Cause: causeOf(i.Shown, i.Why, i.Conflict), Since: c.started.Add(i.Since),
		Version: text.Safe(i.Version), Ephemeral: i.Ephemeral(), Shadowed: i.Shadowed, pulse: p, Tags: noTags,
	}
	if r, ok := i.Data.(record); ok {
		m.Services, m.Draining, m.DrainReason = r.Services, r.Draining, r.DrainReason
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
func (c *Cluster) emit(e Event) {
	c.index++
	c.silent = false
	e.Seq, e.At = c.index, c.cfg.Now()
	c.pending = append(c.pending, e)
}

// publishNow is publish without a delay, for a change that a caller will look for at once.
func (c *Cluster) publishNow() {
	c.publishAt, c.published = nil, c.now()-time.Hour
	c.publish()
}

// publish publishes a new View if members have changed. In a large cluster it may delay
// that, see publishGap.
func (c *Cluster) publish() {
	c.publishAck()
	if len(c.changed) == 0 {
		c.joined.CompareAndSwap(false, c.core.Whole())
		return
	}
	if c.publishAt != nil {
		return
	}
	gap := time.Duration(len(c.table)) * publishGap
	if wait := c.published + gap - c.now(); wait > 0 && gap > time.Millisecond {
		c.publishAt = time.After(wait)
		return
	}
	c.published = c.now()
	if c.silent { // each new View needs an event
		self := c.table[Instance(c.core.Self())]
		c.emit(Event{Type: Updated, Member: self, Before: self})
	}
	c.view.Store(&View{Index: c.index, Members: c.members()})
	c.joined.CompareAndSwap(false, c.core.Whole())
	c.mu.Lock()
	c.queue = append(c.queue, c.pending...)
	if n := len(c.queue) - maxEvents; n > 0 {
		clear(c.queue[:n])
		c.queue = c.queue[n:]
		c.eventsDropped.Add(uint64(n))
	}
	news := c.news
	c.news = make(chan struct{})
	c.mu.Unlock()
	close(news)
	unsaved := slices.ContainsFunc(c.pending, Event.changesSaved)
	clear(c.pending) // release members that are gone
	c.pending = c.pending[:0]
	c.seeds.kick()
	if !unsaved {
		return
	}
	select {
	case c.unsaved <- struct{}{}:
	default:
	}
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
func (c *Cluster) members() []Member {
	slices.SortFunc(c.changed, compareKey)
	old := c.shown
	c.shown = make([]Member, 0, len(c.table))
	for _, k := range slices.Compact(c.changed) {
		at, found := slices.BinarySearchFunc(old, k, func(m Member, k key) int { return compareKey(key{m.Name, m.Instance}, k) })
		c.shown = append(c.shown, old[:at]...)
		if m, ok := c.table[k.instance]; ok {
			c.shown = append(c.shown, m)
		}
		if found {
			at++
		}
		old = old[at:]
	}
	c.shown = append(c.shown, old...)
	if cap(c.changed) > changedKept {
		c.changed = nil
	}
	c.changed = c.changed[:0]
	return c.shown
}

// changedKept bounds the capacity of Cluster.changed that is kept for reuse.
const changedKept = 1024

// dispatch calls OnEvent for each event, in order, until the cluster is closed and none
// is left.
func (c *Cluster) dispatch() {
	for {
		c.mu.Lock()
		batch, news, last := c.queue, c.news, c.closed
		c.queue = nil
		c.mu.Unlock()
		for _, e := range batch {
			if c.cfg.OnEvent != nil {
				c.cfg.OnEvent(e, c.View())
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
		case <-c.closing:
		}
	}
}

// View returns the newest View. It takes no lock.
func (c *Cluster) View() *View { return c.view.Load() }
