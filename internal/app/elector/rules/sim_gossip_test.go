package rules

import (
	"slices"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// A gossipRecord is the state that an agent gossips about its host.
type gossipRecord struct {
	version   int
	drained   bool
	candidate *api.Candidate // nil if the host has no candidate
}

type fakeAgent struct {
	up       bool
	stopping bool
	version  int
	known    map[*host]gossipRecord
}

func canGossip(a, b *host) bool { return a.agent.up && b.agent.up && a.partition == b.partition }

func (w *world) startAgent(h *host) {
	h.agent.up = true
	h.agent.stopping = false
	h.agent.known = map[*host]gossipRecord{}
	w.publish(h)
	w.updateConnections(h)
	if p := h.process; p != nil && w.announced {
		p.after(w.randomDuration(100*ms, time.Second), p.attach)
	}
}

// leaveAgent is `peer leave`: it drains the host, and then leaves the cluster.
func (w *world) leaveAgent(h *host) {
	h.agent.stopping = true
	w.publish(h)
	w.after(300*ms, func() {
		if !h.agent.stopping {
			return
		}
		w.stopAgent(h)
	})
}

// stopAgent stops an agent gracefully. The other agents drop it at once, and its candidate sees no
// drain.
func (w *world) stopAgent(h *host) {
	for _, other := range w.allHosts {
		if other != h && canGossip(h, other) {
			w.forget(other, h)
		}
	}
	w.killAgent(h)
}

func (w *world) killAgent(h *host) {
	h.agent.up = false
	h.agent.stopping = false
	w.updateConnections(h)
	if p := h.process; p != nil && p.attached {
		p.attached = false
		p.after(ms, func() { p.machine.OnAgentLost(w.now, "connection refused", true) })
	}
}

// updateConnections makes h and the other hosts discover or drop each other after h's connectivity
// has changed.
func (w *world) updateConnections(h *host) {
	for _, other := range w.allHosts {
		if other == h {
			continue
		}
		for _, pair := range [][2]*host{{h, other}, {other, h}} {
			from := pair[0]
			to := pair[1]
			if canGossip(from, to) {
				w.after(w.randomDuration(50*ms, time.Second), func() { w.send(from, to, from.agent.known[from]) })
				continue
			}
			w.after(w.randomDuration(1500*ms, 2500*ms), func() {
				if !canGossip(from, to) {
					w.forget(to, from)
				}
			})
		}
	}
}

func (w *world) forget(at, gone *host) {
	if _, known := at.agent.known[gone]; known {
		delete(at.agent.known, gone)
		w.scheduleViewRead(at)
	}
}

// publish gossips the current record of a host.
func (w *world) publish(h *host) {
	if !h.agent.up {
		return
	}
	h.agent.version++
	r := gossipRecord{version: h.agent.version, drained: h.drained || h.agent.stopping}
	if p := h.process; p != nil && p.attached && !p.decision.CandidacyWithdrawn {
		c := api.Candidate{ID: p.id, Node: h.name, Shards: p.shardCount, Owned: p.decision.OwnedShards, Drained: r.drained}
		c.State = p.decision.State
		r.candidate = &c
	}
	h.agent.known[h] = r
	w.scheduleViewRead(h)
	for _, other := range w.allHosts {
		if other != h && canGossip(h, other) {
			w.after(w.gossipDelay(), func() { w.send(h, other, r) })
		}
	}
}

// gossipDelay returns how long a record that is published now takes to reach another host.
func (w *world) gossipDelay() time.Duration {
	if !w.fastMoves {
		return w.randomDuration(2*ms, 150*ms)
	}
	// An agent sends changes in batches, and pauses between the views that it gives a candidate.
	const batchInterval, viewInterval = 20 * ms, 10 * ms
	nextBatch := w.now.Add(batchInterval - 1).Truncate(batchInterval)
	return nextBatch.Sub(w.now) + viewInterval
}

func (w *world) send(from, to *host, r gossipRecord) {
	if canGossip(from, to) && r.version > to.agent.known[from].version {
		to.agent.known[from] = r
		w.scheduleViewRead(to)
	}
}

// scheduleViewRead schedules the candidate on h to read its agent's view.
func (w *world) scheduleViewRead(h *host) {
	if p := h.process; p != nil && p.attached && !p.viewIsDue {
		p.viewIsDue = true
		p.after(ms, p.readAgent)
	}
}

// view returns the election as the agent of h shows it.
func (w *world) view(h *host) api.Election {
	view := api.Election{Node: h.name}
	highest := make([]uint64, w.shards+2)
	for _, member := range w.allHosts {
		r := h.agent.known[member]
		if r.drained {
			view.Draining = append(view.Draining, member.name)
		}
		if r.candidate == nil {
			continue
		}
		view.Candidates = append(view.Candidates, *r.candidate)
		for _, o := range r.candidate.Owned {
			highest[o.Shard] = max(highest[o.Shard], o.Fence)
		}
	}
	hidden := func(o api.Owned) bool { return o.Fence < highest[o.Shard] }
	for i := range view.Candidates {
		c := &view.Candidates[i]
		if slices.ContainsFunc(c.Owned, hidden) {
			c.Owned = slices.DeleteFunc(slices.Clone(c.Owned), hidden)
		}
	}
	slices.SortFunc(view.Candidates, func(a, b api.Candidate) int { return strings.Compare(a.ID, b.ID) })
	return view
}
