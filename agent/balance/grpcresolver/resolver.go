// Package grpcresolver lets gRPC clients find services through the agent of their host.
// The target peer:///web stands for the instances of web that are in rotation. Instances whose
// health check warns are used only if there are no others. Weights and zones are ignored.
//
//	import "github.com/peerhq/peer/agent/balance/grpcresolver"
//
//	conn, err := grpc.NewClient("peer:///web",
//		grpc.WithDefaultServiceConfig(`{"loadBalancingConfig":[{"round_robin":{}}]}`),
//		grpc.WithContextDialer(grpcresolver.Dial),
//		grpc.WithTransportCredentials(…))
//
// Name a balancer, as here: the default of gRPC, pick_first, uses a single instance. The
// forms of a target are
//
//	peer:///web                      through the agent that PEER_HTTP_ADDR names, or that of this host
//	peer://127.0.0.1:7980/web        through the agent at that address
//	peer:///web?tag=v2&tag=eu        only instances with all of these tags
//	peer:///web?member=zone:x        only on members with this tag
//
// gRPC learns of changes within milliseconds. If no instance is live, RPCs fail with the
// code Unavailable, and those with WaitForReady wait for one. While the agent is down,
// gRPC keeps the last list. If there is no list yet, RPCs fail with the agent's
// error.
//
// gRPC lets the RPCs to an instance that leaves the list finish, and a resolver cannot end
// them. If the host has lost power, they wait for their deadline, or for a quarter of an
// hour or more. With [Dial] they fail with Unavailable after seven seconds, and a retryPolicy in
// the service config sends them elsewhere.
//
// No other package of this module imports gRPC: only programs that import this one build it.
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
	"github.com/peerhq/peer/internal/naming"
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
			return cfg, fmt.Errorf("unknown parameter %q: there are tag and member", k)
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
