package outages

import (
	"time"

	"github.com/peerhq/peer/agent/api"
)

const (
	fileName   = "outages.json"
	fileSchema = "peer.outages-file/v1"
)

// stored is the content of the file.
type stored struct {
	Name    string       `json:"name"` // of the agent that wrote it
	Boot    string       `json:"boot"` // the kernel's boot id, if it has one
	Since   time.Time    `json:"since"`
	Until   time.Time    `json:"until"`   // the agent ran at least until then
	Stopped bool         `json:"stopped"` // it stopped cleanly at Until
	Outages []api.Outage `json:"outages"`
}

func (h *history) toStored(now time.Time) stored {
	return stored{Name: h.self, Since: h.since.UTC(), Until: now.UTC(), Outages: h.proven(now)}
}

// restore fills a new history from what the previous agent has stored, and adds the blind spot
// between the two runs.
func (h *history) restore(old stored, rebooted bool) {
	if old.Since.IsZero() || old.Until.IsZero() {
		return
	}
	how := api.EndRestarted
	if rebooted {
		how = api.EndRebooted
	}
	h.since = old.Since
	for _, o := range old.Outages {
		damaged := o.Name == "" || o.Cause == "" || o.Start.IsZero() || o.LengthMS < 0
		secondOpen := o.End == "" && h.open[o.Name] != nil
		if damaged || secondOpen {
			continue
		}
		if o.End == "" && (o.Blind || o.Name == h.self) { // it ended with that run
			o.End = how
			o.EndInexact = !old.Stopped
		}
		h.add(o)
	}
	down := h.beginBlindSpot(old.Until, api.OutageStopped)
	if !old.Stopped {
		down.Cause = api.OutageDown
		down.StartInexact = true
	}
	h.endBlindSpot(down, h.started, how)
}
