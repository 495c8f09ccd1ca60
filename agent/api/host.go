package api

import (
	"context"
	"net/http"
)

// Origin is where a tag or a service of a host comes from.
type Origin string

// The origins.
const (
	OriginConfig  Origin = "config"  // the agent's configuration
	OriginRuntime Origin = "runtime" // set while the agent runs
)

// Tags answers GET and PATCH /v1/tags: the tags of the agent's host.
type Tags struct {
	Schema string `json:"schema"`
	Node   string `json:"node"`
	Kept   bool   `json:"kept"` // changes at run time survive a restart, because there is a data dir
	Tags   []Tag  `json:"tags"` // sorted by key
}

// Tag is one tag, or a configured tag that was unset at run time.
type Tag struct {
	Key        string  `json:"key"`
	Value      *string `json:"value"` // null if the tag was unset at run time
	Origin     Origin  `json:"origin"`
	Configured *string `json:"configured"` // the value in the configuration, or null
}

// TagsRequest is the body of PATCH /v1/tags. A tag that is set to its configured
// value follows the configuration again.
type TagsRequest struct {
	Set   map[string]string `json:"set,omitempty"`
	Unset []string          `json:"unset,omitempty"`
}

// DrainRequest is the body of PUT /v1/drain and of PUT /v1/services/{name}/drain.
type DrainRequest struct {
	Draining bool   `json:"draining"`
	Reason   string `json:"reason,omitempty"` // a human-readable reason, at most 200 bytes
	// UntilReboot makes the drain of a host end at its next boot. It needs Linux, and leaves an
	// existing drain without this field as it is.
	UntilReboot bool `json:"until_reboot,omitempty"`
}

// Drain answers a DrainRequest.
type Drain struct {
	Schema   string `json:"schema"`
	Node     string `json:"node"`
	Service  string `json:"service"` // "" for the whole host
	Draining bool   `json:"draining"`
	Reason   string `json:"reason"`
	Kept     bool   `json:"kept"` // the change survives a restart, because it is in the data dir
	// StillOut is a message that says why the host or service is still out of rotation after
	// the drain has ended, and how to fix that. It is empty otherwise.
	StillOut string `json:"still_out"`
	// StillDrained is a message that names the services that stay drained after the host's
	// drain has ended, and says how to undrain them.
	StillDrained string `json:"still_drained,omitempty"`
	// UntilReboot is true if the drain ends at the next boot.
	UntilReboot bool `json:"until_reboot,omitempty"`
}

// Registered answers PUT /v1/services/{name}.
type Registered struct {
	Warnings []Warning `json:"warnings,omitempty"` // for example, that the name is not a valid DNS label
}

// Forgotten answers POST /v1/members/{name}/forget and POST /v1/forget-failed.
type Forgotten struct {
	Schema  string            `json:"schema"`
	Members []ForgottenMember `json:"members"`
}

// ForgottenMember is a member that was removed from the cluster.
type ForgottenMember struct {
	Name  string `json:"name"`
	Addr  string `json:"addr"`
	State State  `json:"state"` // its last state: failed, left or unseen
}

// SendRequest is the body of POST /v1/events: an event for all members, or for the
// members that have all of Tags.
type SendRequest struct {
	Name    string            `json:"name"`
	Payload string            `json:"payload,omitempty"` // text, at most 512 bytes
	Tags    map[string]string `json:"tags,omitempty"`
}

// Sent answers a SendRequest.
type Sent struct {
	Schema string `json:"schema"`
	ID     string `json:"id"`
	Name   string `json:"name"`
}

// Tags asks for the tags of the agent's host.
func (c *Client) Tags(ctx context.Context) (Tags, error) {
	return get[Tags](ctx, c, "/v1/tags", nil, 0)
}

// ChangeTags sets and unsets tags of the agent's host. The changes take precedence over
// its configuration.
func (c *Client) ChangeTags(ctx context.Context, r TagsRequest) (Tags, error) {
	return ask[Tags](ctx, c, http.MethodPatch, "/v1/tags", nil, r, 0)
}

// Send sends an event to the cluster. Every member that is reachable within the next minute
// gets it at least once, even a member that starts during that minute.
func (c *Client) Send(ctx context.Context, r SendRequest) (Sent, error) {
	return ask[Sent](ctx, c, http.MethodPost, "/v1/events", nil, r, 0)
}

// Drain takes a service of the agent's host, or the whole host if service is empty, out of
// rotation until Undrain. A drained host or service is still listed. reason is shown to
// operators. service is a service's name, which selects all its instances on the host, or else
// the id of one instance.
func (c *Client) Drain(ctx context.Context, service, reason string) error {
	return c.put(ctx, drainPath(service), DrainRequest{Draining: true, Reason: reason})
}

// Undrain ends a Drain.
func (c *Client) Undrain(ctx context.Context, service string) error {
	return c.put(ctx, drainPath(service), DrainRequest{})
}

// drainPath returns the path for a DrainRequest for a service, or for the whole host if
// service is empty.
func drainPath(service string) string {
	if service == "" {
		return "/v1/drain"
	}
	return "/v1/services/" + PathSegment(service) + "/drain"
}
