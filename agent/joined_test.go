package agent_test

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	mdns "github.com/miekg/dns"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// Until the agent has joined, every interface returns an error rather than only the local services.
// The first successful response is complete.
func TestReadsFailOnEveryAPIUntilAgentJoinsCluster(t *testing.T) {
	testenv.NeedsUnix(t, "the agent's socket")
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0") // a seed that never responds
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	a := start(t, func(c *agent.Config) {
		c.Consul.Addr = "127.0.0.1:0"
		c.DNS.Addr = "127.0.0.1:0"
		c.Join = []string{l.Addr().String()}
		c.Services = []agent.ServiceConfig{{Name: "web", Port: 80}}
	})
	c := client(t, a)
	resolver := mdns.Client{Timeout: 20 * time.Second}
	ask := func(name string) string {
		q := new(mdns.Msg).SetQuestion(name, mdns.TypeSRV).SetEdns0(1232, false)
		m, _, err := resolver.Exchange(q, a.DNSAddr())
		if err != nil {
			return err.Error()
		}
		var out strings.Builder
		out.WriteString(fmt.Sprint(mdns.RcodeToString[m.Rcode], " ", len(m.Answer)))
		for _, o := range m.IsEdns0().Option {
			if why, ok := o.(*mdns.EDNS0_EDE); ok {
				out.WriteString(" " + mdns.ExtendedErrorCodeToString[why.InfoCode])
			}
		}
		return out.String()
	}
	// Each reader returns the number of web instances, or an error.
	raw := func(path, mark string) func() string {
		return func() string {
			body, err := c.Raw(t.Context(), http.MethodGet, path, nil, nil)
			if err != nil {
				return kindOf(err)
			}
			return fmt.Sprint(strings.Count(string(body), mark))
		}
	}
	readers := map[string]func() string{
		"next": func() string {
			n, err := c.Next(t.Context(), api.NextQuery{Service: "web", Count: 5})
			if err != nil {
				return kindOf(err)
			}
			return fmt.Sprint(len(n.Peers))
		},
		"services":   raw("/v1/services", `"node":`),
		"service":    raw("/v1/services/web", `"node":`),
		"prometheus": raw("/v1/sd/prometheus", `"targets"`),
		"dns":        func() string { return ask("web.service.peer.") },
		"dns node":   func() string { return ask("b.node.peer.") },
		"consul": func() string {
			status, _, body := consulGet(t, a, "health/service/web", nil)
			return fmt.Sprint(status, " ", strings.Count(body, `"Service":{`))
		},
	}
	if s := a.Status(t.Context()); s.Selector.Eligible != 0 || s.Services.Known != 0 {
		t.Errorf("status before the join: %+v, %+v; want no eligible members or known services", s.Selector, s.Services)
	}
	before := map[string]string{"dns": "SERVFAIL 0 Not Ready", "dns node": "SERVFAIL 0 Not Ready", "consul": "503 0"}
	after := map[string]string{"dns": "NOERROR 2", "dns node": "NOERROR 0", "consul": "200 2"}
	for name, read := range readers {
		if before[name] == "" {
			before[name] = "503 not-joined"
			after[name] = "2"
		}
		if got := read(); got != before[name] {
			t.Errorf("read through %s before the agent joined = %s, want %s", name, got, before[name])
		}
	}
	b := start(t, func(c *agent.Config) {
		c.Name = "b"
		c.Services = []agent.ServiceConfig{{Name: "web", Port: 81}}
	})
	if _, err := c.Join(t.Context(), []string{b.GossipAddr()}); err != nil {
		t.Fatal(err)
	}
	for name, read := range readers {
		var first string
		testenv.Eventually(t, name+" answers", func() bool { first = read(); return first != before[name] })
		if first != after[name] {
			t.Errorf("first read through %s after the agent joined = %s, want %s", name, first, after[name])
		}
	}
	if ok, checks := a.Ready(); !ok {
		t.Errorf("Ready() = false although reads succeed: %v", checks)
	}
}

// A service without an instance in rotation makes the verdict fail, unless an operator
// has drained it.
func TestStatusIsUnhealthyIfServiceHasNoInstanceInRotation(t *testing.T) {
	testenv.NeedsUnix(t, "the agent's socket")
	t.Parallel()
	a := start(t, func(c *agent.Config) {
		c.Services = []agent.ServiceConfig{
			{Name: "batch", Port: 81, Check: agent.CheckConfig{TTL: time.Hour}}, // critical until its first report
			{Name: "web", Port: 80},
		}
	})
	s := a.Status(t.Context())
	want := "no instance of batch is in rotation"
	if s.Verdict.OK || s.Verdict.Reasons[0] != want || s.Services.Known != 2 {
		t.Errorf("health summary = %+v, services = %+v; want 2 known services and the reason %q", s.Verdict, s.Services, want)
	}
	if err := client(t, a).Pass(t.Context(), "batch", api.PassRequest{}); err != nil {
		t.Fatal(err)
	}
	if s := a.Status(t.Context()); !s.Verdict.OK || len(s.Services.Down) != 0 {
		t.Errorf("after Pass: health summary = %+v, services = %+v; want OK and no service down", s.Verdict, s.Services)
	}
	if err := client(t, a).Drain(t.Context(), "batch", ""); err != nil {
		t.Fatal(err)
	}
	if s := a.Status(t.Context()); !s.Verdict.OK || len(s.Services.Down) != 0 || !strings.Contains(s.Verdict.Text, "every instance of batch is draining") {
		t.Errorf("after Drain: health summary = %+v, services = %+v; want OK with a mention of the drain", s.Verdict, s.Services)
	}
	var p *api.Problem
	if _, err := client(t, a).Next(t.Context(), api.NextQuery{Service: "nope"}); !errors.As(err, &p) || p.Kind() != api.KindNoMatch {
		t.Errorf("Next of an unknown service on a standalone agent = %v, want no-match", err)
	}
}
