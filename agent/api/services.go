package api

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Services answers GET /v1/services: the services of the whole cluster, by name.
type Services struct {
	Schema   string         `json:"schema"`
	SeenBy   string         `json:"seen_by"`
	Index    uint64         `json:"index"` // rises when the services change
	AsOf     time.Time      `json:"as_of"`
	Services []ServiceGroup `json:"services"` // sorted by name
}

// ServiceGroup is one service with its instances on all hosts. It answers
// GET /v1/services/{name}.
type ServiceGroup struct {
	Name      string            `json:"name"`
	Index     uint64            `json:"index"`    // rises when this service changes
	Eligible  int               `json:"eligible"` // number of instances in rotation
	Tags      []string          `json:"tags"`     // the tags of all instances together, sorted
	Instances []ServiceInstance `json:"instances"`

	// Since is not 0 if this answer is a delta against the list with that index. Nodes then
	// names the hosts with changes, and Instances lists all instances that now run on these
	// hosts. See ServicesQuery.Changes. FollowService always yields all instances; there Nodes
	// only says which hosts changed.
	Since uint64   `json:"since,omitempty"`
	Nodes []string `json:"nodes,omitempty"`
}

// applyTo applies g, which contains the changes since old, to old and returns the whole
// group.
func (g ServiceGroup) applyTo(old ServiceGroup) ServiceGroup {
	all := slices.Clone(old.Instances) // callers may still use old
	byNode := func(i ServiceInstance, node string) int { return strings.Compare(i.Node, node) }
	for _, n := range g.Nodes {
		rangeOf := func(in []ServiceInstance) (from, to int) {
			from, _ = slices.BinarySearchFunc(in, n, byNode)
			for to = from; to < len(in) && in[to].Node == n; to++ {
			}
			return from, to
		}
		from, to := rangeOf(all)
		first, last := rangeOf(g.Instances)
		all = slices.Replace(all, from, to, g.Instances[first:last]...)
	}
	g.Instances = all
	return g
}

// ServiceInstance is one instance of a service. A host may run several.
type ServiceInstance struct {
	ID       string            `json:"id"` // unique on its host; by default the service's name
	Node     string            `json:"node"`
	Addr     string            `json:"addr"`
	Port     uint16            `json:"port"`
	Tags     []string          `json:"tags"`
	Weight   int               `json:"weight"`
	Health   ServiceHealth     `json:"health"`   // passing, warning, critical, or "" if unchecked
	Draining bool              `json:"draining"` // the instance or its whole host is drained
	Meta     map[string]string `json:"meta"`
	State    State             `json:"state"`    // the state of its member: alive, suspect, failed; left only with AgentRestarting
	Eligible bool              `json:"eligible"` // it is in rotation
	NodeTags map[string]string `json:"node_tags"`
	RTTMS    *float64          `json:"rtt_ms"`
	Self     bool              `json:"self"`           // it runs on the host of the agent that answers
	Load     *float64          `json:"load,omitempty"` // the load reported within the last 30 s: 0 is idle, 1 is fully loaded

	DrainReason string `json:"drain_reason"` // the human-readable reason for the drain

	// HealthCause tells people why the health is warning or critical, such as "HTTP 503". It may be
	// absent, and its wording may change.
	HealthCause string `json:"health_cause,omitempty"`

	// Damped is set if only the flap damping of its host keeps it out of rotation. It is eligible
	// if no other instance is. A client that filters the list should use it if no other is left.
	// An instance on the agent's own host is treated so whenever that host is suspect, and
	// so is an instance with AgentRestarting.
	Damped bool `json:"damped,omitempty"`

	// AgentRestarting is set, together with Damped, for up to 5 seconds after the instance's agent
	// has stopped or crashed. The instance is listed as that agent last reported it, with the
	// member's current State. Other damped instances are preferred to it.
	AgentRestarting bool `json:"agent_restarting,omitempty"`

	// Slow is set if the instance is critical only because good answers to its checks come late. It is
	// eligible if no other instance is, not even a damped one.
	Slow bool `json:"slow,omitempty"`

	// Shards is set only for an instance that the owner of an election's shard announces. It
	// is the election's number of shards, or 1 for a single leader. The meta key "shard" has
	// the index of the instance's shard.
	Shards int `json:"shards,omitempty"`

	// Local is set only by the agent on the service's own host.
	Local *LocalService `json:"local,omitempty"`
}

// ServiceHealth is the health of a service, or "" if it has no checks and nothing is wrong with its port.
type ServiceHealth string

// The health of a service.
const (
	HealthPassing  ServiceHealth = "passing"
	HealthWarning  ServiceHealth = "warning"  // picked only if no other instance is left
	HealthCritical ServiceHealth = "critical" // out of rotation, unless only slow instances are left
)

// LocalService contains the details of a service that only the agent on its own host
// knows.
type LocalService struct {
	Origin Origin        `json:"origin"`
	Check  *CheckStatus  `json:"check"` // the worst of Checks; null if unchecked
	Checks []CheckStatus `json:"checks"`
	// HostOnly says that the service is not announced to other hosts.
	HostOnly bool `json:"host_only"`
}

// CheckKind is the kind of a check.
type CheckKind string

// The kinds of a check.
const (
	CheckHTTP CheckKind = "http"
	CheckTCP  CheckKind = "tcp"
	CheckGRPC CheckKind = "grpc"
	CheckTTL  CheckKind = "ttl" // the service reports its health itself

	CheckProcess CheckKind = "process" // the connection of an announced instance
	CheckPort    CheckKind = "port"    // the port of an instance without checks; listed only while it is unhealthy
)

// CheckStatus is the last result of a check.
type CheckStatus struct {
	Kind      CheckKind     `json:"kind"`
	Target    string        `json:"target"` // a URL's path is masked except for the owner and operators, and so are parameters that look like secrets
	Health    ServiceHealth `json:"health"`
	Output    string        `json:"output"`
	Since     time.Time     `json:"since"`      // when the health last changed
	CheckedAt *time.Time    `json:"checked_at"` // null before the first result
	TookMS    *float64      `json:"took_ms"`
}

// HasDNSName reports whether the name of a service can be a DNS label: 1 to 63 letters,
// digits and '-', without a '-' at either end.
func HasDNSName(service string) bool {
	return service != "" && len(service) <= 63 && strings.Trim(service, "-") == service && !strings.ContainsFunc(service, func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && r != '-'
	})
}

// Registration is the body of PUT /v1/services/{name} and of POST /v1/services/{name}/hold.
type Registration struct {
	// ID is unique on the host. It allows several instances of one service there. Default:
	// the service's name, or NAME-PORT for a hold.
	ID       string            `json:"id,omitempty"`
	Port     uint16            `json:"port,omitempty"`
	Addr     string            `json:"addr,omitempty"` // default: the host's own address
	Tags     []string          `json:"tags,omitempty"`
	Weight   *int              `json:"weight,omitempty"` // 1 to 1000; default 1
	Meta     map[string]string `json:"meta,omitempty"`
	Check    *ServiceCheck     `json:"check,omitempty"`
	Checks   []ServiceCheck    `json:"checks,omitempty"` // further checks; the worst result counts
	Draining bool              `json:"draining,omitempty"`
	// Local says that the service is for programs on this host only, and is not announced
	// to other hosts. A loopback address such as 127.0.0.1 needs it.
	Local bool `json:"local,omitempty"`
	// ExpireAfterMS deregisters the instance when it has been critical for this long. Default:
	// never. For a hold it counts from the end of the last connection, and defaults to 10 minutes,
	// or up to a week while the service has no healthy instance.
	ExpireAfterMS int64 `json:"expire_after_ms,omitempty"`
}

// ServiceCheck configures a check. Exactly one of http, tcp, grpc and ttl_ms must be set.
type ServiceCheck struct {
	HTTP       string `json:"http,omitempty"`        // a URL
	TCP        string `json:"tcp,omitempty"`         // HOST:PORT
	GRPC       string `json:"grpc,omitempty"`        // HOST:PORT or HOST:PORT/SERVICE
	TTLMS      int64  `json:"ttl_ms,omitempty"`      // how long the service's health report stays valid; see PassRequest
	IntervalMS int64  `json:"interval_ms,omitempty"` // default 10,000
	TimeoutMS  int64  `json:"timeout_ms,omitempty"`  // default 5,000, or the interval if that is less
	Rise       int    `json:"rise,omitempty"`        // consecutive successes until it is healthy; default 2
	Fall       int    `json:"fall,omitempty"`        // consecutive failures until it is critical; default 3

	// Header is sent by an HTTP or gRPC check. Its values are never announced or shown.
	Header           *http.Header `json:"header,omitempty"`            // a pointer, so that a ServiceCheck is comparable
	Method           string       `json:"method,omitempty"`            // the HTTP method; default GET
	DisableRedirects bool         `json:"disable_redirects,omitempty"` // default: follow redirects to the same host and port
	GRPCUseTLS       bool         `json:"grpc_use_tls,omitempty"`      // connect to GRPC with TLS
	TLSSkipVerify    bool         `json:"tls_skip_verify,omitempty"`   // accept any certificate
	TLSServerName    string       `json:"tls_server_name,omitempty"`   // the name in the certificate; default: the target's host
	CAFile           string       `json:"ca_file,omitempty"`           // absolute path of PEM certificates to trust instead of the system's
}

// PassRequest is the body of PUT /v1/services/{name}/pass, by which a service with a TTL
// check reports its health. An empty body means passing.
type PassRequest struct {
	Health ServiceHealth `json:"health,omitempty"` // passing, warning or critical; default passing
	Output string        `json:"output,omitempty"` // one human-readable line
}

// ServicesQuery selects services. The zero value selects all and does not wait.
type ServicesQuery struct {
	Eligible bool   // only instances in rotation
	Tag      string // only instances that have this service tag

	// Index and Wait make the read block until the services are newer than Index, or for
	// Wait, at most ten minutes.
	Index uint64
	Wait  time.Duration
	// Changes asks a blocking read of one service for only the changes since Index. If the
	// agent no longer knows them, it sends all instances. See ServiceGroup.Since.
	Changes bool
}

// Values returns q as a query string.
func (q ServicesQuery) Values() url.Values {
	v := url.Values{}
	if q.Eligible {
		v.Set("eligible", "true")
	}
	set(v, "service_tag", q.Tag)
	if q.Wait > 0 {
		v.Set("index", strconv.FormatUint(q.Index, 10))
		v.Set("wait", q.Wait.String())
		if q.Changes {
			v.Set("changes", "true")
		}
	}
	return v
}

// Services returns the services of the whole cluster.
func (c *Client) Services(ctx context.Context, q ServicesQuery) (Services, error) {
	return get[Services](ctx, c, "/v1/services", q.Values(), q.Wait)
}

// Service returns one service. If it runs nowhere, the error is a *Problem of kind
// KindNoService; its Index can be used to wait for the service.
func (c *Client) Service(ctx context.Context, name string, q ServicesQuery) (ServiceGroup, error) {
	return get[ServiceGroup](ctx, c, "/v1/services/"+PathSegment(name), q.Values(), q.Wait)
}

// Register adds a service on the agent's host, or replaces the one with the same id. It
// survives a restart of the agent if that has a data dir.
func (c *Client) Register(ctx context.Context, name string, r Registration) error {
	return c.put(ctx, "/v1/services/"+PathSegment(name), r)
}

// Deregister removes a registered service. name is its id, or the service's name if the
// host runs one instance of it.
func (c *Client) Deregister(ctx context.Context, name string) error {
	_, err := c.Raw(ctx, http.MethodDelete, "/v1/services/"+PathSegment(name), nil, nil)
	return err
}

// Pass reports the health of a service with a TTL check. name is as in Deregister.
func (c *Client) Pass(ctx context.Context, name string, r PassRequest) error {
	return c.put(ctx, "/v1/services/"+PathSegment(name)+"/pass", r)
}

// LoadRequest is the body of PUT /v1/services/{name}/load.
type LoadRequest struct {
	Load float64 `json:"load"` // 0 is idle, 1 is fully loaded, above 1 requests are queued
}

// SetLoad reports how busy a service of the agent's host is: 0 is idle, 1 is fully
// loaded, and above 1 requests are queued. name is as in Deregister. The value is valid
// for 30 s, so it should be reported every few seconds.
func (c *Client) SetLoad(ctx context.Context, name string, load float64) error {
	return c.put(ctx, "/v1/services/"+PathSegment(name)+"/load", LoadRequest{load})
}

// Outcomes is the body of POST /v1/services/{name}/outcomes: the results of requests by a
// program that picks instances itself.
type Outcomes struct {
	Instances []InstanceOutcomes `json:"instances"`
}

// InstanceOutcomes counts the requests to one instance since the last report.
type InstanceOutcomes struct {
	Node     string `json:"node"`
	ID       string `json:"id"`       // the id of the instance; default: all instances on the host
	Requests int    `json:"requests"` // the number of requests, including failed ones
	Failed   int    `json:"failed"`
}

// Outcomes reports the results of requests to a service. An instance whose requests fail on
// most of the calling hosts is taken out of rotation on all hosts.
func (c *Client) Outcomes(ctx context.Context, service string, o Outcomes) error {
	body, err := json.Marshal(o)
	if err != nil {
		return fmt.Errorf("encode outcomes: %w", err)
	}
	_, err = c.Raw(ctx, http.MethodPost, "/v1/services/"+PathSegment(service)+"/outcomes", nil, body)
	return err
}

// Report reports the result of one request to a peer. After a failure, this agent picks the
// peer less often for a while. If callers on three or more hosts use the instance, and most of them
// report failures, it can also be ejected on all hosts (see `peer help balancing`).
func (c *Client) Report(ctx context.Context, r NextReport) error {
	body, err := json.Marshal(r)
	if err != nil {
		return fmt.Errorf("encode report: %w", err)
	}
	_, err = c.Raw(ctx, http.MethodPost, "/v1/next/report", nil, body)
	return err
}

func (c *Client) put(ctx context.Context, path string, doc any) error {
	body, err := json.Marshal(doc)
	if err != nil {
		return fmt.Errorf("encode request: %w", err)
	}
	_, err = c.Raw(ctx, http.MethodPut, path, nil, body)
	return err
}
