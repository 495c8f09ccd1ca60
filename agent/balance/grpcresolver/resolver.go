// Package grpcresolver lets gRPC clients discover services through the agent on their host. The
// target peer:///web resolves to the instances of the service web that are in rotation.
//
//	import "github.com/peerhq/peer/agent/balance/grpcresolver"
//
//	conn, err := grpc.NewClient("peer:///web",
//		grpc.WithDefaultServiceConfig(`{"loadBalancingConfig":[{"round_robin":{}}]}`),
//		grpc.WithContextDialer(grpcresolver.Dial),
//		grpc.WithTransportCredentials(insecure.NewCredentials())) // or your TLS credentials
//	if err != nil {
//		return err
//	}
//	defer conn.Close()
//
// Specify a load balancing policy as shown here, because gRPC's default, pick_first, sends all RPCs
// to one instance. Instances whose health check reports a warning are used only if no others are
// available. The resolver ignores weights and zones.
//
// No other package in this module imports gRPC, so the other packages do not add gRPC to your
// program.
//
// # Targets
//
// A target can also specify the agent's address or filter the instances:
//
//	peer:///web                      through the local agent, or PEER_HTTP_ADDR if it is set
//	peer://127.0.0.1:7980/web        through the agent at that address
//	peer:///web?tag=v2&tag=eu        only instances with all of these tags
//	peer:///web?member=zone:x        only on members with this tag
//
// # When something fails
//
// Changes to the instance list reach gRPC within milliseconds. If there is no live instance, RPCs
// fail with the code Unavailable, unless they use WaitForReady, in which case they wait for an
// instance.
//
// While the agent is down, gRPC keeps using the last list it received. If it has not received a
// list yet, RPCs fail with the error from the request to the agent.
//
// When an instance leaves the list, gRPC lets the RPCs in flight to that instance finish, and a
// resolver cannot cancel them. If the instance's host has lost power, those RPCs hang until their
// deadline, or for 15 minutes or more if they have none. Use [Dial] to make them fail with
// Unavailable after seven seconds instead. A retryPolicy in the service config can then send them
// to another instance. On systems other than Linux, the seven-second limit applies only to idle
// connections.
package grpcresolver

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"

	"google.golang.org/grpc/resolver"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/balance"
	"github.com/peerhq/peer/internal/base/naming"
	"github.com/peerhq/peer/selector"
)

// Scheme is the scheme of the targets.
const Scheme = "peer"

func init() { resolver.Register(New(balance.Config{})) }

// New returns a builder for grpc.WithResolvers, for example for an agent that needs a
// token or TLS. It follows services with the configuration cfg. Service, Tags and
// MemberTags come from the target. If the target names an agent, that agent is used instead
// of cfg.Agent and cfg.Client. cfg.OnChange is not called. Settings that pick a single
// peer, such as Policy, have no effect; the policy Owner is an error. New logs a warning about
// such fields to slog's default logger.
func New(cfg balance.Config) resolver.Builder {
	const gRPCPicks = "in a resolver: gRPC picks the instance, as its service config says"
	all := cfg.Subset == 0 // otherwise the preferences choose the subset
	for _, f := range []struct {
		name, condition string
		ignored         bool
	}{
		{"Service", "in a resolver: the target names the service", cfg.Service != ""},
		{"OnChange", "in a resolver: use balance.Start", cfg.OnChange != nil},
		{"Seed", gRPCPicks, all && cfg.Seed != ""},
		{"Policy", gRPCPicks, all && cfg.Policy != selector.RoundRobin},
		{"Tune", gRPCPicks, all && cfg.Tune != nil},
		{"ZoneTag", "in a resolver without Config.Subset", all && cfg.ZoneTag != ""},
	} {
		if f.ignored {
			naming.WarnIgnored(nil, "Config."+f.name, f.condition)
		}
	}
	return builder{cfg}
}

// Dial is [balance.DialContext] for grpc.WithContextDialer. Unlike gRPC's keepalive pings it
// detects a dead host without any setting on the server. It uses no proxy.
func Dial(ctx context.Context, addr string) (net.Conn, error) {
	return balance.DialContext(ctx, "tcp", addr)
}

type builder struct{ cfg balance.Config }

// Scheme returns the scheme of the targets.
func (builder) Scheme() string { return Scheme }

// Build begins to follow the service of a target. gRPC calls it.
func (b builder) Build(target resolver.Target, cc resolver.ClientConn, _ resolver.BuildOptions) (resolver.Resolver, error) {
	cfg, err := parse(target.URL, b.cfg)
	if err != nil {
		return nil, fmt.Errorf("target %s: %w", target.URL.Redacted(), err)
	}
	cfg.OnChange = func(v balance.View) { updateConn(cc, v) }
	w, err := balance.Start(cfg)
	if err != nil {
		return nil, fmt.Errorf("target %s: %w", target.URL.Redacted(), err)
	}
	return watchResolver{w}, nil
}

// parse returns cfg with the service, agent and filters from the target URL u.
func parse(u url.URL, cfg balance.Config) (balance.Config, error) {
	if cfg.Policy == balance.Owner {
		return cfg, errors.New("a resolver sees no keys: for the policy Owner, connect to the peer that balance.Watch.NextFor returns")
	}
	name := u.Path
	if name == "" {
		name = u.Opaque
	}
	cfg.Service = strings.TrimPrefix(name, "/")
	if cfg.Service == "" || strings.Contains(cfg.Service, "/") {
		return cfg, errors.New("want peer:///SERVICE, or peer://HOST:PORT/SERVICE")
	}
	if u.User != nil {
		return cfg, errors.New("it carries a user name, but agents accept only tokens: remove it, and pass a balance.Config whose Client has the token to New")
	}
	if u.Host != "" {
		cfg.Agent = u.Host
		cfg.Client = nil
	}
	q, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return cfg, err
	}
	for k, vs := range q {
		switch k {
		case "tag":
			cfg.Tags = vs
		case "member":
			cfg.MemberTags = map[string]string{}
			for _, v := range vs {
				tag, value, ok := strings.Cut(v, ":")
				if !ok || tag == "" {
					return cfg, fmt.Errorf("member=%s: want member=KEY:VALUE", v)
				}
				cfg.MemberTags[tag] = value
			}
		default:
			return cfg, fmt.Errorf("unknown parameter %q: the accepted parameters are tag and member", k)
		}
	}
	return cfg, nil
}

// updateConn passes a view to gRPC. A view is the Watch's current list of instances.
//
// updateConn runs on the Watch's goroutine, for which the resolver's Close waits. That cannot
// deadlock, because the methods of cc do not wait for Close.
func updateConn(cc resolver.ClientConn, v balance.View) {
	if v.Changed.IsZero() { // the agent has never answered
		cc.ReportError(v.Err)
		return
	}
	if v.Err != nil {
		return // the agent is down, so gRPC keeps the last list
	}
	s := resolver.State{Endpoints: make([]resolver.Endpoint, 0, len(v.Peers)), Addresses: make([]resolver.Address, 0, len(v.Peers))}
	healthy := func(p *balance.Peer) bool { return p.Health != api.HealthWarning }
	anyHealthy := slices.ContainsFunc(v.Peers, healthy)
	for _, p := range v.Peers {
		if anyHealthy && !healthy(p) {
			continue
		}
		a := resolver.Address{Addr: p.HostPort()}
		s.Addresses = append(s.Addresses, a)
		s.Endpoints = append(s.Endpoints, resolver.Endpoint{Addresses: []resolver.Address{a}})
	}
	// UpdateState fails if the list is empty or the balancer rejects it. Resolving again would
	// change neither.
	_ = cc.UpdateState(s)
}

// watchResolver is a resolver whose Watch pushes updates. Close stops the Watch.
type watchResolver struct{ *balance.Watch }

// ResolveNow does nothing, because the Watch pushes each change at once.
func (watchResolver) ResolveNow(resolver.ResolveNowOptions) {}
