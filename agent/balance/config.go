package balance

import (
	"errors"
	"fmt"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/base/restart"
	"github.com/peerhq/peer/selector"
)

// Config configures which peers a Watch follows and how it picks them. The zero value follows
// all members (the agents of the cluster) through the agent of this host.
type Config struct {
	// Service is the name of the service. Default: the members themselves, with
	// their gossip addresses.
	Service string
	// Tags selects instances of Service that have all of these tags.
	Tags []string
	// MemberTags selects members that have all of these tags.
	MemberTags map[string]string

	// Agent is the address of the local agent, as for api.NewClient. Default: the
	// environment variable PEER_HTTP_ADDR, or else the agent of this host. The Watch also
	// uses the credentials that the environment names (api.CredentialsOf).
	Agent string
	// Client is used instead of Agent, for example with other credentials. The Watch does
	// not close it.
	Client *api.Client

	// Policy picks among the peers in rotation. Default: round robin, which ignores the weights of
	// the instances; use selector.Weighted to follow them. Round-trip times, for Nearest, are measured
	// by the agent, and may be up to 2*Wait old. Besides the selector's policies there is [Owner].
	// For a sharded service, ByKey picks like Owner, except that a pick without a key takes the next turn.
	Policy selector.Policy
	// Subset is how many instances of Service this program uses, to limit the number of
	// connections in a large fleet. Each host uses a different subset, and each instance is
	// used by about the same number of hosts; few subsets change when an instance or host is
	// added or removed. Instances that Policy and zones prefer come first. The load is
	// even only if every member calls the service: with few callers, some instances
	// get no requests. Default: all.
	Subset int
	// Seed determines the order of the round robin. Default: random, so that the clients of a
	// service have different orders.
	Seed string
	// ZoneTag is the name of the member tag whose value is the zone. Peers in the zone Home are
	// preferred; other zones get requests when too few peers are left in Home. Default: no
	// zones.
	ZoneTag string
	// Home is the zone of this program. Default: the agent's zone, which is read when the Watch
	// or the agent starts. If the agent has none, all zones are equal.
	Home string
	// Tune, if not nil, may change the selector's configuration, such as Cooldown,
	// SlowStart (5 s here) or SelfRule.
	Tune func(*selector.Config[*Peer])

	// OnChange, if not nil, is called with the first view, with each view whose peers
	// differ from the last, and when the agent fails or recovers (see View.Err). The
	// calls come one after the other from the Watch's goroutine. They must be quick and
	// must not call Close.
	OnChange func(View)

	// Wait is how long one long poll of the agent waits for a change, from one second to ten
	// minutes. A hung agent is noticed only after Wait plus the Client's time-out. Default: 30 s.
	Wait time.Duration
	// Settle is how long a restarted agent may need to learn about all members. During
	// that time the Watch ignores responses in which known peers are missing. Negative: no delay.
	// Default: 3 s.
	Settle time.Duration

	// Overflow lets the keys of a busy instance go to other instances under ByKey, which protects a
	// cache from a hot key. Other policies ignore it. Default: a key stays with its instance however
	// busy that instance is, as sessions need. The key still moves while its instance fails or is out
	// of rotation, and for a retry or a hedged request.
	Overflow bool
}

func (c Config) withDefaults() Config {
	if c.Wait == 0 {
		c.Wait = 30 * time.Second
	}
	if c.Settle == 0 {
		c.Settle = restart.CatchUpWindow
	}
	return c
}

// validate returns all errors in c, joined.
func (c Config) validate() error {
	var errs []error
	if len(c.Tags) > 0 && c.Service == "" {
		errs = append(errs, errors.New("tags without a service: set Service too, or use MemberTags"))
	}
	if _, err := selector.ParsePolicy(c.Policy.String()); err != nil && c.Policy != Owner {
		errs = append(errs, fmt.Errorf("policy %d: use one of the selector's constants, or Owner", c.Policy))
	}
	if c.Policy == Owner && (c.Service == "" || c.Subset != 0) {
		errs = append(errs, errors.New("policy Owner: set Service, and no Subset, since every shard has only one owner"))
	}
	if c.Subset != 0 && (c.Subset < 0 || c.Service == "") {
		errs = append(errs, fmt.Errorf("subset %d: Subset must be a positive number of instances, and requires Service", c.Subset))
	}
	if c.Home != "" && c.ZoneTag == "" {
		errs = append(errs, errors.New("home without zones: set ZoneTag to the member tag that holds the zone"))
	}
	if c.Wait < time.Second || c.Wait > 10*time.Minute {
		errs = append(errs, fmt.Errorf("wait %v: must be between 1 second and 10 minutes", c.Wait))
	}
	return errors.Join(errs...)
}
