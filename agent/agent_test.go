package agent_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

func TestMain(m *testing.M) {
	testenv.UnsetUserEnv()
	testenv.DefaultParallel(8, 4) // the tests mostly wait
	m.Run()
}

// start runs an agent on free loopback ports until the test ends.
func start(t *testing.T, edit func(*agent.Config)) *agent.Agent {
	t.Helper()
	c := agent.DefaultConfig()
	c.Name = "a"
	c.Bind = "127.0.0.1:0"
	c.HTTP.Addr = "127.0.0.1:0"
	c.Version = "1.2.3"
	c.HTTP.Socket = testenv.Socket(t)
	if edit != nil {
		edit(&c)
	}
	a, err := agent.Start(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = a.Stop(context.Background()) })
	return a
}

func client(t *testing.T, a *agent.Agent) *api.Client {
	t.Helper()
	c, err := api.NewClient(a.HTTPAddr())
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// operatorClient returns a client with operator access through a's Unix socket.
func operatorClient(t testing.TB, a *agent.Agent) *api.Client {
	t.Helper()
	testenv.NeedsUnix(t, "the agent's socket")
	if a.Socket() == "" {
		panic("this agent has no socket, so the client would find another one")
	}
	c, err := api.NewClient(a.Socket())
	if err != nil {
		panic(err)
	}
	return c
}

func TestThreeAgentsJoinBalanceAndDetectDepartures(t *testing.T) {
	t.Parallel()
	for _, host := range []string{"127.0.0.1", "[::1]"} {
		t.Run(host, func(t *testing.T) { threeAgents(t, host) })
	}
}

func threeAgents(t *testing.T, host string) {
	l, err := net.Listen("tcp", host+":0")
	if err != nil {
		testenv.Unavailable(t, "ipv6", fmt.Sprintf("this host has no %s: %v", host, err))
	}
	_ = l.Close()
	on := func(name string, join ...string) *agent.Agent {
		return start(t, func(c *agent.Config) {
			c.Name = name
			c.Bind = host + ":0"
			c.HTTP.Addr = host + ":0"
			c.Join = join
		})
	}
	a := on("a")
	b := on("b", a.GossipAddr())
	c := on("c", a.GossipAddr())
	ca := client(t, a)
	cb := client(t, b)
	testenv.Eventually(t, "a and b see three members", func() bool {
		sa, erra := ca.Status(t.Context())
		sb, errb := cb.Status(t.Context())
		return erra == nil && errb == nil && sa.Cluster.Alive == 3 && sb.Cluster.Alive == 3
	})
	seen := map[string]int{}
	for range 9 {
		n, err := ca.Next(t.Context(), api.NextQuery{})
		if err != nil {
			t.Fatal(err)
		}
		seen[n.Peers[0].Name]++
	}
	if seen["a"] != 3 || seen["b"] != 3 || seen["c"] != 3 {
		t.Errorf("selections per member in 9 calls of Next = %v, want 3 for each member", seen)
	}
	n, err := ca.Next(t.Context(), api.NextQuery{Count: 5, Exclude: []string{"b"}})
	if err != nil || len(n.Peers) != 2 {
		t.Errorf("Next(count 5, exclude b) = %v, %v; want 2 peers", n.Peers, err)
	}
	m, err := ca.Member(t.Context(), "c")
	if err != nil || m.Addr != c.GossipAddr() || !strings.HasPrefix(m.Addr, host+":") {
		t.Errorf("Member(c).Addr = %s, %v; want %s", m.Addr, err, c.GossipAddr())
	}
	if err := b.Stop(t.Context()); err != nil {
		t.Error(err)
	}
	testenv.Eventually(t, "agent a knows that b has left", func() bool { // cluster's TestLeaveIsQuick checks the timing
		m, err := ca.Member(t.Context(), "b")
		return err == nil && m.State == "left" && !m.Eligible
	})
	c.Kill()
	testenv.Eventually(t, "agent a knows that c is dead", func() bool {
		m, err := ca.Member(t.Context(), "c")
		return err == nil && m.State == "failed" && m.Cause == "crashed"
	})
}
