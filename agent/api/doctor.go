package api

import (
	"context"
	"net/url"
	"time"
)

// doctorExtraTimeout is how much longer than other requests a diagnosis may take.
const doctorExtraTimeout = 30 * time.Second

// Diagnosis answers GET /v1/doctor: the problems that an agent finds by testing its
// cluster, its host and Redis.
type Diagnosis struct {
	Schema   string        `json:"schema"`
	SeenBy   string        `json:"seen_by"`
	AsOf     time.Time     `json:"as_of"`
	Findings []Finding     `json:"findings"` // the problems
	Notes    []Note        `json:"notes"`    // facts that need no fix: working parts, deliberate choices, and skipped tests
	Members  []MemberWays  `json:"members"`  // the other live members, sorted by name
	Redis    *RedisOutcome `json:"redis"`    // null if none is configured, or only some members were tested
}

// Finding is a problem with its fix.
type Finding struct {
	About []string `json:"about"` // what is affected: names of members, or "redis", "settings" or "agent"
	Code  string   `json:"code"`  // a stable identifier of the kind of problem
	Text  string   `json:"text"`
	Fix   string   `json:"fix"`
}

// Note is information that is not a problem.
type Note struct {
	About   string `json:"about"`
	Text    string `json:"text"`
	Warning bool   `json:"warning,omitempty"` // it needs attention, unless it is intended
	// Kind says what a warning is about. SubjectJob includes elections.
	Kind SubjectKind `json:"kind,omitempty"`
}

// MemberWays reports which network paths between the agent and another member work.
type MemberWays struct {
	Name         string   `json:"name"`
	Addr         string   `json:"addr"`
	Answered     bool     `json:"answered"` // the member answered; if false, the other fields are unknown
	TCPTo        bool     `json:"tcp_to"`   // the agent can connect to the member
	TCPFrom      bool     `json:"tcp_from"` // the member can connect to the agent, at its advertised address
	UDPTo        bool     `json:"udp_to"`
	UDPFrom      bool     `json:"udp_from"`
	UDPLong      bool     `json:"udp_long"` // datagrams of 1,400 bytes arrive in both directions
	RTTMS        *float64 `json:"rtt_ms"`
	ClockAheadMS float64  `json:"clock_ahead_ms"` // how far the member's clock is ahead of the agent's
	Version      string   `json:"version"`
	Key          string   `json:"key"`    // fingerprint of the key that it encrypts with, or ""
	Status       *Status  `json:"status"` // the member's own status, as from its GET /v1/status; null if unknown
}

// RedisOutcome is the result of taking a lock as a test.
type RedisOutcome struct {
	Addr        string            `json:"addr"`
	RoundTripMS *float64          `json:"round_trip_ms"`
	Facts       map[string]string `json:"facts"` // values from Redis's INFO; empty if the agent may not run that command
}

// Doctor asks the agent for a diagnosis, of everything or of the members called name. It
// takes about a second if there are no problems, and up to half a minute.
func (c *Client) Doctor(ctx context.Context, name string) (Diagnosis, error) {
	q := url.Values{}
	set(q, "name", name)
	return get[Diagnosis](ctx, c, "/v1/doctor", q, doctorExtraTimeout)
}
