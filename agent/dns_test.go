package agent_test

import (
	"fmt"
	"net"
	"runtime"
	"strings"
	"testing"
	"time"

	mdns "github.com/miekg/dns"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// One agent's DNS server answers for the services of all members.
func TestDNSResolvesServicesOfAllMembers(t *testing.T) {
	testenv.NeedsUnix(t, "the agent's socket")
	t.Parallel()
	a := start(t, func(c *agent.Config) {
		c.DNS.Addr = "127.0.0.1:0"
		c.Cluster = "east"
		c.Services = []agent.ServiceConfig{{Name: "web", Port: 80, Tags: []string{"canary"}}}
	})
	b := start(t, func(c *agent.Config) {
		c.Name = "b"
		c.Join = []string{a.GossipAddr()}
		c.Cluster = "east"
		c.Services = []agent.ServiceConfig{{Name: "web", Port: 81, Addr: "10.0.0.2"}}
	})
	resolver := mdns.Client{Timeout: 20 * time.Second}
	ask := func(name string, qtype uint16) string {
		m, _, err := resolver.Exchange(new(mdns.Msg).SetQuestion(name, qtype), a.DNSAddr())
		if err != nil {
			return err.Error()
		}
		out := []string{mdns.RcodeToString[m.Rcode]}
		for _, rr := range m.Answer {
			switch rr := rr.(type) {
			case *mdns.A:
				out = append(out, rr.A.String())
			case *mdns.SRV:
				out = append(out, fmt.Sprintf("%s:%d", rr.Target, rr.Port))
			}
		}
		return strings.Join(out, " ")
	}
	testenv.Eventually(t, "DNS returns both web instances", func() bool {
		s := ask("web.service.peer.", mdns.TypeA)
		return s == "NOERROR 127.0.0.1 10.0.0.2" || s == "NOERROR 10.0.0.2 127.0.0.1"
	})
	if s := ask("b.node.peer.", mdns.TypeA); s != "NOERROR 127.0.0.1" {
		t.Errorf("A b.node.peer. = %s, want NOERROR 127.0.0.1", s)
	}
	if s := ask("canary.web.service.peer.", mdns.TypeSRV); s != "NOERROR a.node.peer.:80" {
		t.Errorf("SRV canary.web.service.peer. = %s, want NOERROR a.node.peer.:80", s)
	}
	if err := client(t, a).Drain(t.Context(), "web", ""); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "a is drained", func() bool { return ask("canary.web.service.peer.", mdns.TypeSRV) == "NOERROR" })
	for query, want := range map[string]string{
		"web.service.peer.":        "NOERROR 0a000002.addr.peer.:81",
		"canary.web.service.peer.": "NOERROR",
		"db.service.peer.":         "NXDOMAIN",
		"beta.web.service.peer.":   "NXDOMAIN",
		"web.service.east.peer.":   "NOERROR 0a000002.addr.peer.:81", // the datacenter is the cluster's label
		"web.service.peer.peer.":   "NXDOMAIN",
	} {
		if s := ask(query, mdns.TypeSRV); s != want {
			t.Errorf("SRV query for %s = %s, want %s", query, s, want)
		}
	}
	raw, err := client(t, a).Raw(t.Context(), "GET", "/metrics", nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, result := range []string{"ok", "none"} {
		if n := metricValue(t, string(raw), `peer_dns_queries_total{result="`+result+`"}`); n < 3 {
			t.Errorf("peer_dns_queries_total = %v for the result %s, want at least 3", n, result)
		}
	}
	if err := client(t, b).Register(t.Context(), "db", api.Registration{Port: 5432}); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "DNS returns db", func() bool { return ask("db.service.peer.", mdns.TypeSRV) == "NOERROR b.node.peer.:5432" })

	// After b's agent crashes, its db instance and SRV target still resolve until another instance
	// is available.
	b.Kill()
	testenv.Eventually(t, "b has failed", func() bool {
		m, err := client(t, a).Member(t.Context(), "b")
		return err == nil && m.State == api.StateFailed
	})
	lookUpDB := func() string { return ask("db.service.peer.", mdns.TypeSRV) + ", " + ask("b.node.peer.", mdns.TypeA) }
	if s := lookUpDB(); s != "NOERROR b.node.peer.:5432, NOERROR 127.0.0.1" {
		t.Errorf("lookups during the grace period = %s, want b's instance and address", s)
	}
	if err := client(t, a).Register(t.Context(), "db", api.Registration{Port: 5432}); err != nil {
		t.Fatal(err)
	}
	if err := client(t, a).Undrain(t.Context(), "web"); err != nil {
		t.Fatal(err)
	}
	if s := lookUpDB(); s != "NOERROR a.node.peer.:5432, NOERROR" {
		t.Errorf("lookups with other instances in rotation = %s, want a's instance and no address for b", s)
	}
}

func TestInvalidDNSSettingsAreRejected(t *testing.T) {
	t.Parallel()
	for want, c := range map[string]agent.DNSConfig{
		"beyond loopback": {Addr: "0.0.0.0:8600"},
		"want HOST:PORT":  {Addr: "8600"},
		"want 0 or more":  {Addr: "127.0.0.1:8600", ARecordLimit: -1},
		"is not a domain": {Addr: "127.0.0.1:8600", Domain: "a b"},
	} {
		cfg := agent.DefaultConfig()
		cfg.DNS = c
		if err := cfg.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Validate with DNS settings %+v = %v, want an error containing %s", c, err, want)
		}
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	cfg := agent.DefaultConfig()
	cfg.Name = "a"
	cfg.Bind = "127.0.0.1:0"
	cfg.HTTP.Addr = "127.0.0.1:0"
	cfg.DNS.Addr = l.Addr().String()
	if a, err := agent.Start(cfg); err == nil || !strings.Contains(err.Error(), "in use") {
		t.Errorf("Start = %v, want an error that the DNS port is in use", err)
		if a != nil {
			a.Kill()
		}
	}
}

// A new member does not take over the DNS name of an existing member whose name differs only in
// case.
func TestDNSPrefersOlderMemberIfNamesDifferOnlyInCase(t *testing.T) {
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("needs several loopback addresses")
	}
	first := start(t, func(c *agent.Config) { c.DNS.Addr = "127.0.0.1:0" })
	second := start(t, func(c *agent.Config) {
		c.Name = strings.ToUpper(first.Status(t.Context()).Node.Name)
		c.Bind = "127.0.0.2:0"
		c.Join = []string{first.GossipAddr()}
	})
	testenv.Eventually(t, "both are known", func() bool { return first.Status(t.Context()).Cluster.Alive == 2 })
	name := strings.ToLower(second.Status(t.Context()).Node.Name) + ".node.peer."
	m, _, err := new(mdns.Client).Exchange(new(mdns.Msg).SetQuestion(name, mdns.TypeA), first.DNSAddr())
	if err != nil || len(m.Answer) != 1 || m.Answer[0].(*mdns.A).A.String() != "127.0.0.1" {
		t.Errorf("A %s = %v, %v; want the older member's 127.0.0.1", name, m, err)
	}
}

// queryAddresses queries a's DNS server for a service, and returns the answer records.
func queryAddresses(t *testing.T, a *agent.Agent, service string, qtype uint16) []mdns.RR {
	t.Helper()
	return queryName(t, a, service+".service.peer.", qtype)
}

func queryName(t *testing.T, a *agent.Agent, name string, qtype uint16) []mdns.RR {
	t.Helper()
	m, _, err := (&mdns.Client{Timeout: 20 * time.Second}).Exchange(new(mdns.Msg).SetQuestion(name, qtype), a.DNSAddr())
	if err != nil {
		t.Fatal(err)
	}
	return m.Answer
}

// Addresses rotate even when a resolver queries both A and AAAA. DNS queries do not advance the
// rotation of `peer next`.
func TestDNSRotatesAddressesIndependentlyOfAPIRoundRobin(t *testing.T) {
	t.Parallel()
	a := start(t, func(c *agent.Config) {
		c.DNS.Addr = "127.0.0.1:0"
		c.Services = []agent.ServiceConfig{
			{Name: "web", ID: "w1", Addr: "10.0.0.1", Port: 80},
			{Name: "web", ID: "w2", Addr: "10.0.0.2", Port: 80},
		}
	})
	query := func(qtype uint16) []mdns.RR { return queryAddresses(t, a, "web", qtype) }
	testenv.Eventually(t, "DNS returns both instances", func() bool { return len(query(mdns.TypeA)) == 2 })
	first := map[string]int{}
	for range 40 {
		first[query(mdns.TypeA)[0].(*mdns.A).A.String()]++
		query(mdns.TypeAAAA)
	}
	if len(first) != 2 {
		t.Errorf("first address of 40 look-ups (A and AAAA): %v, want both addresses", first)
	}
	turns := map[string]int{}
	c := client(t, a)
	for range 40 {
		n, err := c.Next(t.Context(), api.NextQuery{Service: "web"})
		if err != nil {
			t.Fatal(err)
		}
		turns[n.Peers[0].ID]++
		query(mdns.TypeSRV)
	}
	if turns["w1"] != 20 {
		t.Errorf("instances selected by 40 Next calls between DNS queries = %v, want each 20 times", turns)
	}
}

// A program resolves web.next.peer for each connection, with an A and an AAAA query. Meanwhile a
// proxy polls web.service.peer, and a script calls `peer next`. None takes turns from another.
func TestDNSNextNameSelectsEachInstanceOncePerRound(t *testing.T) {
	t.Parallel()
	const instances, rounds = 4, 10
	a := start(t, func(c *agent.Config) {
		c.DNS.Addr = "127.0.0.1:0"
		for i := range instances {
			c.Services = append(c.Services, agent.ServiceConfig{Name: "web", ID: fmt.Sprint("w", i), Addr: fmt.Sprint("10.0.0.", 1+i), Port: 80})
		}
	})
	listsAll := func() bool { return len(queryAddresses(t, a, "web", mdns.TypeA)) == instances }
	testenv.Eventually(t, "DNS returns all instances", listsAll)
	c := client(t, a)
	for round := range rounds {
		resolved := map[string]bool{}
		selected := map[string]bool{}
		for range instances {
			answer := queryName(t, a, "web.next.peer.", mdns.TypeA)
			if len(answer) != 1 {
				t.Fatalf("A web.next.peer = %v, want 1 record", answer)
			}
			resolved[answer[0].(*mdns.A).A.String()] = true
			queryName(t, a, "web.next.peer.", mdns.TypeAAAA)
			if !listsAll() {
				t.Fatalf("web.service.peer does not have all %d addresses", instances)
			}
			next, err := c.Next(t.Context(), api.NextQuery{Service: "web"})
			if err != nil {
				t.Fatal(err)
			}
			selected[next.Peers[0].ID] = true
		}
		if len(resolved) != instances || len(selected) != instances {
			t.Fatalf("round %d: web.next.peer gave %v and Next gave %v, want all %d instances from each", round, resolved, selected, instances)
		}
	}
}

// DNS keeps working when a member's name is not a valid domain name.
func TestDNSWorksWithInvalidMemberName(t *testing.T) {
	t.Parallel()
	for _, name := range []string{strings.Repeat("f", 64), "b.example.net."} {
		t.Run(name[:10], func(t *testing.T) {
			edit := func(c *agent.Config) {
				c.DNS.Addr = "127.0.0.1:0"
				c.Services = []agent.ServiceConfig{{Name: "web", Port: 80}}
			}
			a := start(t, edit)
			b := start(t, func(c *agent.Config) {
				edit(c)
				c.Name = name
				c.Join = []string{a.GossipAddr()}
			})
			for _, x := range []*agent.Agent{a, b} {
				testenv.Eventually(t, "web has two eligible instances", func() bool {
					s := agent.ServicesOf(x).Services
					return len(s) == 1 && s[0].Eligible == 2
				})
			}
			resolver := mdns.Client{Timeout: 2 * time.Second}
			if m, _, err := resolver.Exchange(new(mdns.Msg).SetQuestion("web.service.peer.", mdns.TypeSRV), a.DNSAddr()); err != nil || len(m.Answer) == 0 {
				t.Errorf("SRV query at the other host = %v, %v; want records", m, err)
			}
			if _, _, err := resolver.Exchange(new(mdns.Msg).SetQuestion("web.service.peer.", mdns.TypeAAAA), b.DNSAddr()); err != nil {
				t.Errorf("AAAA query at the member with the invalid name failed: %v", err)
			}
		})
	}
}

// The heaviest instance has no IPv4 address, so it must not distort the shares of A records.
func TestDNSNextNameFollowsWeights(t *testing.T) {
	t.Parallel()
	a := start(t, func(c *agent.Config) {
		c.DNS.Addr = "127.0.0.1:0"
		for addr, weight := range map[string]int{"10.0.0.1": 9, "10.0.0.2": 1, "fd00::1": 1000} {
			c.Services = append(c.Services, agent.ServiceConfig{Name: "web", ID: fmt.Sprint("w", weight), Addr: addr, Port: 80, Weight: &weight})
		}
	})
	testenv.Eventually(t, "DNS returns both instances", func() bool { return len(queryAddresses(t, a, "web", mdns.TypeA)) == 2 })
	canary := 0
	for range 1000 {
		if queryName(t, a, "web.next.peer.", mdns.TypeA)[0].(*mdns.A).A.String() == "10.0.0.2" {
			canary++
		}
	}
	if canary < 60 || canary > 140 { // more than eight standard deviations
		t.Errorf("the instance with a tenth of the weight got %d of 1000 lookups, want about 100", canary)
	}
}
