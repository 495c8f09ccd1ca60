//go:build unix

package agent_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/go-hclog"
	mdns "github.com/miekg/dns"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/config"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// statusAsGroupMember sends an invalid request as another user, who is in the group 61003,
// and returns the HTTP status.
func statusAsGroupMember(a *agent.Agent, method, url string, args ...string) string {
	cmd := exec.Command("curl", append(args, "-s", "-o", "/dev/null", "-w", "%{http_code}", "-X", method, "-H", "Content-Type: application/json", url+"?nonsense=1")...)
	cmd.Dir = "/"
	if os.Geteuid() == 0 {
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 61001, Gid: 61001, Groups: []uint32{61003}}}
	}
	out, err := cmd.Output()
	if err != nil {
		return err.Error()
	}
	return string(out)
}

// A reload applies every setting that is marked Reloadable.
func TestReloadAppliesEveryReloadableSetting(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	other := start(t, func(c *agent.Config) { c.Name = "other" })
	web := func(a *agent.Agent) api.ServiceInstance {
		for _, g := range agent.ServicesOf(a).Services {
			if g.Name == "web" {
				return g.Instances[0]
			}
		}
		return api.ServiceInstance{}
	}
	for path, c := range map[string]struct {
		before, after string // conf.d files for the start and the reload; DIR is the config directory
		renew         bool   // replace the certificate before the reload
		see           func(*agent.Agent, hclog.Logger) string
		was, is       string
	}{
		"tags": {
			before: "tags: {x: '1'}", after: "tags: {x: '2'}", was: "1", is: "2",
			see: func(a *agent.Agent, _ hclog.Logger) string { return a.Members().Members[0].Tags["x"] },
		},
		"services": {
			before: "services: [{name: db, port: 1}]", after: "services: [{name: web, port: 80, check: {ttl: 1m}}]", was: "0 ", is: "80 critical",
			see: func(a *agent.Agent, _ hclog.Logger) string { i := web(a); return fmt.Sprint(i.Port, " ", i.Health) },
		},
		"join": {
			after: "join: ['" + other.GossipAddr() + "']", was: "1", is: "2",
			see: func(a *agent.Agent, _ hclog.Logger) string { return fmt.Sprint(len(a.Members().Members)) },
		},
		"log.level": {
			after: "log: {level: debug}", was: "info", is: "debug",
			see: func(_ *agent.Agent, l hclog.Logger) string { return l.GetLevel().String() },
		},
		"ready.require_redis": {
			before: "redis: {url: 'redis://127.0.0.1:1'}", after: "ready: {require_redis: true}", was: "true", is: "false",
			see: func(a *agent.Agent, _ hclog.Logger) string { ok, _ := a.Ready(); return fmt.Sprint(ok) },
		},
		"http.allowed_hosts": {
			after: "http: {allowed_hosts: [peer.lan]}", was: "421 Misdirected Request", is: "200 OK",
			see: func(a *agent.Agent, _ hclog.Logger) string { return statusWithHost(a, "peer.lan") },
		},
		"http.token_file": {
			after: "http: {token_file: DIR/token}", was: "200 OK", is: "401 Unauthorized",
			see: func(a *agent.Agent, _ hclog.Logger) string { return statusWithHost(a, "localhost") },
		},
		"access.user_group": {
			after: "access: {user_group: '61003'}", was: "400", is: "403",
			see: func(a *agent.Agent, _ hclog.Logger) string {
				return statusAsGroupMember(a, "PUT", "http://"+a.HTTPAddr()+"/v1/services/x")
			},
		},
		"access.operator_group": {
			after: "access: {operator_group: '61003'}", was: "403", is: "400",
			see: func(a *agent.Agent, _ hclog.Logger) string {
				return statusAsGroupMember(a, "POST", "http://localhost/v1/leave", "--unix-socket", a.Socket())
			},
		},
		"http.pprof": {
			after: "http: {pprof: true}", was: "false", is: "true",
			see: func(a *agent.Agent, _ hclog.Logger) string {
				_, err := operatorClient(t, a).Raw(context.Background(), "GET", "/debug/pprof/heap", nil, nil)
				return fmt.Sprint(err == nil)
			},
		},
		"http.tls.cert_file": {
			before: "http: {tls: {cert_file: DIR/tls.crt, key_file: DIR/tls.key}}", renew: true, was: "old", is: "new",
			see: func(a *agent.Agent, _ hclog.Logger) string { return servedCertificate(a) },
		},
		"http.tls.key_file": {
			before: "http: {tls: {cert_file: DIR/tls.crt, key_file: DIR/tls.key}}", renew: true, was: "old", is: "new",
			see: func(a *agent.Agent, _ hclog.Logger) string { return servedCertificate(a) },
		},
		"http.tls.client_ca_file": {
			before: "http: {tls: {cert_file: DIR/tls.crt, key_file: DIR/tls.key}}", after: "http: {tls: {client_ca_file: DIR/tls.crt}}",
			was: "old", is: "remote error: tls: certificate required",
			see: func(a *agent.Agent, _ hclog.Logger) string { return servedCertificate(a) },
		},
		"dns.addr": {
			after: "dns: {addr: 127.0.0.1:0}", was: "", is: "127.0.0.1",
			see: func(a *agent.Agent, _ hclog.Logger) string { host, _, _ := net.SplitHostPort(a.DNSAddr()); return host },
		},
		"dns.domain": {
			before: "dns: {addr: 127.0.0.1:0}", after: "dns: {domain: lan}", was: "REFUSED", is: "NOERROR",
			see: func(a *agent.Agent, _ hclog.Logger) string { return queryRcode(a, "a.node.lan.") },
		},
		"dns.a_record_limit": {
			before: "{dns: {addr: 127.0.0.1:0}, services: [{name: web, port: 80}, {name: web, id: w2, addr: 127.0.0.2, port: 80}]}",
			after:  "dns: {a_record_limit: 1}", was: "2", is: "1",
			see: func(a *agent.Agent, _ hclog.Logger) string {
				return fmt.Sprint(len(queryAddresses(t, a, "web", mdns.TypeA)))
			},
		},
		"dns.insecure": {
			before: "dns: {addr: 127.0.0.1:0}", after: "dns: {addr: ':0', insecure: true}", was: "127.0.0.1", is: "::",
			see: func(a *agent.Agent, _ hclog.Logger) string { host, _, _ := net.SplitHostPort(a.DNSAddr()); return host },
		},
	} {
		t.Run(path, func(t *testing.T) {
			if path == "access.operator_group" && os.Geteuid() != 0 {
				testenv.Unavailable(t, "root", "other users cannot be played")
			}
			dir := t.TempDir()
			writeCertificate(t, dir, "old")
			writeFile(t, filepath.Join(dir, "token"), "secret\n")
			here := strings.NewReplacer("DIR", dir).Replace
			// peer.yaml already has an http key, so the extra settings go in conf.d.
			writeFile(t, filepath.Join(dir, "more.yaml"), "")
			if err := os.MkdirAll(filepath.Join(dir, "conf.d"), 0o755); err != nil {
				t.Fatal(err)
			}
			writeFile(t, filepath.Join(dir, "conf.d", "1.yaml"), here(c.before))
			a, l := startFromFile(t, dir, "")
			testenv.Eventually(t, "before: "+c.was, func() bool { return c.see(a, l) == c.was })
			if c.renew {
				writeCertificate(t, dir, "new")
			}
			writeFile(t, filepath.Join(dir, "conf.d", "2.yaml"), here(c.after))
			out, err := a.Reload(t.Context())
			if err != nil || !slices.Contains(out.Applied, path) || len(out.NeedsRestart) > 0 {
				t.Fatalf("Reload = %+v, %v; want %s applied without a restart", out, err, path)
			}
			testenv.Eventually(t, "after: "+c.is+", not "+c.see(a, l), func() bool { return c.see(a, l) == c.is })
			if again, err := a.Reload(t.Context()); err != nil || len(again.Applied)+len(again.NeedsRestart) > 0 {
				t.Errorf("a second reload without a change: %+v, %v; want nothing applied or pending", again, err)
			}
		})
		testedSettings[path] = true
	}
	for _, s := range config.Settings {
		if s.Reloadable && !testedSettings[s.Path] {
			t.Errorf("%s is Reloadable but has no case in this test; add one", s.Path)
		}
	}
}

// A reload rejects named pipes, because opening one could block both the reload and shutdown
// forever.
func TestReloadRejectsNamedPipes(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	a, _ := startFromFile(t, dir, "")
	pipe := filepath.Join(dir, "conf.d", "pipe.yaml")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	refused := func() {
		t.Helper()
		if _, err := a.Reload(t.Context()); err == nil || !strings.Contains(err.Error(), "pipe.yaml is not a regular file") {
			t.Errorf("Reload = %v, want an error that pipe.yaml is not a regular file", err)
		}
	}
	refused()
	if err := os.Rename(pipe, filepath.Join(dir, "pipe.yaml")); err != nil {
		t.Fatal(err)
	}
	writeFile(t, filepath.Join(dir, "conf.d", "2.yaml"), "http: {token_file: "+dir+"/pipe.yaml}\n")
	refused()
}
