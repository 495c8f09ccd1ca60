package clienttest

import (
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	consulapi "github.com/hashicorp/consul/api"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

const token = "0d3f7c52-token-of-the-test"

func withToken(t *testing.T) func(*agent.Config) {
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte(token), 0o600); err != nil {
		t.Fatal(err)
	}
	return func(c *agent.Config) { c.HTTP.TokenFile = file }
}

// wantLifecycle is what each client sees after each step in the life of a service.
const wantLifecycle = `register: 0 passing [service:api-1=critical]
pass: 1 passing [service:api-1=passing]
warn: 0 passing [service:api-1=warning]
fail: 0 passing [service:api-1=critical]
pass: 1 passing [service:api-1=passing]
maintenance: 0 passing [_service_maintenance:api-1=critical service:api-1=passing]
back: 1 passing [service:api-1=passing]
host maintenance: 0 passing [_node_maintenance=critical service:api-1=passing]
back: 1 passing [service:api-1=passing]
add a check: 0 passing [db=critical service:api-1=passing]
remove it: 1 passing [service:api-1=passing]
deregister: 0 passing []
`

func checkLifecycle(t *testing.T, transcript string) {
	t.Helper()
	t.Log("\n" + transcript)
	if kv, ok := strings.CutPrefix(transcript, wantLifecycle); !ok || !strings.Contains(kv, "peer has no key-value store; use") {
		t.Errorf("the transcript above differs; want\n%sand then the key-value store error", wantLifecycle)
	}
}

func TestConsulGoClientCanRegisterServices(t *testing.T) {
	t.Parallel()
	c, err := consulapi.NewClient(&consulapi.Config{Address: startWith(t, "a", withToken(t)).ConsulAddr(), Token: token})
	if err != nil {
		t.Fatal(err)
	}
	a := c.Agent()
	var out strings.Builder
	step := func(what string, err error) {
		t.Helper()
		checks, err2 := a.Checks()
		passing, _, err3 := c.Health().Service("api", "", true, nil)
		if err != nil || err2 != nil || err3 != nil {
			t.Fatalf("%s: step error = %v, Checks error = %v, Health.Service error = %v; want none", what, err, err2, err3)
		}
		var state []string
		for _, id := range slices.Sorted(maps.Keys(checks)) {
			state = append(state, id+"="+checks[id].Status)
		}
		fmt.Fprintf(&out, "%s: %d passing %v\n", what, len(passing), state)
	}
	const id = "service:api-1"
	ttl := consulapi.AgentServiceCheck{TTL: "1h"}
	step("register", a.ServiceRegister(&consulapi.AgentServiceRegistration{Name: "api", ID: "api-1", Port: 8080, Tags: []string{"v1"}, Check: &ttl}))
	step("pass", a.PassTTL(id, ""))
	step("warn", a.WarnTTL(id, "slow"))
	step("fail", a.FailTTL(id, "down"))
	step("pass", a.UpdateTTL(id, "all fine", consulapi.HealthPassing))
	step("maintenance", a.EnableServiceMaintenance("api-1", "deploy"))
	status, info, err := a.AgentHealthServiceByID("api-1")
	if err != nil || status != consulapi.HealthCritical || info.AggregatedStatus != consulapi.HealthMaint ||
		info.Checks[0].Notes != "deploy" || info.Checks[1].Output != "all fine" {
		t.Errorf("AgentHealthServiceByID in maintenance: %s, %+v, %v; want critical, with the reason and the check's output", status, info, err)
	}
	step("back", a.DisableServiceMaintenance("api-1"))
	step("host maintenance", a.EnableNodeMaintenance("reboot"))
	step("back", a.DisableNodeMaintenance())
	step("add a check", a.CheckRegister(&consulapi.AgentCheckRegistration{Name: "db", ServiceID: "api-1", AgentServiceCheck: ttl}))
	step("remove it", a.CheckDeregister("db"))
	step("deregister", a.ServiceDeregister("api-1"))
	_, err = c.KV().Put(&consulapi.KVPair{Key: "a"}, nil)
	fmt.Fprintln(&out, "kv:", err)
	checkLifecycle(t, out.String())
}

func TestNonGoConsulClientsCanRegisterServices(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	for _, tt := range []struct{ name, program, flag, probe, script, install string }{
		{
			"npm-consul", "node", "-e", `process.exit(require("consul/package.json").version === "2.0.1" ? 0 : 1)`, "testdata/client.js",
			"npm's consul@2.0.1 in NODE_PATH",
		},
		{ // Debian's python3-consul sends writes as GET requests, which even Consul rejects.
			"python-consul", "/usr/bin/python3", "-c", "import consul; consul.Consul.Agent.Connect", "testdata/client.py",
			"Debian's python3-consul2",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if exec.Command(tt.program, tt.flag, tt.probe).Run() != nil {
				testenv.Unavailable(t, tt.name, "install "+tt.install+" to run this test")
			}
			host, port, _ := net.SplitHostPort(startWith(t, "a", withToken(t)).ConsulAddr())
			cmd := exec.CommandContext(t.Context(), tt.program, tt.script, host, port, token)
			cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "CONSUL_") }) // these could point the client at another agent
			cmd.Stderr = t.Output()
			out, err := cmd.Output()
			if err != nil {
				t.Error(err)
			}
			checkLifecycle(t, string(out))
		})
	}
}

// This test replays the requests that Spring Cloud Consul sends from application startup to
// shutdown. Spring escapes the colon in a check ID, and sends null for unset fields.
func TestSpringCloudConsulRequestsAreAccepted(t *testing.T) {
	t.Parallel()
	a := startWith(t, "a", withToken(t))
	const (
		unset = `"Args":null,"DockerContainerID":null,"Shell":null,"Method":null,"TCP":null,"Status":null,"GRPC":null,"GRPCUseTLS":null,"TLSSkipVerify":null`
		app   = `{"ID":"shop-8080","Name":"shop","Tags":[],"Address":"app-1.example.com","Meta":{"secure":"false"},"Port":8080,"EnableTagOverride":null,"Checks":null,
			"Check":{` + unset + `,"Interval":null,"TTL":"1800s","HTTP":null,"Header":null,"Timeout":null,"DeregisterCriticalServiceAfter":"3m"}}`
		heartbeat = "agent/check/pass/service%3Ashop-8080"
	)
	management := `{"ID":"shop-8080-management","Name":"shop-management","Tags":["management"],"Address":"localhost","Meta":null,"Port":8081,"EnableTagOverride":null,"Checks":null,
		"Check":{` + unset + `,"Interval":"10s","TTL":null,"HTTP":"http://` + a.HTTPAddr() + `/healthz","Header":{},"Timeout":null,"DeregisterCriticalServiceAfter":null}}`
	for _, tt := range []struct{ method, path, body, want string }{
		{"GET", "status/leader", "", `200 "127.0.0.1:`},
		{"PUT", register, app, "200 "},
		{"PUT", register, management, "200 "},
		{"GET", "catalog/services?wait=2s", "", `200 {"shop":[],"shop-management":["management"]}`},
		{"PUT", heartbeat, "", "200 "},
		{"GET", "health/service/shop?passing=true&stale", "", `"Address":"app-1.example.com","Meta":{"secure":"false"},"Port":8080`},
		{"PUT", "agent/service/maintenance/shop-8080?enable=true", "", "200 "},
		{"GET", "health/checks/shop", "", `"Name":"Service Maintenance Mode"`}, // Spring reports this as OUT_OF_SERVICE
		{"GET", "health/service/shop?passing=true", "", "200 []"},
		{"PUT", "agent/service/maintenance/shop-8080?enable=false", "", "200 "},
		{"GET", "health/service/shop?passing=true&dc=peer", "", `"ID":"shop-8080"`},
		{"PUT", "agent/service/deregister/shop-8080", "", "200 "},
		{"PUT", heartbeat, "", "404 Unknown check ID"}, // a 404 makes Spring register again
		{"PUT", register, app, "200 "},
		{"PUT", heartbeat + "?token=" + token, "", "200 "}, // older releases send the token in the URL
		{"GET", "kv/config%2Fshop%2F?recurse", "", "501 peer has no key-value store"},
	} {
		req, err := http.NewRequestWithContext(t.Context(), tt.method, "http://"+a.ConsulAddr()+"/v1/"+tt.path, strings.NewReader(tt.body))
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(tt.path, "token=") {
			req.Header.Set("X-Consul-Token", token)
		}
		if status, body := send(req); !strings.Contains(fmt.Sprint(status, " ", body), tt.want) {
			t.Errorf("%s %s: response = %d %s, want it to contain %s", tt.method, tt.path, status, body, tt.want)
		}
	}
}
