package agent_test

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	mdns "github.com/miekg/dns"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// Two instances of a service on one host appear separately in another host's API, DNS and Consul
// responses.
func TestTwoInstancesOnOneHostAreListedSeparately(t *testing.T) {
	testenv.NeedsUnix(t, "the agent's socket")
	t.Parallel()
	a := start(t, func(c *agent.Config) {
		c.Services = []agent.ServiceConfig{{Name: "web", Port: 80}}
	})
	b := start(t, func(c *agent.Config) {
		c.Name = "b"
		c.Join = []string{a.GossipAddr()}
		c.DNS.Addr = "127.0.0.1:0"
		c.Consul.Addr = "127.0.0.1:0"
	})
	ca := client(t, a)
	cb := client(t, b)
	ctx := t.Context()
	tag := "traefik.http.routers.web.rule=Host(`a.example`, `b.example`)"
	if err := ca.Register(ctx, "web", api.Registration{ID: "web-2", Port: 81, Tags: []string{tag, "v2"}}); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "agent b knows both", func() bool {
		g, err := cb.Service(ctx, "web", api.ServicesQuery{})
		return err == nil && len(g.Instances) == 2 && g.Instances[0].ID == "web" && g.Instances[1].ID == "web-2" && slices.Contains(g.Tags, tag)
	})
	turns := func(q api.NextQuery) string {
		q.Service = "web"
		q.Count = 5
		n, err := cb.Next(ctx, q)
		if err != nil {
			return kindOf(err)
		}
		var out []string
		for _, p := range n.Peers {
			out = append(out, fmt.Sprintf("%s/%s:%d", p.Name, p.ID, p.Port))
		}
		slices.Sort(out)
		return strings.Join(out, " ")
	}
	for want, exclude := range map[string][]string{
		"a/web-2:81 a/web:80": nil,
		"a/web:80":            {"a/web-2"},
		"a/web-2:81":          {"a/web", "b"},
		"503 no-match":        {"a"},
	} {
		if got := turns(api.NextQuery{Exclude: exclude}); got != want {
			t.Errorf("Next excluding %v selected %s, want %s", exclude, got, want)
		}
	}
	x, err := cb.Next(ctx, api.NextQuery{Service: "web", Explain: true, Exclude: []string{"a/web-2"}})
	if err != nil || len(x.Explain) != 3 || x.Explain[0].ID != "web" || x.Explain[1].ID != "web-2" || x.Explain[2].Name != "b" {
		t.Errorf("Next explanation = %+v, %v; want web, web-2 and b", x.Explain, err)
	}
	m, _, err := new(mdns.Client).Exchange(new(mdns.Msg).SetQuestion("WEB.service.peer.", mdns.TypeSRV), b.DNSAddr())
	if err != nil || len(m.Answer) != 2 {
		t.Errorf("SRV query = %v, %v; want 2 records", m, err)
	}
	if _, _, body := consulGet(t, b, "catalog/node/a", nil); !strings.Contains(body, `"web":{`) || !strings.Contains(body, `"web-2":{"ID":"web-2","Service":"web"`) {
		t.Errorf("Consul catalog/node/a = %s, want web and web-2", body)
	}
	for want, f := range map[string]func() error{
		"409 service-id":      func() error { return ca.Register(ctx, "api", api.Registration{ID: "web-2", Port: 1}) },
		"409 service-id ":     func() error { return ca.Register(ctx, "api", api.Registration{ID: "web", Port: 1}) },
		"409 service-fixed":   func() error { return ca.Register(ctx, "web", api.Registration{Port: 1}) },
		"404 no-such-service": func() error { return ca.Deregister(ctx, "web-3") },
	} {
		if got := kindOf(f()); got != strings.TrimSpace(want) {
			t.Errorf("status and error kind of the service API call = %s, want %s", got, want)
		}
	}
	if err := ca.Drain(ctx, "web", ""); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "both are drained", func() bool { return turns(api.NextQuery{}) == "503 no-match" })
	if err := ca.Deregister(ctx, "web-2"); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "one instance is left", func() bool {
		g, err := cb.Service(ctx, "web", api.ServicesQuery{})
		return err == nil && len(g.Instances) == 1
	})
}

// A service name can be used in place of an instance ID only if the service has a single instance.
func TestServiceNameWorksAsInstanceIDOnlyWithASingleInstance(t *testing.T) {
	t.Parallel()
	c := client(t, start(t, nil))
	ctx := t.Context()
	for _, id := range []string{"db-1", "db-2"} {
		r := api.Registration{ID: id, Port: 1, Check: &api.ServiceCheck{TTLMS: 60_000}, Checks: []api.ServiceCheck{{TTLMS: 30_000}}}
		if err := c.Register(ctx, "db", r); err != nil {
			t.Fatal(err)
		}
	}
	err := c.Pass(ctx, "db", api.PassRequest{})
	if kindOf(err) != "409 service-id" || !strings.Contains(fmt.Sprintf("%+v", err.(*api.Problem).Fix), "db-1, db-2") {
		t.Errorf("Pass by name with two instances = %v, want a 409 that lists both IDs", err)
	}
	if err := c.Deregister(ctx, "db-1"); err != nil {
		t.Fatal(err)
	}
	if err := c.Pass(ctx, "db", api.PassRequest{}); err != nil {
		t.Error(err)
	}
	g, err := c.Service(ctx, "db", api.ServicesQuery{})
	if err != nil || g.Eligible != 1 || len(g.Instances[0].Local.Checks) != 2 {
		t.Errorf("Service(db) = %+v, %v; want 1 eligible instance, and 2 checks on the first", g, err)
	}
}

// If one service's name is another's instance ID, drain and undrain match the name.
func TestDrainMatchesServiceNameBeforeID(t *testing.T) {
	testenv.NeedsUnix(t, "the agent's socket")
	t.Parallel()
	c := client(t, start(t, nil))
	ctx := t.Context()
	for id, name := range map[string]string{"web": "api", "web-1": "web", "web-2": "web"} {
		if err := c.Register(ctx, name, api.Registration{ID: id, Port: 1}); err != nil {
			t.Fatal(err)
		}
	}
	for _, step := range []struct {
		f       func() error
		drained string
	}{
		{func() error { return c.Drain(ctx, "web", "") }, "web-1 web-2"},
		{func() error { return c.Drain(ctx, "api", "") }, "web web-1 web-2"},
		{func() error { return c.Undrain(ctx, "web") }, "web"},
		{func() error { return c.Drain(ctx, "web-2", "") }, "web web-2"},
		{func() error { return c.Undrain(ctx, "api") }, "web-2"},
	} {
		if err := step.f(); err != nil {
			t.Fatal(err)
		}
		s, err := c.Services(ctx, api.ServicesQuery{})
		if err != nil {
			t.Fatal(err)
		}
		var drained []string
		for _, g := range s.Services {
			for _, i := range g.Instances {
				if i.Draining {
					drained = append(drained, i.ID)
				}
			}
		}
		slices.Sort(drained)
		if got := strings.Join(drained, " "); got != step.drained {
			t.Errorf("drained instances = %s, want %s", got, step.drained)
		}
	}
}

// A service name that is invalid in DNS is accepted, with a warning if DNS is enabled.
func TestNonDNSServiceNameIsAcceptedWithWarning(t *testing.T) {
	t.Parallel()
	a := start(t, func(c *agent.Config) {
		c.DNS.Addr = "127.0.0.1:0"
		c.Services = []agent.ServiceConfig{{Name: "My_Shop.v2", Port: 80}, {Name: "Web", Port: 81}}
	})
	if n, err := client(t, a).Next(t.Context(), api.NextQuery{Service: "My_Shop.v2"}); err != nil || n.Peers[0].Port != 80 {
		t.Errorf("Next(My_Shop.v2) = %+v, %v; want port 80", n, err)
	}
	if w := fmt.Sprint(a.Status(t.Context()).Warnings); !strings.Contains(w, `"My_Shop.v2"`) || strings.Contains(w, "Web") {
		t.Errorf("warnings: %s, want one for My_Shop.v2 and none for Web", w)
	}
}

// Service names that differ only in case collide in DNS. Each host warns once per pair, even with
// DNS disabled.
func TestServiceNameCaseCollisionWarns(t *testing.T) {
	t.Parallel()
	a := start(t, func(c *agent.Config) {
		c.Services = []agent.ServiceConfig{{Name: "Web", Port: 80}, {Name: "Web", ID: "2", Port: 81}}
	})
	b := start(t, func(c *agent.Config) {
		c.Services = []agent.ServiceConfig{{Name: "web", Port: 80}, {Name: "WEB", Port: 81}}
		c.Name = "b"
		c.Join = []string{a.GossipAddr()}
	})
	for x, pairs := range map[*agent.Agent]int{a: 2, b: 3} {
		testenv.Eventually(t, "the status warns about the case collision", func() bool {
			return strings.Count(fmt.Sprint(x.Status(t.Context()).Warnings), `differ in case only, and DNS finds only "web"`) == pairs
		})
	}
}

// A registration is rejected if its address is invalid or unusable from other hosts.
func TestRegisterRejectsUnreachableAddresses(t *testing.T) {
	t.Parallel()
	alone := start(t, nil)
	a := start(t, func(c *agent.Config) { // this agent expects other hosts to reach it
		c.Name = "b"
		c.Advertise = "127.0.0.1"
	})
	ctx := t.Context()
	for _, tt := range []struct {
		on   *agent.Agent
		r    api.Registration
		want string
	}{
		{alone, api.Registration{Addr: "127.0.0.1"}, ""},
		{alone, api.Registration{Addr: "::"}, "wildcard address"},
		{a, api.Registration{Addr: "0.0.0.0"}, "wildcard address"},
		{a, api.Registration{Addr: "0.0.0.0", Local: true}, "wildcard address"},
		{a, api.Registration{Addr: "127.0.0.1"}, "--local"},
		{a, api.Registration{Addr: "localhost"}, "--local"},
		{a, api.Registration{Addr: "::1"}, "--local"},
		{a, api.Registration{Addr: "localhost."}, "--local"},
		{a, api.Registration{Addr: "::ffff:0.0.0.0"}, "wildcard address"},
		{a, api.Registration{Addr: "a..b"}, "not an IP address or host name"},
		{a, api.Registration{Addr: strings.Repeat("h", 64) + ".net"}, "not an IP address or host name"},
		{a, api.Registration{Addr: "127.1"}, "not an IP address or host name"},
		{a, api.Registration{Addr: "10.0.0.1:80"}, "not an IP address or host name"},
		{a, api.Registration{Addr: "[::1]"}, "not an IP address or host name"},
		{a, api.Registration{Addr: "http://x"}, "not an IP address or host name"},
		{a, api.Registration{Addr: "fe80::1%eth0", Local: true}, "without a % zone"},
		{a, api.Registration{Addr: "224.0.0.1"}, "not an IP address or host name"},
		{a, api.Registration{Addr: "127.0.0.1", Local: true}, ""},
		{a, api.Registration{Addr: "db_1.Example.net."}, ""},
		{a, api.Registration{Addr: "10.0.0.1"}, ""},
	} {
		tt.r.Port = 80
		err := client(t, tt.on).Register(ctx, "web", tt.r)
		unexpectedErr := tt.want == "" && err != nil
		missingErr := tt.want != "" && (err == nil || !strings.Contains(err.Error(), tt.want))
		if unexpectedErr || missingErr {
			t.Errorf("Register(%+v) = %v, want the error text %q (empty means no error)", tt.r, err, tt.want)
		}
	}
}

// A local service is found on its own host, and is not announced to other hosts.
func TestLocalServiceIsNotAnnouncedToOtherHosts(t *testing.T) {
	t.Parallel()
	a := start(t, nil)
	b := start(t, func(c *agent.Config) {
		c.Name = "b"
		c.Join = []string{a.GossipAddr()}
	})
	ctx := t.Context()
	for _, r := range []api.Registration{{ID: "all", Port: 80}, {ID: "here", Port: 81, Addr: "127.0.0.1", Local: true}} {
		if err := client(t, b).Register(ctx, "web", r); err != nil {
			t.Fatal(err)
		}
	}
	instances := func(of *agent.Agent) int {
		g, err := client(t, of).Service(ctx, "web", api.ServicesQuery{})
		if kindOf(err) == fmt.Sprintf("%d no-such-service", http.StatusNotFound) {
			return 0
		}
		return len(g.Instances)
	}
	testenv.Eventually(t, "agent a sees b's non-local instance", func() bool { return instances(a) > 0 })
	here := instances(b)
	there := instances(a)
	if here != 2 || there != 1 {
		t.Errorf("the registering host lists %d instances and the other host %d, want 2 and 1", here, there)
	}
}

// A host whose announcement is full can still announce that a service is unhealthy or
// drained.
func TestHealthAndDrainUpdatesFitInAFullGossipRecord(t *testing.T) {
	testenv.NeedsUnix(t, "the agent's socket")
	t.Parallel()
	a := start(t, nil)
	c := client(t, a)
	ctx := t.Context()
	n := 0
	check := &api.ServiceCheck{TCP: "127.0.0.1:1", IntervalMS: 60_000}
	for ; ; n++ {
		r := api.Registration{ID: fmt.Sprint("m", n), Port: 80, Tags: []string{strings.Repeat("x", 250), strings.Repeat("y", 250)}, Check: check}
		if err := c.Register(ctx, "many", r); err != nil {
			if !strings.Contains(err.Error(), "but the limit is") {
				t.Fatal(err)
			}
			break
		}
	}
	if err := c.Drain(ctx, "many", ""); err != nil {
		t.Errorf("Drain with %d instances = %v, want nil", n, err)
	}
	testenv.Eventually(t, "all instances are announced as unhealthy and drained", func() bool {
		all := a.Members().Members[0].Services
		return len(all) == n && !slices.ContainsFunc(all, func(s api.Service) bool { return !s.Draining || s.Health != api.HealthCritical })
	})
}

// A drain by service name also applies to later registrations, until it is undone.
func TestDrainByNameAppliesToLaterInstances(t *testing.T) {
	testenv.NeedsUnix(t, "the agent's socket")
	t.Parallel()
	for _, tt := range []struct {
		steps    string // +ID registers an instance of web, -ID removes it
		eligible int
	}{
		{"+web-1 +web-2 drain -web-1 undrain +web-1", 2},
		{"+web-1 drain -web-1 undrain +web-1", 1},
		{"+web +web-2 drain -web drain +web", 0},
		{"+web-pid1 drain -web-pid1 +web-pid2", 0},
		{"+web +web-2 +web-3 drain undrain:web-2", 1},
		{"+web +web-2 +web-3 drain undrain:web-2 undrain", 3},
		{"+web-1 +web-2 drain -web-2 undrain:web-1 +web-2", 1},
		{"+web-1 +web-2 drain undrain:web-1 -web-2 undrain +web-2", 2},
		{"+web-1 +web-2 drain undrain:web-1 drain", 0},
		{"+web-1 +web-2 drain:web-1 -web-1 +web-1 +web-3", 2},
	} {
		t.Run(tt.steps, func(t *testing.T) {
			c := client(t, start(t, nil))
			ctx := t.Context()
			for step := range strings.FieldsSeq(tt.steps) {
				var err error
				switch verb, id, _ := strings.Cut(step, ":"); {
				case verb == "drain":
					err = c.Drain(ctx, cmp.Or(id, "web"), "")
				case verb == "undrain":
					err = c.Undrain(ctx, cmp.Or(id, "web"))
				case step[0] == '+':
					err = c.Register(ctx, "web", api.Registration{ID: step[1:], Port: 80})
				default:
					err = c.Deregister(ctx, step[1:])
				}
				if err != nil {
					t.Fatalf("step %s failed: %v", step, err)
				}
			}
			if g, err := c.Service(ctx, "web", api.ServicesQuery{}); err != nil || g.Eligible != tt.eligible {
				t.Errorf("eligible instances = %d, want %d (error %v)", g.Eligible, tt.eligible, err)
			}
		})
	}
}
