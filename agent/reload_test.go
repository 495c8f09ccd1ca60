package agent_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	mdns "github.com/miekg/dns"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// startFromFile runs an agent with the settings of a peer.yaml in dir, and returns its
// logger too.
func startFromFile(t *testing.T, dir, more string) (*agent.Agent, hclog.Logger) {
	t.Helper()
	file := filepath.Join(dir, "peer.yaml")
	writeFile(t, file, "name: a\nbind: 127.0.0.1:0\nhttp: {addr: 127.0.0.1:0}\n"+more)
	if err := os.MkdirAll(filepath.Join(dir, "conf.d"), 0o755); err != nil {
		t.Fatal(err)
	}
	// Use a private socket. With the default path, parallel tests would reach each other's agents.
	socket := testenv.Socket(t)
	if socket != "none" {
		if err := os.Chmod(filepath.Dir(socket), 0o755); err != nil { // other users connect too
			t.Fatal(err)
		}
	}
	e, err := agent.Load(agent.Sources{File: file, Environ: []string{"PEER_HTTP_SOCKET=" + socket}})
	if err != nil {
		t.Fatal(err)
	}
	logger := hclog.NewInterceptLogger(&hclog.LoggerOptions{Level: hclog.Info, Output: io.Discard})
	e.Config.Seams.Logger = logger
	a, err := agent.Start(e.Config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = a.Stop(t.Context()) })
	return a, logger
}

func writeFile(t *testing.T, file, text string) {
	t.Helper()
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// writeCertificate writes tls.crt and tls.key for a server called name.
func writeCertificate(t *testing.T, dir, name string) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	c := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true}
	der, err := x509.CreateCertificate(rand.Reader, c, c, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	k, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	writeFile(t, filepath.Join(dir, "tls.crt"), string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})))
	writeFile(t, filepath.Join(dir, "tls.key"), string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: k})))
}

// servedCertificate returns the name in the agent's certificate, or the handshake error.
func servedCertificate(a *agent.Agent) string {
	c, err := tls.Dial("tcp", a.HTTPAddr(), &tls.Config{InsecureSkipVerify: true}) //nolint:gosec // whose it is, is the question
	if err != nil {
		return err.Error()
	}
	defer c.Close()
	// With TLS 1.3, a missing client certificate is reported only on the first read.
	_ = c.SetDeadline(time.Now().Add(20 * time.Second))
	_, _ = io.WriteString(c, "GET /livez HTTP/1.0\r\n\r\n") // the read reports a refusal
	if _, err := c.Read(make([]byte, 1)); err != nil {
		return err.Error()
	}
	return c.ConnectionState().PeerCertificates[0].Subject.CommonName
}

func statusWithHost(a *agent.Agent, host string) string {
	r, err := http.NewRequest(http.MethodGet, "http://"+a.HTTPAddr()+"/v1/members", nil)
	if err != nil {
		return err.Error()
	}
	r.Host = host
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return err.Error()
	}
	resp.Body.Close()
	return resp.Status
}

func queryRcode(a *agent.Agent, name string) string {
	m, _, err := new(mdns.Client).Exchange(new(mdns.Msg).SetQuestion(name, mdns.TypeA), a.DNSAddr())
	if err != nil {
		return err.Error()
	}
	return mdns.RcodeToString[m.Rcode]
}

var testedSettings = map[string]bool{}

// An invalid setting changes nothing, and is reported with its location.
func TestReloadIsAtomic(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	a, l := startFromFile(t, dir, "tags: {x: '1'}\n")
	if err := client(t, a).Register(t.Context(), "api", api.Registration{ID: "one", Port: 7}); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(dir, "conf.d", "2.yaml")
	writeFile(t, filepath.Join(dir, "two.lines"), "old\nnew\n")
	refused := func() bool {
		return slices.ContainsFunc(a.Status(t.Context()).Warnings, func(w api.Warning) bool { return w.Code == "reload_refused" })
	}
	for text, want := range map[string]string{
		"tags: {x: '2'}\nlog: {level: loud}\n":                                 "2.yaml:2:14: log.level: \"loud\"",
		"tags: {x: '2'}\nnmae: b\n":                                            "2.yaml:2:1: unknown key \"nmae\"",
		"log: {level: debug}\nservices: [{name: web, port: 1}, {name: web}]\n": "2.yaml:2:35: services[1]: service \"web\"",
		"tags: {x: '2'}\ndns: {addr: '" + a.HTTPAddr() + "'}\n":                "2.yaml:2:13: dns.addr: " + a.HTTPAddr() + " is in use",
		"services: [{name: db, id: one, port: 1}]\n":                           "`peer services deregister one`",
		"log: {level: debug}\nhttp: {token_file: /nowhere}\n":                  "2.yaml:2:20: http.token_file: open /nowhere: " + syscall.ENOENT.Error(),
		"tags: {x: '2'}\nhttp: {token_file: " + dir + "/two.lines}\n":          "two.lines has more than one line",
	} {
		writeFile(t, file, text)
		_, err := a.Reload(t.Context())
		var p *api.Problem
		if !errors.As(err, &p) || p.Kind() != api.KindBadSettings || !strings.Contains(p.Detail, want) {
			t.Errorf("Reload of %q = %v, want KindBadSettings containing %s", text, err, want)
		}
		if tag := a.Members().Members[0].Tags["x"]; tag != "1" || l.GetLevel() != hclog.Info {
			t.Errorf(`after the rejected reload of %q: tag x = %s, log level = %s; want the previous values "1" and "info"`, text, tag, l.GetLevel())
		}
		if !slices.Contains(scrapeMetrics(t, a), "peer_config_last_reload_successful 0") || !refused() {
			t.Error("the metric or the status does not report the failed reload")
		}
	}
	writeFile(t, file, "tags: {x: '3'}\nname: b\nredis: {url: 'redis://h'}\n")
	out, err := a.Reload(t.Context())
	if err != nil || fmt.Sprint(out.Applied, out.NeedsRestart) != "[tags] [name redis.url]" || !slices.Contains(out.Unchanged, "bind") {
		t.Errorf(`Reload = %+v, %v; want "tags" applied, and a restart required for "name" and "redis.url"`, out, err)
	}
	if !slices.Contains(scrapeMetrics(t, a), "peer_config_last_reload_successful 1") || refused() {
		t.Error("the metric or the status does not report the successful reload")
	}
	if again, _ := a.Reload(t.Context()); fmt.Sprint(again.NeedsRestart) != "[name redis.url]" {
		t.Errorf("NeedsRestart of the second reload = %v, want [name redis.url]", again.NeedsRestart)
	}
}

// After a key rotation, the old key is written back to the key file. Both a reload and the doctor
// report that this key does not match the cluster.
func TestReloadReportsMismatchedGossipKey(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := filepath.Join(dir, "gossip.key")
	key, err := cluster.NewKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	writeFile(t, file, key+"\n")
	a, _ := startFromFile(t, dir, "encrypt_file: "+file+"\n")
	start(t, func(c *agent.Config) {
		c.Name = "b"
		c.Join = []string{a.GossipAddr()}
		c.EncryptFile = file
	})
	testenv.Eventually(t, "agent a sees b", func() bool { return len(a.Members().Members) == 2 })
	check := func(want string) {
		t.Helper()
		_, err := a.Reload(t.Context())
		d, derr := operatorClient(t, a).Doctor(t.Context(), "a")
		if derr != nil {
			t.Fatal(derr)
		}
		for _, got := range []string{fmt.Sprint(err), fmt.Sprint(d.Findings)} {
			if strings.Contains(got, "after a restart this agent would have the gossip key") != (want != "") || !strings.Contains(got, want) {
				t.Errorf("gossip key report = %s, want %q", got, want)
			}
		}
	}
	check("")
	if _, err := operatorClient(t, a).Raw(t.Context(), "POST", "/v1/keyring", nil, []byte(`{"op":"rotate"}`)); err != nil {
		t.Fatal(err)
	}
	check("")
	writeFile(t, file, key+"\n")
	check("peer.yaml:4:15: encrypt_file: ")
	writeFile(t, filepath.Join(dir, "peer.yaml"), "name: a\nbind: 127.0.0.1:0\nhttp: {addr: 127.0.0.1:0}\n")
	check("the gossip key none, and the others have ")
}

// A reload rejects a file that has become empty, which can happen when an editor saves to a full
// disk.
func TestReloadRejectsAnEmptiedFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	a, _ := startFromFile(t, dir, "tags: {x: '1'}\n")
	writeFile(t, filepath.Join(dir, "peer.yaml"), "")
	if _, err := a.Reload(t.Context()); err == nil || !strings.Contains(err.Error(), "peer.yaml is empty now") {
		t.Errorf("Reload = %v, want an error that peer.yaml is empty", err)
	}
	if tag := a.Members().Members[0].Tags["x"]; tag != "1" {
		t.Errorf("tag x after the rejected reload = %q, want 1", tag)
	}
	writeFile(t, filepath.Join(dir, "peer.yaml"), "# nothing\n")
	if _, err := a.Reload(t.Context()); err != nil {
		t.Error(err)
	}
}

// conf.d is read even if the default file is missing, and a reload picks up that file once it
// exists.
func TestOptionalConfigFileMayAppearLater(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	src := agent.Sources{File: filepath.Join(dir, "peer.yaml"), Optional: true}
	if err := os.Mkdir(filepath.Join(dir, "conf.d"), 0o700); err != nil {
		t.Fatal(err)
	}
	writeFile(t, filepath.Join(dir, "conf.d", "1.yaml"), "tags: {x: '1'}\n")
	without, err := agent.Load(src)
	if err != nil || without.Config.Tags["x"] != "1" {
		t.Fatalf("Load without the file: tags %v, %v; want x=1 from conf.d", without.Config.Tags, err)
	}
	writeFile(t, src.File, "tags: {y: '2'}\n")
	if c, err := without.Config.Reload(); err != nil || len(c.Tags) != 2 {
		t.Errorf(`Reload with a new file: tags = %v, error %v; want the tags "x" and "y"`, c.Tags, err)
	}
	if err := os.Remove(src.File); err != nil {
		t.Fatal(err)
	}
	if _, err := without.Config.Reload(); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("Reload after the file was removed = %v, want os.ErrNotExist", err)
	}
}

func TestProgrammaticConfigIsNotReloadable(t *testing.T) {
	t.Parallel()
	_, err := start(t, nil).Reload(t.Context())
	var p *api.Problem
	if !errors.As(err, &p) || p.Kind() != api.KindNotReloadable {
		t.Errorf("Reload = %v, want KindNotReloadable", err)
	}
}

// When a temporary log level expires, the configured level is restored.
func TestTemporaryLogLevelExpires(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	a, l := startFromFile(t, dir, "")
	if _, err := operatorClient(t, a).SetLogLevel(t.Context(), api.LogLevel{Level: "debug", ForMS: 300}); err != nil || l.GetLevel() != hclog.Debug {
		t.Errorf(`after SetLogLevel: log level = %s, error %v; want level "debug"`, l.GetLevel(), err)
	}
	if _, err := a.Reload(t.Context()); err != nil || l.GetLevel() != hclog.Debug {
		t.Errorf(`after a reload during the temporary override: log level = %s, error %v; want level "debug"`, l.GetLevel(), err)
	}
	testenv.Eventually(t, "the log level returns to info", func() bool { return l.GetLevel() == hclog.Info })
	logs, err := operatorClient(t, a).Logs(t.Context(), api.LogsQuery{})
	if err != nil || !slices.ContainsFunc(logs.Lines, func(l api.LogLine) bool { return strings.HasPrefix(l.Text, "agent is up: member=a") }) {
		t.Errorf("Logs = %+v, %v; want the startup line", logs.Lines, err)
	}
	// Changing the configured level ends the override, and the reload reports it as applied.
	if _, err := operatorClient(t, a).SetLogLevel(t.Context(), api.LogLevel{Level: "debug", ForMS: 3600_000}); err != nil {
		t.Fatal(err)
	}
	writeFile(t, filepath.Join(dir, "conf.d", "2.yaml"), "log: {level: warn}\n")
	if r, err := a.Reload(t.Context()); err != nil || fmt.Sprint(r.Applied) != "[log.level]" || l.GetLevel() != hclog.Warn {
		t.Errorf(`Reload with another log level: applied %v, level %s, error %v; want [log.level] applied and level "warn"`, r.Applied, l.GetLevel(), err)
	}
}

// The effective settings include changes that operators made at run time. If a reload ends a log
// level override, it reports that change.
func TestSettingsIncludeRuntimeChanges(t *testing.T) {
	t.Parallel()
	a, l := startFromFile(t, t.TempDir(), "log: {level: info}\ntags: {x: '1', y: '1'}\n")
	check := func(path, value, from string) {
		t.Helper()
		in, err := operatorClient(t, a).Settings(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range in.Settings {
			if s.Path == path && (s.Value != value || !strings.HasSuffix(s.From, from)) {
				t.Errorf("setting %s has the value %q from source %s, want %q from source %s", path, s.Value, s.From, value, from)
			}
		}
	}
	check("log.level", "info", "peer.yaml:4:14")
	if _, err := operatorClient(t, a).SetLogLevel(t.Context(), api.LogLevel{Level: api.LevelError}); err != nil {
		t.Fatal(err)
	}
	check("log.level", "error", "runtime")
	if _, err := operatorClient(t, a).ChangeTags(t.Context(), api.TagsRequest{Set: map[string]string{"z": "2"}, Unset: []string{"y"}}); err != nil {
		t.Fatal(err)
	}
	check("tags", "x=1 z=2", "peer.yaml:5:11")
	if _, err := operatorClient(t, a).ChangeTags(t.Context(), api.TagsRequest{Unset: []string{"x", "z"}}); err != nil {
		t.Fatal(err)
	}
	check("tags", "", "runtime")
	if b, err := operatorClient(t, a).Raw(t.Context(), "GET", "/v1/config", url.Values{"format": {"yaml"}}, nil); err != nil || !strings.Contains(string(b), "level: error") || !strings.Contains(string(b), "tags: {}") {
		t.Errorf(`GET /v1/config = %s, %v; want log level "error" and no tags`, b, err)
	}
	for _, want := range []string{"[log.level]", "[]"} {
		r, err := a.Reload(t.Context())
		if err != nil || fmt.Sprint(r.Applied) != want || slices.Contains(r.Unchanged, "log.level") == (want != "[]") || l.GetLevel() != hclog.Info {
			t.Errorf("Reload applied %v, log level %s, error %v; want %s applied and level info", r.Applied, l.GetLevel(), err, want)
		}
	}
	check("log.level", "info", "peer.yaml:4:14")
}

// Profiles are served only on the Unix socket, and only when enabled.
func TestPprofIsServedOnlyOnSocketIfEnabled(t *testing.T) {
	testenv.NeedsUnix(t, "the agent's socket")
	t.Parallel()
	for pprof, want := range map[bool]string{false: "403 Forbidden", true: "200 OK"} {
		socket := filepath.Join(testenv.ShortDir(t), "s")
		a := start(t, func(c *agent.Config) {
			c.HTTP.Socket = socket
			c.HTTP.Pprof = pprof
		})
		client := http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", socket)
		}}}
		r, err := client.Get("http://localhost/debug/pprof/goroutine?debug=1")
		if err != nil {
			t.Fatal(err)
		}
		r.Body.Close()
		if r.Status != want {
			t.Errorf("with pprof enabled = %v: status of a pprof request on the Unix socket = %s, want %s", pprof, r.Status, want)
		}
		r, err = http.Get("http://" + a.HTTPAddr() + "/debug/pprof/goroutine?debug=1")
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(r.Body)
		r.Body.Close()
		if r.StatusCode != http.StatusForbidden || !strings.Contains(string(body), string(api.KindNotAllowed)) {
			t.Errorf("with pprof enabled = %v: a pprof request over TCP returned %s and body %s, want 403 not-allowed", pprof, r.Status, body)
		}
	}
}

// A reload succeeds after the password file has moved, since the agent could start with the new
// settings.
func TestReloadSucceedsAfterPasswordFileMoves(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	was := filepath.Join(dir, "old.password")
	is := filepath.Join(dir, "new.password")
	writeFile(t, was, "secret\n")
	a, _ := startFromFile(t, dir, "redis: {url: 'redis://127.0.0.1:1', password_file: "+was+"}\n")
	if err := os.Rename(was, is); err != nil {
		t.Fatal(err)
	}
	writeFile(t, filepath.Join(dir, "conf.d", "2.yaml"), "tags: {x: '2'}\nredis: {password_file: "+is+"}\n")
	if out, err := a.Reload(t.Context()); err != nil || len(out.NeedsRestart) != 1 {
		t.Errorf("Reload = %+v, %v; want tags applied, and a restart required for redis.password_file", out, err)
	}
}

// A new Redis password needs no restart, because the lock client reads the file for each
// connection.
func TestNewRedisPasswordNeedsNoRestart(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := filepath.Join(dir, "password")
	writeFile(t, file, "secret\n")
	a, _ := startFromFile(t, dir, "redis: {url: 'redis://127.0.0.1:1', password_file: "+file+"}\n")
	writeFile(t, file, "another\n")
	if out, err := a.Reload(t.Context()); err != nil || len(out.NeedsRestart) > 0 {
		t.Errorf("Reload: NeedsRestart = %v, error %v; want neither", out.NeedsRestart, err)
	}
}

func TestNewDNSAddrOnSamePortNeedsRestart(t *testing.T) {
	t.Parallel()
	for _, host := range []string{"0.0.0.0", "localhost"} {
		dir := t.TempDir()
		a, _ := startFromFile(t, dir, "dns: {addr: 127.0.0.1:0}\n")
		_, port, _ := net.SplitHostPort(a.DNSAddr())
		writeFile(t, filepath.Join(dir, "conf.d", "2.yaml"), "dns: {addr: '"+host+":"+port+"', insecure: true}\n")
		if out, err := a.Reload(t.Context()); err != nil || !slices.Contains(out.NeedsRestart, "dns.addr") {
			t.Errorf("%s: Reload = %+v, %v; want a restart required for dns.addr", host, out, err)
		}
	}
}

// Tags and services share 64 KiB. A reload can give the space of removed services to new tags.
func TestReloadReusesFreedServiceSpaceForTags(t *testing.T) {
	t.Parallel()
	value := strings.Repeat("x", 250)
	var services, tags strings.Builder
	for i := range 180 {
		fmt.Fprintf(&services, "- {name: s%d, port: 80, meta: {k: %s}}\n", i, value)
	}
	for i := range 60 {
		fmt.Fprintf(&tags, "  t%d: %s\n", i, value)
	}
	dir := t.TempDir()
	a, _ := startFromFile(t, dir, "services:\n"+services.String())
	writeFile(t, filepath.Join(dir, "peer.yaml"), "name: a\nbind: 127.0.0.1:0\nhttp: {addr: 127.0.0.1:0}\ntags:\n"+tags.String())
	if _, err := a.Reload(t.Context()); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the tags are announced", func() bool { return len(a.Members().Members[0].Tags) == 60 })
}
