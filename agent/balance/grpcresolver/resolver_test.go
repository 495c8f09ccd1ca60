package grpcresolver_test

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/status"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/balance"
	"github.com/peerhq/peer/agent/balance/grpcresolver"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

const roundRobin = `{"loadBalancingConfig":[{"round_robin":{}}]}`

// host runs an agent and, optionally, a gRPC server.
type host struct {
	t      testing.TB
	cfg    agent.Config
	agent  *agent.Agent
	server *grpc.Server
	at     string // the gRPC server's address
}

// newHost starts an agent that joins seeds. If serves is true, it also starts a gRPC server and
// registers it as web.
func newHost(t testing.TB, name string, serves bool, seeds ...*host) *host {
	t.Helper()
	h := &host{t: t, cfg: agent.DefaultConfig()}
	h.cfg.Name = name
	h.cfg.Bind = "127.0.0.1:0"
	h.cfg.HTTP.Addr = "127.0.0.1:" + testenv.FreePort()
	h.cfg.Mode = api.ModeDev // lets the tests drain over TCP
	for _, s := range seeds {
		h.cfg.Join = append(h.cfg.Join, s.agent.GossipAddr())
	}
	h.startAgent()
	t.Cleanup(func() { _ = h.agent.Stop(context.Background()) })
	if serves {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		h.at = l.Addr().String()
		h.server = grpc.NewServer()
		healthpb.RegisterHealthServer(h.server, health.NewServer())
		go func() { _ = h.server.Serve(l) }()
		t.Cleanup(h.server.Stop)
		port := uint16(l.Addr().(*net.TCPAddr).Port)
		if err := h.client().Register(t.Context(), "web", api.Registration{Port: port, Tags: []string{"v-" + name}}); err != nil {
			t.Fatal(err)
		}
	}
	return h
}

func (h *host) startAgent() {
	h.t.Helper()
	a, err := agent.Start(h.cfg)
	if err != nil {
		h.t.Fatal(err)
	}
	h.agent = a
}

func (h *host) client() *api.Client {
	h.t.Helper()
	c, err := api.NewClient(h.cfg.HTTP.Addr)
	if err != nil {
		h.t.Fatal(err)
	}
	return c
}

// drain takes the server out of rotation, or puts it back.
func (h *host) drain(draining bool) {
	h.t.Helper()
	err := h.client().Undrain(h.t.Context(), "web")
	if draining {
		err = h.client().Drain(h.t.Context(), "web", "")
	}
	if err != nil {
		h.t.Fatal(err)
	}
}

// dial connects to target, resolving it through h's agent.
func dial(t testing.TB, h *host, target string) *grpc.ClientConn {
	t.Helper()
	conn, err := grpc.NewClient(target,
		grpc.WithResolvers(grpcresolver.New(balance.Config{Agent: h.cfg.HTTP.Addr, Settle: 20 * time.Second})),
		grpc.WithDefaultServiceConfig(roundRobin),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

// ask does one RPC and returns the address of the server that answered.
func ask(ctx context.Context, conn *grpc.ClientConn, opts ...grpc.CallOption) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	var from peer.Peer
	_, err := healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{}, append(opts, grpc.Peer(&from))...)
	if err != nil {
		return "", err
	}
	return from.Addr.String(), nil
}

// eventually polls f until it succeeds, and fails the test after 30 seconds.
func eventually(t testing.TB, what string, f func() error) {
	t.Helper()
	var err error
	ok := testenv.Poll(30*time.Second, 10*time.Millisecond, func() bool {
		err = f()
		return err == nil
	})
	if !ok {
		t.Fatalf("timed out waiting until %s: %v", what, err)
	}
}

// answers waits until RPCs are spread evenly over exactly these hosts.
func answers(t testing.TB, conn *grpc.ClientConn, want ...*host) {
	t.Helper()
	eventually(t, fmt.Sprintf("%d servers answer in turn", len(want)), func() error {
		got := map[string]int{}
		for range 4 * len(want) {
			at, err := ask(t.Context(), conn)
			if err != nil {
				return err
			}
			got[at]++
		}
		for _, h := range want {
			if got[h.at] != 4 {
				return fmt.Errorf("RPCs per server = %v, want 4 each", got)
			}
		}
		return nil
	})
}

// gRPC's round-robin balancer follows servers as they leave and return, even after all have left.
func TestResolverFollowsServersLeavingAndReturning(t *testing.T) {
	a := newHost(t, "a", false)
	b := newHost(t, "b", true, a)
	c := newHost(t, "c", true, a)
	conn := dial(t, a, "peer:///web")
	answers(t, conn, b, c)

	b.drain(true)
	answers(t, conn, c)
	b.drain(false)
	answers(t, conn, b, c)

	// The server is drained before it stops, as in a deployment.
	c.drain(true)
	answers(t, conn, b)
	c.server.GracefulStop()
	answers(t, conn, b)

	// With no servers left, a normal call fails and a WaitForReady call waits for one to return.
	b.drain(true)
	eventually(t, "RPCs fail with Unavailable", func() error {
		if at, err := ask(t.Context(), conn); status.Code(err) != codes.Unavailable {
			return fmt.Errorf("RPC = %s, %v; want Unavailable", at, err)
		}
		return nil
	})
	type result struct {
		at   string
		err  error
		took time.Time
	}
	waiting := make(chan result, 1)
	go func() {
		at, err := ask(context.Background(), conn, grpc.WaitForReady(true))
		waiting <- result{at, err, time.Now()}
	}()
	select {
	case r := <-waiting:
		t.Fatalf("the waiting RPC returned %s, %v with no server up, want it to block", r.at, r.err)
	case <-time.After(300 * time.Millisecond):
	}
	b.drain(false)
	back := time.Now()
	r := <-waiting
	if r.err != nil || r.at != b.at {
		t.Errorf(`the waiting RPC was served by %s with error %v, want a response from server "b"`, r.at, r.err)
	}
	t.Logf("who waited was served %v after somebody was back", r.took.Sub(back))
	answers(t, conn, b)
}

// RPCs keep working while the agent restarts, and updates resume afterwards.
func TestRPCsSucceedWhileAgentRestarts(t *testing.T) {
	slow.Test(t)
	a := newHost(t, "a", false)
	b := newHost(t, "b", true, a)
	c := newHost(t, "c", true, a)
	a.cfg.Join = []string{b.agent.GossipAddr()}
	conn := dial(t, a, "peer:///web")
	answers(t, conn, b, c)
	for name, end := range map[string]func(){
		"killed":  func() { a.agent.Kill() },
		"stopped": func() { _ = a.agent.Stop(context.Background()) },
	} {
		end()
		for range 20 {
			if _, err := ask(t.Context(), conn); err != nil {
				t.Fatalf("RPC failed after the agent was %s: %v", name, err)
			}
			time.Sleep(10 * time.Millisecond) // spreads the RPCs over the Watch's reconnect attempts
		}
		a.startAgent()
		for range 50 {
			if _, err := ask(t.Context(), conn); err != nil {
				t.Fatalf("RPC failed after the agent was %s and restarted: %v", name, err)
			}
			time.Sleep(10 * time.Millisecond)
		}
		answers(t, conn, b, c)
		c.drain(true)
		answers(t, conn, b)
		c.drain(false)
		answers(t, conn, b, c)
	}
}

// While the agent is down, RPCs fail with an explanation. A WaitForReady call succeeds once the
// agent is back.
func TestRPCsAreUnavailableUntilAgentStarts(t *testing.T) {
	b := newHost(t, "b", true)
	a := newHost(t, "a", false, b)
	a.agent.Kill()
	conn := dial(t, a, "peer:///web")
	if _, err := ask(t.Context(), conn); status.Code(err) != codes.Unavailable || !strings.Contains(err.Error(), "no agent answers") {
		t.Errorf("RPC without an agent = %v, want Unavailable with the reason", err)
	}
	a.startAgent()
	if at, err := ask(t.Context(), conn, grpc.WaitForReady(true)); err != nil || at != b.at {
		t.Errorf(`the WaitForReady RPC was served by %s with error %v, want a response from server "b"`, at, err)
	}
}

// Valid targets resolve to the matching servers, and invalid ones produce a helpful error.
func TestTargetsResolveOrExplainTheError(t *testing.T) {
	a := newHost(t, "a", true)
	b := newHost(t, "b", true, a)
	eventually(t, "b sees both", func() error {
		if g, err := b.client().Service(t.Context(), "web", api.ServicesQuery{}); err != nil || g.Eligible != 2 {
			return fmt.Errorf("eligible instances = %d, %v; want 2", g.Eligible, err)
		}
		return nil
	})
	for target, want := range map[string][]*host{
		"peer:///web":                             {a, b},
		"peer:web":                                {a, b},
		"peer://" + b.agent.HTTPAddr() + "/web":   {a, b},
		"peer:///web?tag=v-b":                     {b},
		"peer:///web?tag=v-b&member=zone:nowhere": nil,
		"peer:///wbe":                             nil,
	} {
		conn := dial(t, b, target)
		if want == nil {
			if _, err := ask(t.Context(), conn); status.Code(err) != codes.Unavailable {
				t.Errorf("RPC to %s = %v, want Unavailable", target, err)
			}
			continue
		}
		answers(t, conn, want...)
	}
	for target, want := range map[string]string{
		"peer:///":                 "want peer:///SERVICE",
		"peer:///web/v1":           "want peer:///SERVICE",
		"peer:///web?tga=x":        `unknown parameter "tga"`,
		"peer:///web?member=x":     "want member=KEY:VALUE",
		"peer://u:p@127.0.0.1/web": "it carries a user",
		"peer://127.0.0.1:0/web":   "parse agent address",
	} {
		conn, err := grpc.NewClient(target, grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err == nil {
			conn.Connect()
			_, err = ask(t.Context(), conn)
			conn.Close()
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("gRPC target %s: error = %v, want it to contain %q", target, err, want)
		}
		if err != nil && strings.Contains(err.Error(), "u:p@") {
			t.Errorf("the error repeats the password: %v", err)
		}
	}
	if resolver.Get(grpcresolver.Scheme) == nil {
		t.Error("resolver.Get(grpcresolver.Scheme) = nil, want the resolver registered with gRPC")
	}
}

// An instance with a warning is used only if no other instance is available.
func TestInstanceWithHealthWarningIsUsedOnlyAsLastResort(t *testing.T) {
	a := newHost(t, "a", true)
	b := newHost(t, "b", true, a)
	conn := dial(t, b, "peer:///web")
	answers(t, conn, a, b)
	c := b.client()
	defer c.Close()
	reg := api.Registration{Port: netip.MustParseAddrPort(b.at).Port(), Check: &api.ServiceCheck{TTLMS: 600_000}}
	if err := c.Register(t.Context(), "web", reg); err != nil {
		t.Fatal(err)
	}
	if err := c.Pass(t.Context(), "web", api.PassRequest{Health: api.HealthWarning}); err != nil {
		t.Fatal(err)
	}
	for n, end := 0, time.Now().Add(30*time.Second); n < 20; n++ {
		at, err := ask(t.Context(), conn)
		if err != nil || time.Now().After(end) {
			t.Fatalf("RPCs fail or still reach the instance with a warning, want only the healthy one used: %v", err)
		}
		if at == b.at {
			n = 0
		}
	}
}

func TestOwnerPolicyIsRejected(t *testing.T) {
	target := resolver.Target{URL: url.URL{Scheme: grpcresolver.Scheme, Path: "/web"}}
	_, err := grpcresolver.New(balance.Config{Policy: balance.Owner, Agent: "127.0.0.1:" + testenv.FreePort()}).Build(target, nil, resolver.BuildOptions{})
	if err == nil || !strings.Contains(err.Error(), "sees no keys") {
		t.Errorf("Build with the Owner policy = %v, want an error that the resolver sees no keys", err)
	}
}

func TestIgnoredFieldsAreLogged(t *testing.T) {
	for want, cfg := range map[string]balance.Config{
		"":                      {ZoneTag: "zone", Subset: 2},
		"without Config.Subset": {ZoneTag: "zone"},
		"Config.OnChange":       {OnChange: func(balance.View) {}},
	} {
		got := testenv.DefaultLog(func() { grpcresolver.New(cfg) })
		if !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("logged %q, want %q", got, want)
		}
	}
}
