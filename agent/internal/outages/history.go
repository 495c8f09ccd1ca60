package outages

import (
	"net/netip"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cluster"
)

const (
	// correctionWindow is how long after a suspicion the news of a crash or a clean stop still counts as
	// its cause. A silent host that refuses connections later has not crashed: it is booting.
	correctionWindow = 2500 * time.Millisecond
	// maxVerdictDelay is how long a silent member may take to be declared failed, with a margin.
	maxVerdictDelay = 2 * time.Minute
)

// An entry is an outage or a blind spot.
type entry struct {
	api.Outage
	// unproven marks a silence that began while this agent heard nobody. It is neither shown nor stored.
	unproven  bool
	addr      netip.AddrPort // of the member when the outage began; not stored
	discarded bool           // it was no outage after all
}

// history turns the events of a cluster into entries. A name has at most one open outage.
type history struct {
	self    string
	started time.Time // of this agent
	since   time.Time // of the first agent with this data directory
	entries []*entry
	open    map[string]*entry // by name; without the blind spots
	changed bool              // since the file was written

	blindSpots
}

func newHistory(self string, now time.Time) *history {
	return &history{self: self, started: now, since: now, open: map[string]*entry{}, changed: true}
}

func (h *history) add(o api.Outage) *entry {
	e := &entry{Outage: o}
	h.entries = append(h.entries, e)
	if !o.Blind && o.End == "" {
		h.open[o.Name] = e
	}
	h.changed = true
	return e
}

func (h *history) end(o *entry, at time.Time, how api.OutageEnd) {
	o.End = how
	o.LengthMS = max(at.Sub(o.Start).Milliseconds(), 0)
	if !o.Blind {
		delete(h.open, o.Name)
	}
	h.changed = true
}

func (h *history) discard(o *entry) {
	o.discarded = true
	delete(h.open, o.Name)
	h.changed = true
}

// observe records e. since is when the member's state began, by the wall clock.
func (h *history) observe(e cluster.Event, since time.Time) {
	m := e.Member
	switch {
	case e.Type == cluster.Stalled:
		h.recordPause(e.At, e.Took)
	case e.Type == cluster.Forgot, e.Type == cluster.Called: // reconcile notices that a name is gone
	case m.Shadowed, e.Before.Shadowed: // another agent holds the name
	case m.State != cluster.Alive:
		h.recordOut(e, since)
	case e.Type != cluster.Updated && h.open[m.Name] != nil:
		h.recordReturn(h.open[m.Name], e, since)
	}
}

// recordOut records that the member of e is out of rotation.
func (h *history) recordOut(e cluster.Event, since time.Time) {
	m := e.Member
	firstSight := e.Before.State == ""
	o := h.open[m.Name]
	if o != nil && firstSight && h.endUnnoticed(o, e, since) {
		o = nil
	}
	if o == nil {
		isBlindSpot := m.Self && (m.State == cluster.Left || m.Cause == cluster.CauseDeaf)
		if isBlindSpot {
			return
		}
		o = h.add(api.Outage{
			Name: m.Name, Instance: m.Instance.String(), Start: since, Cause: causeOf(m), Ephemeral: m.Ephemeral,
			StartInexact: firstSight || h.isCatchingUp(e.At),
		})
		o.addr = m.Addr
		o.unproven = h.alone != nil && o.Cause == api.OutageOverdue
	}
	before := *o
	o.Failed = o.Failed || m.State == cluster.Failed
	o.Damped = o.Damped || m.Cause == cluster.CauseDamped
	if explains(m, since, o) {
		o.Cause = causeOf(m)
		o.Failed = m.State == cluster.Failed
		o.unproven = false
	}
	h.changed = h.changed || before != *o
	if o.Ephemeral && o.Cause == api.OutageLeft {
		h.discard(o)
	}
}

// endUnnoticed ends o if its member must have been back before the outage that e first reports, and
// reports whether it did.
func (h *history) endUnnoticed(o *entry, e cluster.Event, since time.Time) bool {
	how := api.EndRestarted
	if o.Instance == e.Member.Instance.String() {
		if since.Sub(h.blindFrom) < maxVerdictDelay {
			return false
		}
		how = api.EndBack
	}
	if o.unproven {
		h.discard(o)
	} else {
		h.endOnNews(o, e.At, how)
	}
	return true
}

func causeOf(m cluster.Member) api.OutageCause {
	if m.State == cluster.Failed && m.Cause == cluster.CauseUnreachable {
		return api.OutageOverdue // SWIM's verdict on a silent member
	}
	return api.OutageCause(m.Cause)
}

// explains reports whether the state of m, which began at since, says more about o than its first cause.
func explains(m cluster.Member, since time.Time, o *entry) bool {
	switch cause := causeOf(m); {
	case cause == api.OutageOverdue, o.Damped:
		return false
	case o.Cause == api.OutageUnknown:
		return true
	case cause == api.OutageLeft, cause == api.OutageCrashed:
		mayBeWrong := o.Cause == api.OutageOverdue || o.Cause == api.OutageUnreachable || o.Cause == api.OutageCrashed
		return mayBeWrong && since.Sub(o.Start) < correctionWindow
	}
	return o.Cause == api.OutageOverdue // the member reports its own fault
}

// recordReturn ends o, because e says that its member is alive.
func (h *history) recordReturn(o *entry, e cluster.Event, since time.Time) {
	how := endOf(o, e)
	if e.Comeback == cluster.NeverAccused || o.unproven && !h.proves(how) {
		h.discard(o)
		return
	}
	o.unproven = false
	if o.Cause == api.OutageCrashed && e.Type == cluster.Returned { // the process lived, so a firewall refused
		o.Cause = api.OutageUnreachable
	}
	if e.Type == cluster.Joined && h.isCatchingUp(e.At) { // the member's record says since when it is alive
		o.EndInexact = true
		h.end(o, since, how)
		return
	}
	h.endOnNews(o, e.At, how)
}

func endOf(o *entry, e cluster.Event) api.OutageEnd {
	sameRun := o.Instance == e.Member.Instance.String()
	switch {
	case !sameRun && e.Comeback == cluster.Rebooted:
		return api.EndRebooted
	case !sameRun && o.addr.IsValid() && o.addr != e.Member.Addr: // an agent that changes its address looks like a new run
		return api.EndMoved
	case !sameRun:
		return api.EndRestarted
	case e.Comeback == cluster.WasPaused:
		return api.EndPaused
	case e.Comeback == cluster.WasCutOff:
		return api.EndCutOff
	}
	return api.EndBack
}

// reconcile records what no event reports. v must show exactly the events that h has observed. unseen
// are the members of an earlier run. It reports whether only a new event can change the history.
func (h *history) reconcile(v *cluster.View, unseen []cluster.Remembered, now time.Time) (settled bool) {
	if now.Sub(h.started) < catchUp { // the agent may still be joining
		return false
	}
	h.checkRejoined(v, unseen)
	members := map[string]cluster.State{}
	for _, m := range unseen {
		members[m.Name] = ""
	}
	for _, m := range v.Members {
		if members[m.Name] != cluster.Alive {
			members[m.Name] = m.State
		}
	}
	for name, o := range h.open {
		switch state, known := members[name]; {
		case state == cluster.Alive: // it was the outage of a second agent with this name
			h.discard(o)
		case known:
		case o.unproven && !h.proves(api.EndForgotten):
			h.discard(o)
		default:
			o.unproven = false
			h.end(o, now, api.EndForgotten)
			o.EndInexact = o.Start.Before(h.started) && now.Sub(h.started) < 2*catchUp
		}
	}
	h.checkAlone(v, now)
	if h.alone != nil {
		return true
	}
	if h.isCatchingUp(now) {
		return false
	}
	h.recordStillMissing(unseen)
	return true
}
