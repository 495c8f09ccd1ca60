package jobapi

import (
	"context"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// AlertLogVersion is the format of an AlertLog in Redis. Version 1 lacks Untold, Ended, and the optional fields of a
// ToldAlert. A host that writes version 1 drops them.
const AlertLogVersion = 2

// AlertLog is what `peer alerts NAME` has told its recipient. It answers GET /v1/alerts/{name}, where it is empty
// if Redis has none.
type AlertLog struct {
	Version int       `json:"version"`
	ID      string    `json:"id"`               // chosen at the first write, so another one means that Redis has lost the log
	Written time.Time `json:"written,omitzero"` // it expires 40 days later
	// LossTold is set once the recipient knows that the log before this one was lost.
	LossTold bool        `json:"loss_told,omitempty"`
	Open     []ToldAlert `json:"open,omitempty"`
	// Untold has the problems whose message could not be sent. Each is dated by the first try.
	Untold []ToldAlert `json:"untold,omitempty"`
	// Ended has the times at which problems have ended within the last hour, by their keys.
	Ended map[string]time.Time `json:"ended,omitempty"`
}

// ToldAlert is a problem whose end has not been told yet.
type ToldAlert struct {
	Key     string          `json:"key"`
	Kind    api.SubjectKind `json:"kind"`
	Subject string          `json:"subject"`
	Text    string          `json:"text"`
	Since   time.Time       `json:"since"` // when it was found, or last came back
	Told    time.Time       `json:"told"`  // when it was last told
	By      string          `json:"by"`    // the member that last told it

	Codes      []string `json:"codes,omitempty"`       // the faults that the recipient knows of, the newest last
	Fix        string   `json:"fix,omitempty"`         // kept only while it is untold
	InRotation int      `json:"in_rotation,omitempty"` // the instances that a service had left
	// Flaps is set if it began within an hour of its previous end. HealthySince then says since when it seems to be over.
	Flaps        bool      `json:"flaps,omitempty"`
	HealthySince time.Time `json:"healthy_since,omitzero"`
}

// AlertLogUpdate is the body of PUT /v1/alerts/{name}.
type AlertLogUpdate struct {
	Fence uint64   `json:"fence"` // of the hold on the AlertsLock
	Log   AlertLog `json:"log"`
}

// AlertsLock returns the name of the lock under which the log of the recipient name changes. Only operators may
// take it.
func AlertsLock(name string) string { return name + "/.alerts" }

// AlertLog returns what the recipient name has been told. The caller must be an operator.
func (c Client) AlertLog(ctx context.Context, name string) (AlertLog, error) {
	return get[AlertLog](ctx, c, "/v1/alerts/"+api.PathSegment(name))
}

// UpdateAlertLog replaces that log. It fails with api.KindLockLost if u.Fence is out of date.
func (c Client) UpdateAlertLog(ctx context.Context, name string, u AlertLogUpdate) error {
	return c.put(ctx, "/v1/alerts/"+api.PathSegment(name), u)
}
