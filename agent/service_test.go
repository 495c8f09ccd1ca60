package agent_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// All errors in a file's service definitions are reported together. Syntax errors include the line
// and column.
func TestServicesInConfigFileAreValidated(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "peer.yaml")
	read := func(text string) (agent.Config, error) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		c, err := readConfigFile(file)
		if err != nil {
			return c, err
		}
		c.Bind = "127.0.0.1:0"
		return c, c.Validate()
	}
	c, err := read(`
services:
- name: web
  port: 8080
  tags: [canary]
  weight: 3
  meta: {path: /}
  check: {http: "http://127.0.0.1:8080/healthz", interval: 2s, timeout: 500ms, rise: 1, fall: 2}
- name: db
  port: 5432
  addr: 10.0.0.9
  check: {ttl: 30s}
`)
	if err != nil || len(c.Services) != 2 || *c.Services[0].Weight != 3 || c.Services[1].Weight != nil || c.Services[0].Check.Fall != 2 {
		t.Fatalf("services read = %+v, %v; want both, with the file's weight and fall", c.Services, err)
	}
	c.Services = append(c.Services, agent.ServiceConfig{Name: "unchecked", Port: 1})
	shown, err := agent.Effective{Config: c}.YAML()
	if err != nil {
		t.Fatal(err)
	}
	if again, err := read(string(shown)); err != nil || len(again.Services) != 3 {
		t.Errorf("reading the printed settings back: error %v, want nil and 3 services", err)
	}
	for text, want := range map[string]string{
		"services:\n- name: web\n  prot: 1":                            `:3:3: unknown key "services[0].prot"; did you mean "services[0].port"?`,
		"services:\n- name: web\n  port: 65536":                        ":3:9: services[0].port: \"65536\": want a whole number up to 65535",
		"services:\n- name: web\n  port: -1":                           ":3:9: services[0].port: \"-1\": want a whole number",
		"services:\n- name: web\n  port: 1\n  check: {interval: soon}": ":4:21: services[0].check.interval: \"soon\": want a duration",
		"services:\n- name: web\n  port: 1\n  check: http://x":         ":4:10: services[0].check: want a mapping",

		"services:\n- name: web\n  port: 1\n  check: {http: ''}": ":4:11: services[0].check: it sets nothing",

		"services: web":                        ":1:11: services: want a list",
		"services:\n- name: web":               "no port",
		"services:\n- name: ' web'\n  port: 1": "white space around it",

		"services:\n- {name: web, port: 1}\n- {name: web, port: 2}":                         `Services[1].Name: service "web": the id "web" is used twice`,
		"services:\n- {name: web, port: 1}\n- {name: api, id: web, port: 2}":                `Services[1].Name: service "api": the id "web" is used twice`,
		"services:\n- {name: web, port: 1, addr: 0.0.0.0}":                                  "Services[0].Addr: service \"web\": 0.0.0.0 is a wildcard address",
		"services:\n- {name: web, port: 1, weight: 0}":                                      "weight 0",
		"services:\n- {name: web, port: 1, weight: -1}":                                     "weight -1",
		"services:\n- {name: web, port: 1, weight: 1000000000}":                             "weight 1000000000",
		"services:\n- {name: web, port: 1, check: {interval: 5s}}":                          "exactly one of http",
		"services:\n- {name: web, port: 1, check: {tcp: 'x:1', http: 'http://x'}}":          "exactly one of http",
		"services:\n- {name: web, port: 1, check: {http: 'file:///etc/passwd'}}":            "want a URL",
		"services:\n- {name: web, port: 1, tags: ['a b'], check: {tcp: 'x:0', fall: 9999}}": "fall 9999",
	} {
		if _, err := read(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("reading the config %s\ngot error %v\nwant it to contain %s", text, err, want)
		}
	}
	_, err = read("services:\n- {name: ' a', weight: 0, tags: ['a '], check: {tcp: 'x:0', fall: 9999}}")
	if err == nil || strings.Count(err.Error(), "Services[0]") < 6 {
		t.Errorf("error = %v, want at least 6 errors for Services[0]", err)
	}
}

// faultyFS is an in-memory data dir whose writes can be made to fail.
type faultyFS struct {
	mu    sync.Mutex
	files map[string][]byte
	err   error
}

// file returns the content of the file called name.
func (f *faultyFS) file(name string) string {
	b, _ := f.ReadFile(name)
	return string(b)
}

// fail makes writes of the registrations return err.
func (f *faultyFS) fail(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.err = err
}

func (f *faultyFS) ReadFile(name string) ([]byte, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	b, ok := f.files[filepath.Base(name)]
	if !ok {
		return nil, os.ErrNotExist
	}
	return b, nil
}

func (f *faultyFS) WriteFile(name string, data []byte) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.err == nil || filepath.Base(name) != "services.json" {
		f.files[filepath.Base(name)] = bytes.Clone(data)
		return nil
	}
	return f.err
}

func (f *faultyFS) Rename(old, new string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.files[filepath.Base(new)] = f.files[filepath.Base(old)]
	delete(f.files, filepath.Base(old))
	return nil
}

func (f *faultyFS) MkdirAll(string) error { return nil }

func kindOf(err error) string {
	if p, ok := errors.AsType[*api.Problem](err); ok {
		return fmt.Sprintf("%d %s", p.Status, p.Kind())
	}
	return fmt.Sprint(err)
}

// Registration is atomic: a refused request or a failed write changes nothing.
func TestRegistrationIsAtomic(t *testing.T) {
	testenv.NeedsUnix(t, "the agent's socket")
	t.Parallel()
	disk := &faultyFS{files: map[string][]byte{}}
	a := start(t, func(c *agent.Config) {
		c.DataDir = "/data"
		c.Seams.FS = disk
		c.Services = []agent.ServiceConfig{{Name: "fixed", Port: 1}}
	})
	c := client(t, a)
	ctx := t.Context()
	zero := 0
	huge := 1_000_000_000
	shown := func() string {
		doc, err := c.Services(ctx, api.ServicesQuery{})
		if err != nil {
			t.Fatal(err)
		}
		var out []string
		for _, g := range doc.Services {
			out = append(out, fmt.Sprintf("%s:%d", g.Name, g.Instances[0].Port))
		}
		return strings.Join(out, " ")
	}
	if err := c.Register(ctx, "web", api.Registration{Port: 80}); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "web is shown", func() bool { return shown() == "fixed:1 web:80" })
	before := disk.file("services.json")
	for want, f := range map[string]func() error{
		"400 bad-request":    func() error { return c.Register(ctx, "web", api.Registration{}) },
		"400 bad-request ":   func() error { return c.Register(ctx, "web ", api.Registration{Port: 1}) },
		"400 bad-request  ":  func() error { return c.Register(ctx, "web", api.Registration{Port: 1, Weight: &zero}) },
		"400 bad-request   ": func() error { return c.Register(ctx, "web", api.Registration{Port: 1, Weight: &huge}) },
		"400 bad-request    ": func() error {
			return c.Register(ctx, "x", api.Registration{Port: 1, Check: &api.ServiceCheck{TTLMS: 1 << 62}})
		},
		"400 bad-request     ": func() error {
			return c.Register(ctx, "x", api.Registration{Port: 1, Meta: map[string]string{"k": strings.Repeat("x", 60000)}})
		},
		"409 service-fixed":    func() error { return c.Register(ctx, "fixed", api.Registration{Port: 2}) },
		"409 service-fixed ":   func() error { return c.Deregister(ctx, "fixed") },
		"404 no-such-service":  func() error { return c.Deregister(ctx, "nobody") },
		"404 no-such-service ": func() error { return c.Drain(ctx, "nobody", "") },
		"409 not-a-ttl-check":  func() error { return c.Pass(ctx, "web", api.PassRequest{}) },
		"500 not-kept": func() error {
			disk.fail(errors.New("no space left on device"))
			defer disk.fail(nil)
			return c.Register(ctx, "web", api.Registration{Port: 81})
		},
	} {
		if got := kindOf(f()); got != strings.TrimSpace(want) {
			t.Errorf("status and error kind of the service API call = %s, want %s", got, want)
		}
		if got := shown(); got != "fixed:1 web:80" || disk.file("services.json") != before {
			t.Fatalf("after %s: services %s, state file %s; want both unchanged", want, got, disk.file("services.json"))
		}
	}
	for i := range 200 {
		if err := c.Register(ctx, fmt.Sprintf("s%d", i), api.Registration{Port: 1}); err != nil {
			t.Fatal(err)
		}
	}
}

// If the state file is corrupt or belongs to another host, the agent sets it aside and starts with
// a warning.
func TestUnusableStateFileIsSetAside(t *testing.T) {
	testenv.NeedsUnix(t, "the agent's socket")
	t.Parallel()
	for _, text := range []string{"", "{", "[]", `{"schema":"peer.kept-services/v9"}`, "\x00\x01", `{"schema":"peer.kept-services/v1","services":[{"name":"web","port":"x"}]}`} {
		disk := &faultyFS{files: map[string][]byte{"services.json": []byte(text)}}
		a := start(t, func(c *agent.Config) {
			c.DataDir = "/data"
			c.Seams.FS = disk
		})
		if disk.file("services.json.unused") != text {
			t.Errorf("the state file %q was not moved to services.json.unused", text)
		}
		warnings := fmt.Sprint(a.Status(t.Context()).Warnings)
		for _, want := range []string{"services.json", "services, tags and drains", "`peer drain`", "and then restart the agent"} {
			if !strings.Contains(warnings, want) {
				t.Errorf("%q: the warnings are %s, want %q in them", text, warnings, want)
			}
		}
		if err := client(t, a).Register(t.Context(), "web", api.Registration{Port: 80}); err != nil {
			t.Error(err)
		}
		if err := a.Stop(context.Background()); err != nil {
			t.Error(err)
		}
		again := start(t, func(c *agent.Config) {
			c.DataDir = "/data"
			c.Seams.FS = disk
		})
		if g, err := client(t, again).Service(t.Context(), "web", api.ServicesQuery{}); err != nil || g.Eligible != 1 {
			t.Errorf("web after a restart: %+v, %v; want 1 eligible instance", g, err)
		}
	}
	// The disk was cloned from another host, so the state file belongs to that host.
	disk := &faultyFS{files: map[string][]byte{}}
	original := start(t, func(c *agent.Config) {
		c.Name = "original"
		c.DataDir = "/data"
		c.Seams.FS = disk
	})
	if err := client(t, original).Register(t.Context(), "web", api.Registration{Port: 80}); err != nil {
		t.Error(err)
	}
	if err := client(t, original).Drain(t.Context(), "", "backup"); err != nil {
		t.Error(err)
	}
	clone := start(t, func(c *agent.Config) {
		c.Name = "clone"
		c.DataDir = "/data"
		c.Seams.FS = disk
	})
	if m := clone.Members().Members[0]; len(m.Services) != 0 || m.Draining {
		t.Errorf("the clone announces %+v, want no services and no drain", m)
	}
	if w := fmt.Sprint(clone.Status(t.Context()).Warnings); !strings.Contains(w, "belongs to the member original, but this agent is called clone") {
		t.Errorf("the warnings are %s, want one that the file belongs to another member", w)
	}
	// One invalid entry does not prevent the others from loading.
	disk = &faultyFS{files: map[string][]byte{"services.json": []byte(`{"schema":"peer.kept-services/v1","services":[{"name":" web","port":1},{"name":"db","port":2}]}`)}}
	a := start(t, func(c *agent.Config) {
		c.DataDir = "/data"
		c.Seams.FS = disk
	})
	if doc, err := client(t, a).Services(t.Context(), api.ServicesQuery{}); err != nil || len(doc.Services) != 1 || doc.Services[0].Name != "db" {
		t.Errorf(`services = %+v, want only the service "db"`, doc.Services)
	}
	if w := fmt.Sprint(a.Status(t.Context()).Warnings); !strings.Contains(w, "services that were registered at run time are lost: \" web\" (") {
		t.Errorf("the warnings are %s, want one about the lost service", w)
	}
}

// An instance with a warning is a last resort, a reported failure starts a cool-down, and weights
// are respected.
func TestSelectionRespectsHealthReportedFailuresAndWeights(t *testing.T) {
	t.Parallel()
	a := start(t, func(c *agent.Config) {
		c.Services = []agent.ServiceConfig{{Name: "web", Port: 80, Check: agent.CheckConfig{TTL: 3600e9}}}
	})
	two := 2
	b := start(t, func(c *agent.Config) {
		c.Name = "b"
		c.Join = []string{a.GossipAddr()}
		c.Services = []agent.ServiceConfig{{Name: "web", Port: 81, Weight: &two}}
	})
	ca := client(t, a)
	cb := client(t, b)
	ctx := t.Context()
	turns := func(n int, q api.NextQuery) string {
		t.Helper()
		q.Service = "web"
		got := map[string]int{}
		for range n {
			next, err := cb.Next(ctx, q)
			if err != nil {
				return kindOf(err)
			}
			got[fmt.Sprintf("%s:%d %s", next.Peers[0].Name, next.Peers[0].Port, next.Peers[0].Tier)]++
		}
		return fmt.Sprint(got)
	}
	testenv.Eventually(t, "agent b hears of a", func() bool {
		g, err := cb.Service(ctx, "web", api.ServicesQuery{})
		return err == nil && len(g.Instances) == 2
	})
	if got := turns(6, api.NextQuery{}); got != "map[b:81 live:6]" {
		t.Errorf(`Next selections before host a's first heartbeat = %s, want only host "b"`, got)
	}
	if err := ca.Pass(ctx, "web", api.PassRequest{Health: "warning", Output: "slow"}); err != nil {
		t.Fatal(err)
	}
	health := func(want string) {
		t.Helper()
		testenv.Eventually(t, "a is "+want, func() bool {
			g, err := cb.Service(ctx, "web", api.ServicesQuery{})
			return err == nil && g.Instances[0].Health == api.ServiceHealth(want)
		})
	}
	health("warning")
	if got := turns(6, api.NextQuery{}); got != "map[b:81 live:6]" {
		t.Errorf(`Next selections while the instance on host "a" has a health warning = %s, want only host "b"`, got)
	}
	if got := turns(2, api.NextQuery{Exclude: []string{"b"}}); got != "map[a:80 last_resort:2]" {
		t.Errorf(`Next selections with host "b" excluded = %s, want host "a" as the last resort`, got)
	}
	if err := ca.Pass(ctx, "web", api.PassRequest{}); err != nil {
		t.Fatal(err)
	}
	health("passing")
	if got := turns(6, api.NextQuery{Policy: "weighted"}); got != "map[a:80 live:2 b:81 live:4]" {
		t.Errorf(`Next selections with the weighted policy = %s, want 2 for host "a" and 4 for host "b"`, got)
	}
	x, err := cb.Next(ctx, api.NextQuery{Service: "web", Explain: true, Count: 2, Exclude: []string{"a"}})
	if err != nil || len(x.Peers) != 1 || len(x.Explain) != 2 || x.Explain[1].Name != "a" || x.Explain[1].Rank != -1 {
		t.Errorf(`Next with Explain = %+v, %v; want 1 peer, and the excluded host "a" listed with Rank -1`, x, err)
	}
	for {
		began := time.Now()
		if err := cb.Report(ctx, api.NextReport{Name: "a", Service: "web"}); err != nil {
			t.Fatal(err)
		}
		got := turns(3, api.NextQuery{})
		if got == "map[b:81 live:3]" {
			break
		}
		// On a slow machine, the 1 s cool-down may end before the last pick. In that case, try
		// again: the next cool-down is longer.
		if time.Since(began) < time.Second {
			t.Fatalf(`Next selections after a failure was reported for host "a" = %s, want only host "b"`, got)
		}
	}
	if err := cb.Report(ctx, api.NextReport{Name: "a", Service: "web", OK: true, LatencyMS: 2}); err != nil {
		t.Fatal(err)
	}
	if got := turns(6, api.NextQuery{}); got != "map[a:80 live:2 b:81 live:4]" {
		t.Errorf(`Next selections after a success was reported for host "a" = %s, want the shares of the weights, 2 and 4`, got)
	}
	for want, r := range map[string]api.NextReport{
		"404 no-such-member":  {Name: "z", Service: "web"},
		"404 no-such-service": {Name: "a", Service: "wbe"},
		"400 bad-request":     {Name: "a", Service: "web", LatencyMS: -1},
	} {
		if got := kindOf(cb.Report(ctx, r)); got != want {
			t.Errorf("Report(%+v) = %s, want %s", r, got, want)
		}
	}
	if got := turns(1, api.NextQuery{Exclude: []string{"a", "b"}}); got != fmt.Sprintf("%d no-match", http.StatusServiceUnavailable) {
		t.Errorf("Next with all excluded = %s, want 503 no-match", got)
	}
}

// Registrations are rejected before the state file becomes too large to load.
func TestRegisterFailsBeforeStateFileIsTooLarge(t *testing.T) {
	testenv.NeedsUnix(t, "the agent's socket")
	t.Parallel()
	disk := &faultyFS{files: map[string][]byte{}}
	inDir := func(c *agent.Config) {
		c.DataDir = "/data"
		c.Seams.FS = disk
	}
	a := start(t, inDir)
	c := client(t, a)
	if err := c.Drain(t.Context(), "", "maintenance"); err != nil {
		t.Fatal(err)
	}
	var r api.Registration
	r.Port = 80
	for range 16 {
		r.Checks = append(r.Checks, api.ServiceCheck{HTTP: "http://127.0.0.1:1/" + strings.Repeat("x", 1900), IntervalMS: 3_600_000})
	}
	n := 0
	for ; n < 100; n++ {
		if err := c.Register(t.Context(), fmt.Sprintf("s%d", n), r); err != nil {
			if !strings.Contains(err.Error(), "use fewer or shorter checks") {
				t.Errorf("Register over the limit = %v, want advice to use fewer or shorter checks", err)
			}
			break
		}
	}
	a.Kill()
	again := start(t, inDir)
	doc, err := client(t, again).Services(t.Context(), api.ServicesQuery{})
	if err != nil || len(doc.Services) != n || n == 100 {
		t.Errorf("Services after a restart lists %d of %d registered services (error %v); want all of them, and the size limit reached before 100 registrations", len(doc.Services), n, err)
	}
	if w := again.Status(t.Context()).Warnings; len(w) != 0 {
		t.Errorf("warnings: %v, want none", w)
	}
}

// Two agents that share a data directory do not take over each other's services.
func TestAgentsSharingADataDirKeepServicesApart(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	dir := t.TempDir()
	inDir := func(c *agent.Config) { c.DataDir = dir }
	first := start(t, inDir)
	if err := client(t, first).Register(t.Context(), "web", api.Registration{Port: 80}); err != nil {
		t.Fatal(err)
	}
	second := start(t, inDir)
	c := client(t, second)
	if doc, err := c.Services(t.Context(), api.ServicesQuery{}); err != nil || len(doc.Services) != 0 {
		t.Errorf("the second agent's services = %+v, %v; want none", doc.Services, err)
	}
	if err := c.Register(t.Context(), "db", api.Registration{Port: 5432}); err != nil {
		t.Fatal(err)
	}
	if w := fmt.Sprint(second.Status(t.Context()).Warnings); !strings.Contains(w, "another agent is using the data dir "+dir) {
		t.Errorf("the second agent's warnings = %s, want one that the data dir is in use", w)
	}
	if w := first.Status(t.Context()).Warnings; len(w) != 0 {
		t.Errorf("the first agent's warnings = %v, want none", w)
	}
	first.Kill()
	again := start(t, inDir)
	if doc, err := client(t, again).Services(t.Context(), api.ServicesQuery{}); err != nil || len(doc.Services) != 1 || doc.Services[0].Name != "web" {
		t.Errorf("the first agent's services after a restart = %+v, %v; want only web", doc.Services, err)
	}
}
