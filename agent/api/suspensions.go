package api

import (
	"context"
	"net/http"
	"time"
)

// Suspension keeps a job or an election from running on any host. Its times are by the Redis server's clock.
type Suspension struct {
	Name   string     `json:"name"`
	Reason string     `json:"reason"` // may be empty
	By     string     `json:"by"`     // the user and the host, for display
	Since  time.Time  `json:"since"`
	Until  *time.Time `json:"until"` // null if only a resume ends it
	// Skipped is when it last made a start of the job skip its scheduled time, if it has.
	Skipped time.Time `json:"skipped,omitzero"`
}

// Suspensions answers GET /v1/suspensions and /v1/suspensions/{name}.
type Suspensions struct {
	Suspensions []Suspension `json:"suspensions"` // those in force, sorted by name
}

// SuspendRequest is the body of PUT /v1/suspensions/{name}. All fields are optional.
type SuspendRequest struct {
	Reason string `json:"reason,omitempty"` // one line of at most 200 bytes
	ForMS  int64  `json:"for_ms,omitempty"` // how long it lasts, at most a year; default: until it is resumed
	// Force suspends a name even if it is unknown, or if some of its hosts cannot obey.
	Force bool `json:"force,omitempty"`
}

// Work answers GET /v1/suspensions/{name}/work. It shows what a suspension of that name would stop.
type Work struct {
	Known   bool         `json:"known"`   // it is a job or an election, or is suspended
	Running []LockHolder `json:"running"` // the processes that run it now, one entry for each
	// Obstacles has a sentence for each agent or process that would ignore a suspension.
	Obstacles []string `json:"obstacles"`
}

func suspensionPath(name string) string { return "/v1/suspensions/" + PathSegment(name) }

// Suspensions returns all suspensions that are in force.
func (c *Client) Suspensions(ctx context.Context) (Suspensions, error) {
	return get[Suspensions](ctx, c, "/v1/suspensions", nil, 0)
}

// Suspension returns the suspension of the job or election name, or nil if none is in force.
func (c *Client) Suspension(ctx context.Context, name string) (*Suspension, error) {
	list, err := get[Suspensions](ctx, c, suspensionPath(name), nil, 0)
	if len(list.Suspensions) == 0 {
		return nil, err
	}
	return &list.Suspensions[0], err
}

// Work returns what runs under name.
func (c *Client) Work(ctx context.Context, name string) (Work, error) {
	return get[Work](ctx, c, suspensionPath(name)+"/work", nil, 0)
}

// Suspend keeps the job or election name from starting, and asks its leaders to stop. They have all stopped
// once [Client.Work] shows nothing running. Without r.Force, it fails with KindNoLock if name is unknown, and
// with KindNotPossible if there is an obstacle. The caller must be an operator.
func (c *Client) Suspend(ctx context.Context, name string, r SuspendRequest) (Suspension, error) {
	return ask[Suspension](ctx, c, http.MethodPut, suspensionPath(name), nil, r, 0)
}

// Resume ends the suspension of name. It fails with KindNoLock if there is none. The caller must be an operator.
func (c *Client) Resume(ctx context.Context, name string) error {
	_, err := c.write(ctx, http.MethodDelete, suspensionPath(name), nil, nil, 0)
	return err
}
