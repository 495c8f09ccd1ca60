package agent_test

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	mdns "github.com/miekg/dns"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// awaitText waits until the response to a GET request contains want.
func awaitText(t *testing.T, addr, path, want string) {
	t.Helper()
	testenv.Eventually(t, path+" contains "+want, func() bool {
		resp, err := http.Get("http://" + addr + path)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		return err == nil && strings.Contains(string(body), want)
	})
}

// awaitCause waits until the Consul API, the selection explanation, the doctor and the page all
// show want.
func awaitCause(t *testing.T, a *agent.Agent, want string) {
	t.Helper()
	awaitText(t, a.ConsulAddr(), "/v1/health/service/web", want)
	awaitText(t, a.HTTPAddr(), "/v1/next?service=web&explain=true", want)
	awaitText(t, a.HTTPAddr(), "/v1/doctor", want)
	awaitText(t, a.HTTPAddr(), "/", want)
}

// A server stops listening between two probes. A service gets a warning only if it has another
// instance and its check does not raise fall. The warning clears when the server listens again.
func TestClosedPortSetsInstanceHealthToWarning(t *testing.T) {
	t.Parallel()
	server, err := net.Listen("tcp", "127.0.0.88:0") // no other test can take a port at this address
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	addr := server.Addr().(*net.TCPAddr).AddrPort()
	a := start(t, func(c *agent.Config) {
		c.Consul.Addr = "127.0.0.1:0"
		for name, fall := range map[string]int{"web": 0, "solo": 0, "tolerant": 4} {
			check := agent.CheckConfig{TCP: addr.String(), Interval: time.Hour, Fall: fall}
			c.Services = append(c.Services, agent.ServiceConfig{Name: name, Addr: addr.Addr().String(), Port: addr.Port(), Check: check})
		}
	})
	for _, name := range []string{"web", "solo", "tolerant"} {
		awaitText(t, a.ConsulAddr(), "/v1/health/service/"+name+"?passing", `"Node":"a"`)
	}
	b := start(t, func(c *agent.Config) {
		c.Name = "b"
		c.Join = []string{a.Members().Members[0].Addr}
		c.Consul.Addr = "127.0.0.1:0"
		c.Services = []agent.ServiceConfig{{Name: "web", Addr: "127.0.0.88", Port: 1}, {Name: "tolerant", Addr: "127.0.0.88", Port: 1}}
	})
	awaitText(t, a.ConsulAddr(), "/v1/health/service/web?passing", `"Node":"b"`)

	server.Close()
	cause := fmt.Sprint("nothing listens on port ", addr.Port())
	awaitCause(t, a, cause)
	awaitText(t, a.ConsulAddr(), "/v1/agent/checks", cause)
	awaitCause(t, b, "port closed")
	awaitText(t, b.HTTPAddr(), "/v1/members", `"health_cause":"port closed"`)
	awaitCause(t, b, "peer services --local")
	for name, want := range map[string]api.ServiceHealth{"web": api.HealthWarning, "solo": api.HealthPassing, "tolerant": api.HealthPassing} {
		group, err := client(t, a).Service(t.Context(), name, api.ServicesQuery{})
		if err != nil || group.Instances[0].Health != want || !group.Instances[0].Eligible {
			t.Errorf("instances of %s = %+v, %v; want an eligible instance with health %s", name, group.Instances, err, want)
		}
	}

	restarted, err := net.Listen("tcp", addr.String())
	if err != nil {
		t.Fatal(err)
	}
	defer restarted.Close()
	awaitText(t, b.ConsulAddr(), "/v1/health/service/web?passing", `"Node":"a"`)
}

// A server without a check dies, and stays out of rotation through a restart of its agent. A service
// that never had a TCP listener is left alone.
func TestDeadServerWithoutACheckIsCriticalAcrossRestarts(t *testing.T) {
	t.Parallel()
	server, err := net.Listen("tcp", "127.0.0.89:0") // no other test can take a port at this address
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	addr := server.Addr().(*net.TCPAddr).AddrPort()
	dataDir := t.TempDir()
	configure := func(c *agent.Config) {
		c.DataDir = dataDir
		c.Consul.Addr = "127.0.0.1:0"
		c.Services = []agent.ServiceConfig{{Name: "web", Addr: "127.0.0.89", Port: addr.Port()}, {Name: "statsd", Addr: "127.0.0.89", Port: 1}}
	}
	wantDown := func(a *agent.Agent, want ...string) {
		t.Helper()
		if got := a.Status(t.Context()).Services.Down; !slices.Equal(got, want) {
			t.Errorf("services that are down = %v, want %v", got, want)
		}
	}
	a := start(t, configure)
	wantDown(a)
	server.Close()
	awaitText(t, a.HTTPAddr(), "/v1/status", "no instance of web is in rotation")
	awaitCause(t, a, fmt.Sprint("nothing listens on port ", addr.Port()))

	if err := a.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	a = start(t, configure)
	wantDown(a, "web")

	restarted, err := net.Listen("tcp", addr.String())
	if err != nil {
		t.Fatal(err)
	}
	defer restarted.Close()
	awaitText(t, a.HTTPAddr(), "/v1/status", `"down":[]`)
}

// A server listens on 127.0.0.1, where its check passes, but is announced at the host's address.
func TestServerOnLoopbackHasAWarningOnAllHosts(t *testing.T) {
	t.Parallel()
	addrs, _ := net.InterfaceAddrs()
	own := slices.IndexFunc(addrs, func(a net.Addr) bool { return a.(*net.IPNet).IP.IsGlobalUnicast() })
	if own < 0 {
		t.Skip("this host has only loopback addresses")
	}
	server, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	web := agent.ServiceConfig{
		Name: "web", Addr: addrs[own].(*net.IPNet).IP.String(), Port: server.Addr().(*net.TCPAddr).AddrPort().Port(),
		Check: agent.CheckConfig{TCP: server.Addr().String()},
	}
	a := start(t, func(c *agent.Config) { c.Services = []agent.ServiceConfig{web} })
	b := start(t, func(c *agent.Config) {
		c.Name = "b"
		c.Join = []string{a.GossipAddr()}
	})
	awaitText(t, a.HTTPAddr(), "/v1/services/web", "is open only on loopback")
	awaitText(t, b.HTTPAddr(), "/v1/services/web", `"health":"warning"`)
	awaitText(t, b.HTTPAddr(), "/v1/status", fmt.Sprintf("listens only on loopback: web on a (port %d)", web.Port))
}

func TestCheckOutputSaysThatAnnouncingProcessHasEnded(t *testing.T) {
	t.Parallel()
	a := start(t, func(c *agent.Config) { c.Consul.Addr = "127.0.0.1:0" })
	hold, err := http.Post("http://"+a.HTTPAddr()+"/v1/services/web/hold", "application/json", strings.NewReader(`{"port":8000}`))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := hold.Body.Read(make([]byte, 1)); err != nil { // wait for the confirmation
		t.Error(err)
	}
	hold.Body.Close()
	awaitCause(t, a, "its process has ended")
	awaitText(t, a.ConsulAddr(), "/v1/agent/checks", "its process has ended")
}

// Servers without a check die. DNS names them only if the query matches nothing better.
func TestDNSNamesInstancesWithAClosedPortAsALastResort(t *testing.T) {
	t.Parallel()
	server, err := net.Listen("tcp", "127.0.0.90:0") // no other test can take a port at this address
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	port := server.Addr().(*net.TCPAddr).AddrPort().Port()
	a := start(t, func(c *agent.Config) {
		c.DNS.Addr = "127.0.0.1:0"
		c.Services = []agent.ServiceConfig{
			{Name: "solo", Addr: "127.0.0.90", Port: port},
			{Name: "drained", Addr: "127.0.0.90", Port: port},
			{Name: "unreported", Addr: "127.0.0.90", Port: port, Check: agent.CheckConfig{TTL: time.Hour}},
			{Name: "web", ID: "dead", Addr: "127.0.0.90", Port: port, Tags: []string{"canary"}},
			{Name: "web", ID: "bystander", Addr: "127.0.0.91", Port: 1},
		}
	})
	if err := client(t, a).Drain(t.Context(), "drained", ""); err != nil {
		t.Fatal(err)
	}
	server.Close()
	awaitText(t, a.HTTPAddr(), "/v1/status", `"down":["solo","unreported"]`)
	awaitText(t, a.HTTPAddr(), "/v1/status", `"degraded":[{"name":"web"`)

	resolver := mdns.Client{Timeout: 20 * time.Second}
	for name, want := range map[string]string{
		"solo": "[127.0.0.90]", "drained": "[]", "unreported": "[]", "web": "[127.0.0.91]", "canary.web": "[127.0.0.90]",
	} {
		m, _, err := resolver.Exchange(new(mdns.Msg).SetQuestion(name+".service.peer.", mdns.TypeA), a.DNSAddr())
		if err != nil {
			t.Fatal(err)
		}
		var got []net.IP
		for _, rr := range m.Answer {
			got = append(got, rr.(*mdns.A).A)
		}
		if fmt.Sprint(got) != want {
			t.Errorf("addresses of %s = %v, want %s", name, got, want)
		}
	}
}

// The next regular probe is an hour away when the server listens again.
func TestReopenedPortIsProbedAtOnce(t *testing.T) {
	t.Parallel()
	server, err := net.Listen("tcp", "127.0.0.93:0") // no other test can take a port at this address
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	addr := server.Addr().(*net.TCPAddr).AddrPort()
	a := start(t, func(c *agent.Config) {
		check := agent.CheckConfig{HTTP: "http://" + addr.String(), Interval: time.Hour, Fall: 1}
		c.Services = []agent.ServiceConfig{
			{Name: "web", Addr: addr.Addr().String(), Port: addr.Port(), Check: check},
			{Name: "witness", Addr: addr.Addr().String(), Port: addr.Port()},
		}
	})
	respond := func(l net.Listener, status int) {
		_ = http.Serve(l, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }))
	}
	go respond(server, http.StatusTooManyRequests) // a warning ends the frequent probes of a new check
	awaitText(t, a.HTTPAddr(), "/v1/services/web", "HTTP 429")
	server.Close()
	awaitText(t, a.HTTPAddr(), "/v1/services/witness", "port closed")

	restarted, err := net.Listen("tcp", addr.String())
	if err != nil {
		t.Fatal(err)
	}
	defer restarted.Close()
	go respond(restarted, http.StatusOK)
	awaitText(t, a.HTTPAddr(), "/v1/services/web", `"health":"passing"`)
}
