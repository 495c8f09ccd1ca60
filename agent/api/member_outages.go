package api

import (
	"context"
	"net/url"
	"time"
)

// SchemaOutages is the schema of Outages.
const SchemaOutages = "peer.outages/v1"

// Outages answers GET /v1/outages.
type Outages struct {
	Schema  string    `json:"schema"`
	SeenBy  string    `json:"seen_by"`
	Since   time.Time `json:"since"`   // nothing is known about earlier times
	Outages []Outage  `json:"outages"` // oldest first
}

// Outage is a period in which one agent saw a member out of rotation, or could not watch the others.
type Outage struct {
	Name     string      `json:"name"`
	Instance string      `json:"instance,omitempty"` // the run of the member's agent that was out
	Start    time.Time   `json:"start"`
	LengthMS int64       `json:"length_ms"` // until now, if it still lasts
	Cause    OutageCause `json:"cause"`
	End      OutageEnd   `json:"end,omitempty"` // omitted while it lasts

	StartInexact bool `json:"start_inexact,omitempty"` // the agent could not see when it began
	EndInexact   bool `json:"end_inexact,omitempty"`   // the agent could not see when it ended
	Blind        bool `json:"blind,omitempty"`         // it is a blind spot: the agent that you asked was not watching
	Failed       bool `json:"failed,omitempty"`        // the member was marked as failed, not just as suspect
	Damped       bool `json:"damped,omitempty"`        // the length includes flap damping
	Ephemeral    bool `json:"ephemeral,omitempty"`     // the member was ephemeral
	Others       int  `json:"others,omitempty"`        // how many other members dropped out within five seconds of it
}

// OutageCause says how an outage began. Later versions may add causes.
type OutageCause string

// The causes of a member's outage. All but the last are the member's Cause at that time.
const (
	OutageCrashed     OutageCause = "crashed"     // its host refused connections
	OutageLeft        OutageCause = "left"        // it stopped cleanly
	OutageOverdue     OutageCause = "overdue"     // it fell silent; the end may say why
	OutageUnreachable OutageCause = "unreachable" // it ran, but accepted no connections
	OutageStalled     OutageCause = "stalled"     // it reported that its process was paused
	OutageLossy       OutageCause = "lossy"       // it reported packet loss
	OutageMute        OutageCause = "mute"        // it reported that others did not hear it
	OutageDeaf        OutageCause = "deaf"        // it reported that it heard nobody
	OutageDamped      OutageCause = "damped"      // it was held back because it had been flapping
	OutageUnknown     OutageCause = "unknown"     // it was missing when the agent began to watch again
)

// The causes of a blind spot.
const (
	OutageStopped OutageCause = "stopped" // the agent had stopped cleanly
	OutageDown    OutageCause = "down"    // the agent had been killed, or its host had lost power
	OutagePaused  OutageCause = "paused"  // the agent's process did not run
	OutageAlone   OutageCause = "alone"   // the agent heard no other member
)

// OutageEnd says how an outage ended. Later versions may add others.
type OutageEnd string

// The ends of an outage.
const (
	EndBack      OutageEnd = "back"      // the same run of the agent returned
	EndPaused    OutageEnd = "paused"    // it returned, and reported that it had been paused
	EndCutOff    OutageEnd = "cut_off"   // it returned, and reported that it had heard nobody
	EndRestarted OutageEnd = "restarted" // a new run of the agent returned
	EndMoved     OutageEnd = "moved"     // it returned at another address, with or without a restart
	EndRebooted  OutageEnd = "rebooted"  // a new run returned, and reported that its host had booted
	EndForgotten OutageEnd = "forgotten" // the member was forgotten, or replaced under another name
)

// Outages returns the outages that the agent has recorded for the members that match name, together
// with all of its blind spots. name may contain * and ?, and "" matches every member.
func (c *Client) Outages(ctx context.Context, name string) (Outages, error) {
	query := url.Values{}
	if name != "" {
		query.Set("name", name)
	}
	return get[Outages](ctx, c, "/v1/outages", query, 0)
}
