package api

import (
	"context"
	"time"
)

// SchemaShards is the Schema of Shards.
const SchemaShards = "peer.shards/v1"

// The kinds of problems with shards.
const (
	KindNoElection Kind = "no-such-election" // 404: no agent announces a candidate for it
	KindNoOwner    Kind = "no-owner"         // 503: the shard of the key has no owner in rotation
)

// ChangedShards says that a member has gained or given up shards, or a leadership.
const ChangedShards Changed = "shards"

// PolicyOwner picks the instance that owns the shard of the key; see ShardOf.
const PolicyOwner Policy = "owner"

// Shards answers GET /v1/shards.
type Shards struct {
	Schema    string     `json:"schema"`
	SeenBy    string     `json:"seen_by"`
	Elections []ShardSet `json:"elections"` // sorted by name
}

// ShardSet lists the owners of the shards of one election, according to the owners'
// announcements. It answers GET /v1/shards/{name}. An election of a leader has only shard 0.
// If it allows several leaders at a time (slots), only one of them is shown.
type ShardSet struct {
	Name    string      `json:"name"`
	State   WorkState   `json:"state"`   // the election's problem, or else the worst state of its shards
	Service string      `json:"service"` // the service that the owners announce, or ""
	Shards  []Shard     `json:"shards"`  // all shards, in order
	Hosts   []ShardHost `json:"hosts"`   // the hosts with an announced candidate, sorted by name
	Unowned []int       `json:"unowned"` // the shards without an owner on a live member
	// Conflicts lists the hosts whose candidates want another number of shards. Their
	// shards are not in Shards.
	Conflicts []ShardConflict `json:"conflicts"`
}

// Shard is one shard and its owner.
type Shard struct {
	Shard int        `json:"shard"`
	Node  string     `json:"node"`  // "" without an owner
	Fence uint64     `json:"fence"` // 0 without an owner
	Since *time.Time `json:"since"` // when the owner acquired the shard, by the Redis server's clock
	// State is the state of the owner's member, and is omitted if that is alive or unknown. A leader on a
	// failed host remains the owner until its lock expires, or for longer if only its agent has failed.
	State State `json:"state,omitempty"`
	// WorkState is the agent's verdict on the shard or the leader.
	WorkState WorkState `json:"work_state"`
	// Unconfirmed says why nothing shows that the owner still runs.
	Unconfirmed string `json:"unconfirmed,omitempty"`
}

// ShardHost is a host with candidates.
type ShardHost struct {
	Node     string `json:"node"`
	State    State  `json:"state"`
	Draining bool   `json:"draining"`
	Owned    int    `json:"owned"` // the number of shards that it owns
	// Ineligible is set if a candidate of the host is a last resort, which gets work only if
	// no better candidate waits. It gives the cause.
	Ineligible Ineligibility `json:"ineligible,omitempty"`
	Reason     string        `json:"reason,omitempty"` // a human-readable explanation of Ineligible
}

// ShardConflict is a host with a candidate that disagrees about the number of shards.
type ShardConflict struct {
	Node   string `json:"node"`
	Shards int    `json:"shards"` // the number of shards, or 0 for a single leader
}

// Shards returns the owners of the shards of all elections.
func (c *Client) Shards(ctx context.Context) (Shards, error) {
	return get[Shards](ctx, c, "/v1/shards", nil, 0)
}

// BriefShards is like Shards, but may leave out the states, for which the agent reads Redis. Use it for polling.
func (c *Client) BriefShards(ctx context.Context) (Shards, error) {
	variant := *c
	variant.minimal = true
	return variant.Shards(ctx)
}

// ShardSet returns the owners of the shards of one election. If it has no candidates, the
// error is a *Problem of kind KindNoElection.
func (c *Client) ShardSet(ctx context.Context, name string) (ShardSet, error) {
	return get[ShardSet](ctx, c, "/v1/shards/"+PathSegment(name), nil, 0)
}
