package agent_test

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	mdns "github.com/miekg/dns"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/testcluster"
)

// rawHold is an HTTP/1.0 client that holds web and reads only the first line. Closing its
// connection simulates a crash.
type rawHold struct {
	Type, ID, Lease string
	conn            net.Conn
}

func holdWeb(t testing.TB, conn net.Conn, body string) rawHold {
	t.Helper()
	t.Cleanup(func() { conn.Close() })
	fmt.Fprintf(conn, "POST /v1/services/web/hold HTTP/1.0\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Fatal(err)
	}
	hold := rawHold{conn: conn}
	err = json.NewDecoder(resp.Body).Decode(&hold)
	if err != nil || hold.Type != "registered" {
		t.Fatalf(`first line of the service's /hold stream = %+v, error %v; want Type "registered"`, hold, err)
	}
	return hold
}

func holdWebOn(w *testcluster.World, n *testcluster.Node, body string) rawHold {
	w.Helper()
	conn, err := n.Dial(w.Context(), "tcp", api.DefaultAddr)
	if err != nil {
		w.Fatal(err)
	}
	return holdWeb(w.TB, conn, body)
}

func announceWeb(t testing.TB, c *api.Client, r api.Registration) *api.Announcement {
	t.Helper()
	a, err := c.Announce(context.Background(), "web", r)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = a.Close() })
	return a
}

// describeWeb returns a function that describes the instances of web.
func describeWeb(c *api.Client) func() string {
	return func() string {
		g, err := c.Service(context.Background(), "web", api.ServicesQuery{})
		if err != nil {
			return kindOf(err)
		}
		var words []string
		for _, i := range g.Instances {
			words = append(words, i.ID, string(i.Health))
			words = append(words, i.Tags...)
			if i.Draining {
				words = append(words, "drained")
			}
			if !i.Eligible {
				words = append(words, "out")
			}
		}
		return strings.Join(words, " ")
	}
}

const webIsGone = "404 no-such-service"

// withTwoHosts runs scenario with the application's host and another host's view of web.
func withTwoHosts(t *testing.T, scenario func(w *testcluster.World, host *testcluster.Node, remote func() string)) {
	testcluster.Virtual(t, func(w *testcluster.World) {
		nodes := w.StartMany(2)
		w.Whole(nodes, 10*time.Second)
		scenario(w, nodes[1], describeWeb(nodes[0].Client()))
	})
}

func TestAnnouncedInstanceBecomesCriticalOnDisconnectThenExpires(t *testing.T) {
	for body, expiry := range map[string]time.Duration{
		`{"port":8000,"expire_after_ms":600000}`:                          10 * time.Minute,
		`{"port":8000,"expire_after_ms":5000,"check":{"ttl_ms":3600000}}`: 5 * time.Second,
	} {
		withTwoHosts(t, func(w *testcluster.World, host *testcluster.Node, remote func() string) {
			hold := holdWebOn(w, host, body)
			waitForValue(w, 0, "web-8000 passing", describeWeb(host.Client()))
			w.Sleep(expiry + time.Minute)
			waitForValue(w, 0, "web-8000 passing", remote)
			hold.conn.Close()
			waitForValue(w, 50*time.Millisecond, "web-8000 critical out", remote)
			g, _ := host.Client().Service(w.Context(), "web", api.ServicesQuery{})
			if got := g.Instances[0].Local.Check.Output; got != "its process has ended" {
				w.Errorf("check output = %q, want it to say that the process has ended", got)
			}
			w.Sleep(expiry - time.Second)
			waitForValue(w, 0, "[web]", func() string { return fmt.Sprint(w.Status(host).Services.Down) })
			waitForValue(w, 2*time.Second, webIsGone, remote)
		})
	}
}

func TestCrashedServiceStaysDownUntilAnotherHostHasAHealthyInstance(t *testing.T) {
	testcluster.Virtual(t, func(w *testcluster.World) {
		nodes := w.StartMany(2)
		w.Whole(nodes, 10*time.Second)
		holdWebOn(w, nodes[0], `{"port":8000,"tags":["v1"]}`).conn.Close()
		w.Sleep(15 * time.Minute)
		waitForValue(w, 0, "[web]", func() string { return fmt.Sprint(w.Status(nodes[1]).Services.Down) })

		replacement := announceWeb(w.TB, nodes[1].Client(), api.Registration{Port: 8001})
		defer replacement.Close()
		waitForValue(w, 6*time.Second, "web-8001 passing", describeWeb(nodes[1].Client()))
	})
}

func TestAnnouncedInstanceSurvivesWorkerReplacement(t *testing.T) {
	withTwoHosts(t, func(w *testcluster.World, host *testcluster.Node, remote func() string) {
		c := host.Client()
		index := func() string {
			g, _ := c.Service(w.Context(), "web", api.ServicesQuery{})
			return fmt.Sprint(g.Index)
		}
		worker := announceWeb(w.TB, c, api.Registration{Port: 8000})
		before := index()
		began := time.Now()
		for range 20 {
			crashing := holdWebOn(w, host, `{"port":8000}`)
			worker.Close()
			waitForValue(w, 0, before, index)
			worker = announceWeb(w.TB, c, api.Registration{Port: 8000})
			crashing.conn.Close()
			w.Sleep(100 * time.Millisecond)
			waitForValue(w, 0, before, index)
		}
		if took := time.Since(began); took > 3*time.Second {
			w.Errorf("replacing the workers took %v, want at most 3s and no crash-loop delay", took)
		}
		last := holdWebOn(w, host, `{"port":8000,"tags":["v2"]}`)
		worker.Close()
		for _, step := range []struct{ lease, result, want string }{
			{"", "400 bad-request", "web-8000 passing v2"},
			{"unknown", "<nil>", "web-8000 passing v2"},
			{last.Lease, "<nil>", webIsGone},
			{last.Lease, "<nil>", webIsGone},
		} {
			_, err := c.Raw(w.Context(), http.MethodPost, "/v1/services/web/release", nil, fmt.Appendf(nil, `{"lease":%q}`, step.lease))
			if kindOf(err) != step.result {
				w.Errorf("release %q: %v, want %s", step.lease, err, step.result)
			}
			w.Sleep(time.Second)
			waitForValue(w, 0, step.want, remote)
		}
		_ = last.conn.SetReadDeadline(time.Now().Add(time.Second))
		if _, err := io.ReadAll(last.conn); err != nil {
			w.Errorf("the released stream did not end: %v", err)
		}
	})
}

func TestAnnouncedInstanceIsReregisteredAfterAgentRestart(t *testing.T) {
	for _, killed := range []bool{false, true} {
		for _, check := range []*api.ServiceCheck{nil, {TTLMS: 60_000}, {TCP: "127.0.0.1:8000"}} {
			testcluster.Virtual(t, func(w *testcluster.World) {
				other := w.Start(testcluster.Spec{Name: "other"})
				host := w.Start(testcluster.Spec{Name: "host", Join: []string{other.Addr()}, Config: func(c *agent.Config) {
					if check == nil {
						c.DataDir = ""
					}
					c.Seams.CheckDial = func(context.Context, string, string) (net.Conn, error) {
						conn, server := net.Pipe()
						return conn, server.Close()
					}
				}})
				remote := describeWeb(other.Client())
				a := announceWeb(w.TB, host.Client(), api.Registration{Port: 8000, Check: check})
				waitForValue(w, 5*time.Second, "web-8000 passing", remote)
				if killed {
					host.Kill()
				} else {
					host.Stop()
				}
				w.Sleep(20 * time.Second)
				// A simulated kill closes the sockets first, so the agent may still log that the
				// process has ended. Check the log only after a clean stop.
				loggedCrash := !killed && strings.Contains(host.Log(), "process has ended")
				if a.Err() == nil || loggedCrash || strings.Contains(remote(), "critical") {
					w.Errorf("while the agent is down: Err() = %v, remote state %s; want an error and no reported crash\n%s", a.Err(), remote(), host.Log())
				}
				host.Restart(nil)
				waitForValue(w, time.Second, "web-8000 passing<nil>", func() string { return remote() + fmt.Sprint(a.Err()) })
				a.Close()
				waitForValue(w, time.Second, webIsGone, remote)
			})
		}
	}
}

func TestAnnouncedInstanceStaysDrainedAcrossRestarts(t *testing.T) {
	for _, target := range []string{"web", "web-8000"} {
		withTwoHosts(t, func(w *testcluster.World, host *testcluster.Node, remote func() string) {
			a := announceWeb(w.TB, host.Client(), api.Registration{Port: 8000})
			if _, err := host.Client().Raw(w.Context(), http.MethodPut, "/v1/services/"+target+"/drain", nil, []byte(`{"draining":true}`)); err != nil {
				w.Fatal(err)
			}
			a.Close()
			waitForValue(w, time.Second, "web-8000 critical drained out", remote)
			holdWebOn(w, host, `{"port":8000}`)
			waitForValue(w, time.Second, "web-8000 passing drained out", remote)
			host.Stop()
			host.Restart(nil)
			waitForValue(w, 5*time.Second, webIsGone, describeWeb(host.Client())) // held instances are not stored
			holdWebOn(w, host, `{"port":8000}`)
			waitForValue(w, 0, "web-8000 passing drained out", describeWeb(host.Client()))
		})
	}
}

func TestAnnouncedInstanceWithFailingCheckDoesNotExpire(t *testing.T) {
	withTwoHosts(t, func(w *testcluster.World, host *testcluster.Node, remote func() string) {
		a := announceWeb(w.TB, host.Client(), api.Registration{Port: 8000, ExpireAfterMS: 1000, Check: &api.ServiceCheck{TTLMS: 5000}})
		w.Sleep(time.Minute)
		waitForValue(w, 0, "web-8000 critical out", remote)
		if err := host.Client().Pass(w.Context(), a.ID(), api.PassRequest{}); err != nil {
			w.Fatal(err)
		}
		waitForValue(w, time.Second, "web-8000 passing", remote)
	})
}

func TestCrashLoopOfAnnouncedInstanceIsThrottled(t *testing.T) {
	for name, runOnce := range map[string]func(*testcluster.World, *testcluster.Node){
		"killed": func(w *testcluster.World, n *testcluster.Node) { holdWebOn(w, n, `{"port":8000}`).conn.Close() },
		"closed, with a check": func(w *testcluster.World, n *testcluster.Node) {
			a := announceWeb(w.TB, n.Client(), api.Registration{Port: 8000, Check: &api.ServiceCheck{TCP: "127.0.0.1:8000"}})
			w.Sleep(50 * time.Millisecond)
			a.Close()
		},
	} {
		withTwoHosts(t, func(w *testcluster.World, host *testcluster.Node, remote func() string) {
			starts := 0
			for began := time.Now(); time.Since(began) < time.Minute; starts++ {
				runOnce(w, host)
				w.Sleep(50 * time.Millisecond)
			}
			lines := 0
			for line := range strings.Lines(host.Log()) {
				if strings.Contains(line, "web") && !strings.Contains(line, "[DEBUG]") {
					lines++
				}
			}
			if starts > 41 || lines > 11 || strings.Count(host.Log(), "crash loop") != 1 {
				w.Errorf("%s: %d registrations and %d log lines in a minute, want at most 41 and 11, with one crash-loop warning:\n%s", name, starts, lines, host.Log())
			}
			fixed := holdWebOn(w, host, `{"port":8000}`)
			waitForValue(w, time.Second, "web-8000 passing", remote)
			w.Sleep(time.Minute)
			logged := strings.Count(host.Log(), "process has ended")
			fixed.conn.Close()
			waitForValue(w, time.Second, fmt.Sprint(logged+1), func() string { return fmt.Sprint(strings.Count(host.Log(), "process has ended")) })
		})
	}
}

func TestAnnouncedInstanceIsListedInDNSAndConsul(t *testing.T) {
	t.Parallel()
	a := start(t, func(c *agent.Config) {
		c.Consul.Addr = "127.0.0.1:0"
		c.DNS.Addr = "127.0.0.1:0"
	})
	hold := func() rawHold {
		conn, err := net.Dial("tcp", a.HTTPAddr())
		if err != nil {
			t.Fatal(err)
		}
		return holdWeb(t, conn, `{"port":8000}`)
	}
	web := describeWeb(client(t, a))
	expect := func(state string, inRotation int) {
		t.Helper()
		testenv.Eventually(t, state, func() bool { return web() == state })
		_, _, body := consulGet(t, a, "health/service/web?passing", nil)
		records := queryAddresses(t, a, "web", mdns.TypeSRV)
		if strings.Count(body, `"ID":"web-8000"`) != inRotation || len(records) != inRotation {
			t.Errorf("%s: Consul has %s, DNS has %v; want %d instances in each", state, body, records, inRotation)
		}
	}
	first := hold()
	expect("web-8000 passing", 1)
	for _, path := range []string{"service/register", "service/deregister/web-8000"} {
		if got := consulPut(t, a, path, `{"ID":"web-8000","Name":"web","Port":1}`); !strings.Contains(got, "held by a running process") {
			t.Errorf("PUT %s = %s, want an error that a running process holds the instance", path, got)
		}
	}
	first.conn.Close()
	expect("web-8000 critical out", 0)
	consulPut(t, a, "service/maintenance/web-8000?enable=true", "")
	hold()
	expect("web-8000 passing drained out", 0)
	consulPut(t, a, "service/maintenance/web-8000?enable=false", "")
	expect("web-8000 passing", 1)
}

func TestAnnouncingAnAlreadyRegisteredAddressWarns(t *testing.T) {
	withTwoHosts(t, func(w *testcluster.World, host *testcluster.Node, _ func() string) {
		c := host.Client()
		request := func(method string, body []byte) {
			if _, err := c.Raw(w.Context(), method, "/v1/services/web", nil, body); err != nil {
				w.Fatal(err)
			}
		}
		warnings := func() string {
			const fix = "`peer services deregister web`"
			d, _ := c.Doctor(w.Context(), "")
			return fmt.Sprintf("log %d, doctor %d", strings.Count(host.Log(), fix), strings.Count(fmt.Sprint(d.Findings), fix))
		}
		request(http.MethodPut, []byte(`{"port":8000}`))
		announceWeb(w.TB, c, api.Registration{Port: 8001})
		announceWeb(w.TB, c, api.Registration{Port: 8000, Addr: "192.0.2.1"})
		waitForValue(w, 0, "log 0, doctor 0", warnings)
		own, _, _ := net.SplitHostPort(host.Addr())
		for _, addr := range []string{own, ""} {
			announceWeb(w.TB, c, api.Registration{Port: 8000, Addr: addr})
			waitForValue(w, 0, "log 1, doctor 1", warnings)
		}
		request(http.MethodDelete, nil)
		waitForValue(w, 0, "log 1, doctor 0", warnings)
	})
}

func TestAnnouncementReportsCurrentInstanceIDAfterAgentRestart(t *testing.T) {
	withTwoHosts(t, func(w *testcluster.World, host *testcluster.Node, _ func() string) {
		first := announceWeb(w.TB, host.Client(), api.Registration{Port: 8000, Addr: "192.0.2.1"})
		second := announceWeb(w.TB, host.Client(), api.Registration{Port: 8000, Addr: "192.0.2.2"})
		first.Close()
		waitForValue(w, 0, "web-8000@192.0.2.2", second.ID)
		host.Stop()
		host.Restart(nil)
		waitForValue(w, 5*time.Second, "web-8000", second.ID)
	})
}
