package api

import (
	"context"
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
	// FirstHand has the keys of the problems that this agent can vouch for although it sees too few members, such as
	// a service whose instance on this host is critical.
	FirstHand []string `json:"first_hand,omitempty"`
	// Degraded lists the services that have failed instances, as in the status.
	Degraded []DegradedService `json:"degraded,omitempty"`
	// Suspensions lists the suspensions in force, as in the status.
	Suspensions []Suspension `json:"suspensions,omitempty"`
}

// Alerts returns the current problems.
func (c *Client) Alerts(ctx context.Context) (Alerts, error) {
	return get[Alerts](ctx, c, "/v1/alerts", nil, 0)
}
