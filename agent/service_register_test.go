package agent_test

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// A client reads its own writes, although announcements are batched.
func TestRegistrationIsVisibleToReadsImmediately(t *testing.T) {
	t.Parallel()
	a := start(t, nil)
	c := operatorClient(t, a)
	ctx := t.Context()
	for i := range 20 {
		name := fmt.Sprint("s", i)
		if err := c.Register(ctx, name, api.Registration{Port: 80}); err != nil {
			t.Fatal(err)
		}
		var err error
		switch i % 4 {
		case 0:
			_, err = c.Next(ctx, api.NextQuery{Service: name})
		case 1:
			err = c.SetLoad(ctx, name, 0.5)
		case 2:
			if n := len(a.Members().Members[0].Services); n != 1 {
				t.Errorf("the member has %d services, want 1", n)
			}
		default:
			if n := a.Status(ctx).Services.Known; n != 1 {
				t.Errorf("the status has %d services, want 1", n)
			}
		}
		if err := errors.Join(err, c.Deregister(ctx, name)); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Service(ctx, name, api.ServicesQuery{}); kindOf(err) != "404 no-such-service" {
			t.Fatalf("Service after the deregistration: %v, want 404 no-such-service", err)
		}
	}
}

func TestNonDNSServiceNamesAreReported(t *testing.T) {
	t.Parallel()
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { log.Close() })
	a := start(t, func(c *agent.Config) {
		c.Seams.Logger = hclog.New(&hclog.LoggerOptions{Output: log})
		c.Services = []agent.ServiceConfig{{Name: "my shop", Port: 1}, {Name: "db", Port: 2}}
	})
	if got, _ := os.ReadFile(log.Name()); strings.Count(string(got), "DNS clients may not find") != 1 || !strings.Contains(string(got), `the service "my shop"`) {
		t.Errorf(`log = %s, want exactly one DNS warning, for the service "my shop"`, got)
	}
	for _, c := range []struct{ name, want string }{
		{"web", `{}`},
		{"Web", `\"Web\" and \"web\" differ in case only, and DNS finds only \"web\"`},
		{"a/b", `"code":"service_name"`},
		{strings.Repeat("x", 64), `"code":"service_name"`},
	} {
		got, err := client(t, a).Raw(t.Context(), http.MethodPut, "/v1/services/"+api.PathSegment(c.name), nil, []byte(`{"port":1,"tags":["traefik.enable=true"]}`))
		if err != nil || !strings.Contains(string(got), c.want) {
			t.Errorf("PUT service %s = %s, %v; want it to contain %s", c.name, got, err, c.want)
		}
	}
}

// BenchmarkRegister registers services one at a time with an agent that has a data dir. Registering
// 500 should take at most 12 times as long as registering 50.
func BenchmarkRegister(b *testing.B) {
	register := func(n int) time.Duration {
		cfg := agent.DefaultConfig()
		cfg.Bind = "127.0.0.1:0"
		cfg.HTTP.Addr = "127.0.0.1:0"
		cfg.DataDir = b.TempDir()
		cfg.HTTP.Socket = filepath.Join(testenv.ShortDir(b), "peer.sock")
		a, err := agent.Start(cfg)
		if err != nil {
			b.Fatal(err)
		}
		defer a.Kill()
		c := operatorClient(b, a)
		began := time.Now()
		for i := range n {
			r := api.Registration{Port: uint16(8000 + i), Tags: []string{"v1"}, Check: &api.ServiceCheck{TTLMS: 60_000}}
			if err := c.Register(b.Context(), fmt.Sprint("service-", i), r); err != nil {
				b.Fatal(err)
			}
		}
		if known := a.Status(b.Context()).Services.Known; known != n {
			b.Fatalf("%d services are known, want %d", known, n)
		}
		return time.Since(began)
	}
	var few, many time.Duration
	for b.Loop() { // alternate the sizes so that both see the same machine load
		for range 10 {
			few += register(50) / 10
		}
		many += register(500)
	}
	b.ReportMetric(few.Seconds()*1000/float64(b.N), "ms/50")
	b.ReportMetric(many.Seconds()*1000/float64(b.N), "ms/500")
	b.ReportMetric(float64(many)/float64(few), "ratio")
}
