package api

import (
	"context"
	"net/http"
	"time"
)

// Alerts answers GET /v1/alerts: the problems of the status, read afresh.
type Alerts struct {
	Node     string          `json:"node"`
	Problems []StatusProblem `json:"problems"` // one for each key
	// Unknown has the kinds of problems that this agent cannot judge now, because it lacks Redis or sees too few
	// members. A missing problem of such a kind need not be over.
	Unknown []SubjectKind `json:"unknown"`
	// Rebooting has the members that have stopped cleanly, and still have time to return.
	Rebooting []string `json:"rebooting"`
	Alive     []string `json:"alive"` // the names of the live members
	// Suspended has the keys of the elections and services that have no problem because they are suspended.
	Suspended []string `json:"suspended,omitempty"`
	HasRedis  bool     `json:"has_redis"`
}

// AlertLogVersion is the format of an AlertLog in Redis.
const AlertLogVersion = 1

// AlertLog is what `peer alerts NAME` has told its recipient. It answers GET /v1/alerts/{name}, where it is empty
// if Redis has none.
type AlertLog struct {
	Version int       `json:"version"`
	ID      string    `json:"id"`               // chosen at the first write, so another one means that Redis has lost the log
	Written time.Time `json:"written,omitzero"` // it expires 40 days later
	// LossTold is set once the recipient knows that the log before this one was lost.
	LossTold bool        `json:"loss_told,omitempty"`
	Open     []ToldAlert `json:"open,omitempty"`
}

// ToldAlert is a problem whose end has not been told yet.
type ToldAlert struct {
	Key     string      `json:"key"`
	Kind    SubjectKind `json:"kind"`
	Subject string      `json:"subject"`
	Text    string      `json:"text"`
	Since   time.Time   `json:"since"` // when it was first told
	Told    time.Time   `json:"told"`  // when it was last told
	By      string      `json:"by"`    // the member that last told it
}

// AlertLogUpdate is the body of PUT /v1/alerts/{name}.
type AlertLogUpdate struct {
	Fence uint64   `json:"fence"` // of the hold on the AlertsLock
	Log   AlertLog `json:"log"`
}

// AlertsLock returns the name of the lock under which the log of the recipient name changes. Only operators may
// take it.
func AlertsLock(name string) string { return name + "/.alerts" }

// Alerts returns the current problems.
func (c *Client) Alerts(ctx context.Context) (Alerts, error) {
	return get[Alerts](ctx, c, "/v1/alerts", nil, 0)
}

// AlertLog returns what the recipient name has been told, for `peer alerts`. The caller must be an operator.
func (c *Client) AlertLog(ctx context.Context, name string) (AlertLog, error) {
	return get[AlertLog](ctx, c, "/v1/alerts/"+PathSegment(name), nil, 0)
}

// UpdateAlertLog replaces that log. It fails with KindLockLost if u.Fence is out of date.
func (c *Client) UpdateAlertLog(ctx context.Context, name string, u AlertLogUpdate) error {
	_, err := c.write(ctx, http.MethodPut, "/v1/alerts/"+PathSegment(name), nil, u, 0)
	return err
}
