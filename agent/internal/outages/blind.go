package outages

import (
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cluster"
)

const (
	// catchUp is how long after a blind spot the news from that time may still arrive. Silences that
	// begin that close together may also have one cause.
	catchUp = 5 * time.Second
	// minPause is the shortest pause that is recorded. Other members notice none that is shorter.
	minPause = 1600 * time.Millisecond
)

// blindSpots is what a history knows about the times in which this agent could not watch.
type blindSpots struct {
	blindFrom, blindUntil time.Time // the last blind spot that has ended

	alone      *entry // the blind spot in which no other member is heard, while it lasts
	awaitsJoin bool   // alone began with the agent's start
	silenced   int    // how many members fell silent when the agent was last alone
	checkedRun bool   // checkRejoined has run
}

func (h *history) beginBlindSpot(start time.Time, cause api.OutageCause) *entry {
	return h.add(api.Outage{Name: h.self, Start: start, Cause: cause, Blind: true})
}

func (h *history) endBlindSpot(o *entry, at time.Time, how api.OutageEnd) {
	if o.Start.Sub(h.blindUntil) > catchUp { // otherwise it continues the previous one
		h.blindFrom = o.Start
	}
	h.blindUntil = at
	h.end(o, at, how)
}

// isCatchingUp reports whether news that arrives at now may be from a blind spot.
func (h *history) isCatchingUp(now time.Time) bool {
	return h.alone != nil || now.Sub(h.blindUntil) < catchUp
}

// endOnNews ends o on news that arrives at now and has no time of its own. If it may be from a blind
// spot, the blind spot does not count towards the length.
func (h *history) endOnNews(o *entry, now time.Time, how api.OutageEnd) {
	blindFrom := h.blindFrom
	if h.alone != nil {
		blindFrom = h.alone.Start
	}
	if o.Name != h.self && h.isCatchingUp(now) {
		o.EndInexact = true
		if blindFrom.After(o.Start) {
			now = blindFrom
		}
	}
	h.end(o, now, how)
}

func (h *history) recordPause(end time.Time, took time.Duration) {
	if took >= minPause {
		h.endBlindSpot(h.beginBlindSpot(end.Add(-took), api.OutagePaused), end, api.EndBack)
	}
}

func hearsAnother(v *cluster.View) bool {
	return slices.ContainsFunc(v.Members, func(m cluster.Member) bool { return !m.Self && m.State == cluster.Alive })
}

// checkAlone begins or ends the blind spot in which this agent hears nobody. The agent cannot tell
// then whether the others are down or its own network is.
func (h *history) checkAlone(v *cluster.View, now time.Time) {
	if h.alone != nil {
		if hearsAnother(v) || !h.missesAnybody() {
			h.endBlindSpot(h.alone, now, api.EndBack)
			h.alone = nil
			h.awaitsJoin = false
		}
		return
	}
	if len(h.open) == 0 || hearsAnother(v) {
		return
	}
	var silenced []*entry
	start := now
	for _, o := range h.open {
		if o.Cause == api.OutageOverdue && o.Name != h.self && (o.unproven || now.Sub(o.Start) < catchUp) {
			silenced = append(silenced, o)
		}
	}
	for _, o := range silenced {
		if !o.unproven && o.Start.Before(start) {
			start = o.Start
		}
		o.unproven = true
		o.StartInexact = true
	}
	if len(silenced) > 0 {
		h.alone = h.beginBlindSpot(start, api.OutageAlone)
		h.silenced = len(silenced)
	}
}

func (h *history) missesAnybody() bool {
	for _, o := range h.open {
		if o.unproven {
			return true
		}
	}
	return h.awaitsJoin
}

// checkRejoined begins a blind spot if the agent has found none of the members that it remembers
// since its start.
func (h *history) checkRejoined(v *cluster.View, unseen []cluster.Remembered) {
	waiting := len(v.Members) == 1 && len(unseen) > 0
	h.awaitsJoin = waiting && (h.awaitsJoin || !h.checkedRun)
	h.checkedRun = true
	if h.awaitsJoin && h.alone == nil {
		h.alone = h.beginBlindSpot(h.started, api.OutageAlone)
	}
}

// proves reports whether this end shows that an unproven silence was the member's own. A restart
// shows that only if no other member fell silent too, because a deployment restarts agents.
func (h *history) proves(how api.OutageEnd) bool {
	switch how {
	case api.EndPaused, api.EndRebooted:
		return true
	case api.EndRestarted, api.EndMoved, api.EndForgotten:
		return h.silenced == 1
	}
	return false
}

// recordStillMissing records the members that have not returned although this agent hears others.
// Their outages count from the end of the blind spot.
func (h *history) recordStillMissing(unseen []cluster.Remembered) {
	for _, o := range h.open {
		if o.unproven {
			o.unproven = false
			o.Start = h.blindUntil
			o.StartInexact = true
			h.changed = true
		}
	}
	for _, m := range unseen {
		if h.open[m.Name] == nil && !m.Left {
			start := h.started
			if h.blindUntil.After(start) {
				start = h.blindUntil
			}
			h.add(api.Outage{Name: m.Name, Instance: m.Instance.String(), Start: start, Cause: api.OutageUnknown, StartInexact: true})
		}
	}
}
