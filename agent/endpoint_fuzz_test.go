package agent_test

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/outlier"
	"github.com/peerhq/peer/internal/testkit/seeds"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// FuzzBodies sends arbitrary bodies to the routes that accept a body. The agent must respond, treat
// a bad body as a client error, and suggest a fix. LOCK is a placeholder for a free lock. In a
// renewal, that lock is already held, and LEASE stands for its lease.
func FuzzBodies(f *testing.F) {
	testenv.NeedsUnix(f, "the agent's socket")
	routes := []struct{ route, valid string }{
		{"POST /v1/services/web/outcomes", `{"instances":[{"node":"a","id":"web","requests":30,"failed":1}]}`},
		{"POST /v1/next/report", `{"name":"a","service":"web","id":"web","ok":true,"latency_ms":1.5}`},
		{"PUT /v1/services/web/load", `{"load":0.7}`},
		{"PUT /v1/services/web/pass", `{"health":"warning","output":"slow"}`},
		{"PUT /v1/services/new", `{"port":80,"tags":["x"],"checks":[{"http":"http://127.0.0.1:1/","interval_ms":10000}],"meta":{"a":"b"}}`},
		{"PUT /v1/services/web/drain", `{"draining":true,"reason":"kernel"}`},
		{"PUT /v1/drain", `{"draining":true,"reason":"kernel"}`},
		{"PATCH /v1/tags", `{"set":{"zone":"x"},"unset":["y"]}`},
		{"POST /v1/events", `{"name":"deploy","payload":"v2","tags":{"zone":"x"}}`},
		{"POST /v1/locks/LOCK", `{"ttl_ms":60000,"wait_ms":1,"at_least_ms":1}`},
		{"POST /v1/locks/LOCK/renew", `{"lease":"LEASE","at_least_ms":1}`},
		{"POST /v1/locks/LOCK/hold", `{"ttl_ms":60000,"wait_ms":60000}`},
		{"PUT /v1/log-level", `{"level":"error","for_ms":10}`},
		{"POST /v1/events/answer", `{"id":"1.1","handler":"h","exit_code":0,"output":"done"}`},
	}
	redis := miniredis.RunT(f)
	c := agent.DefaultConfig()
	c.Name = "a"
	c.Bind = "127.0.0.1:0"
	c.HTTP.Addr = "127.0.0.1:0"
	c.HTTP.Socket = testenv.ShortDir(f) + "/s"
	c.Redis.URL = "redis://" + redis.Addr()
	c.Log.Level = "error"
	c.Services = []agent.ServiceConfig{{Name: "web", Port: 80, Check: agent.CheckConfig{TTL: time.Hour}}}
	c.Seams.CheckDial = func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("no network here") }
	a, err := agent.Start(c)
	if err != nil {
		f.Fatal(err)
	}
	f.Cleanup(func() { _ = a.Stop(context.Background()) })
	h := http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", c.HTTP.Socket)
	}}}
	// send returns the status and only the first line of the response, because a hold streams
	// indefinitely.
	send := func(t testing.TB, route, body string) (int, []byte) {
		method, path, _ := strings.Cut(route, " ")
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second) // no request should block
		defer cancel()
		req, err := http.NewRequestWithContext(ctx, method, "http://agent"+path, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		res, err := h.Do(req)
		if err != nil {
			t.Fatalf("request %s with body %q failed: %v", route, body, err)
		}
		defer res.Body.Close()
		line, err := bufio.NewReader(res.Body).ReadBytes('\n')
		if err != nil && err != io.EOF {
			t.Fatalf("reading the response to %s with body %q failed: %v", route, body, err)
		}
		return res.StatusCode, line
	}
	locks := 0
	try := func(t testing.TB, route, body string) (int, []byte) {
		if strings.Contains(route, "LOCK") {
			locks++
			name := strconv.Itoa(locks)
			route = strings.Replace(route, "LOCK", name, 1)
			defer redis.FlushAll()
			defer send(t, "DELETE /v1/locks/"+name+"?force=true", "")
		}
		if acquire, ok := strings.CutSuffix(route, "/renew"); ok {
			var l api.Lease
			if code, answer := send(t, acquire, `{"ttl_ms":60000}`); json.Unmarshal(answer, &l) != nil || l.Lease == "" {
				t.Fatalf("request %s returned status %d and body %s, want a lease", acquire, code, answer)
			}
			body = strings.ReplaceAll(body, "LEASE", l.Lease)
		}
		return send(t, route, body)
	}
	for i, r := range routes {
		if code, answer := try(f, r.route, r.valid); code >= 300 {
			f.Errorf("the fuzz seed for %s returned status %d and body %s, want success", r.route, code, answer)
		}
		for _, body := range []string{r.valid, `null`, `[]`, `{"a":`} {
			f.Add(uint8(i), body)
		}
	}
	f.Add(uint8(1), `{"name":"a","service":"web","id":"web","ok":true,"latency_ms":1e308}`)
	f.Add(uint8(2), `{"load":-1}`)
	f.Add(uint8(9), `{"ttl_ms":-1}`)
	seeds.Add(f)
	f.Fuzz(func(t *testing.T, i uint8, body string) {
		route := routes[int(i)%len(routes)].route
		code, answer := try(t, route, body)
		if code < 300 {
			return
		}
		var p api.Problem
		serverError := code >= 500 && code != 503
		if err := json.Unmarshal(answer, &p); err != nil || p.Detail == "" || p.Fix == "" || serverError {
			t.Errorf("request %s with body %q returned status %d and body %s; want an api.Problem with Detail and Fix, and no 5xx status except 503", route, body, code, answer)
		}
	})
}

// FuzzOutcomeReports sends an agent arbitrary outcome reports. One host's report must not outweigh
// those of four others.
func FuzzOutcomeReports(f *testing.F) {
	c := agent.DefaultConfig()
	c.Name = "a"
	c.Bind = "127.0.0.1:0"
	c.HTTP.Addr = "127.0.0.1:0"
	c.HTTP.Socket = "none"
	c.Log.Level = "error"
	c.Services = []agent.ServiceConfig{{Name: "web", Port: 80}}
	a, err := agent.Start(c)
	if err != nil {
		f.Fatal(err)
	}
	f.Cleanup(func() { _ = a.Stop(context.Background()) })
	f.Add([]byte(`{"key":"web","here":{"n":9,"e":1}}`), 1e12, 1e12, 1e12, 0.0)
	f.Add([]byte(`null`), 1e12, 0.0, 1e12, 1e12)
	f.Add([]byte(`{"key":1}`), 1e308, -1.0, 0.0, 0.0)
	seeds.Add(f)
	f.Fuzz(func(t *testing.T, body []byte, here, hereFailed, others, othersFailed float64) {
		r := outlier.Report{Key: "web", Instance: outlier.Count{Requests: here, Failed: hereFailed}, Others: outlier.Count{Requests: others, Failed: othersFailed}}
		encoded, _ := json.Marshal(r) // empty if r contains NaN
		agent.ReceiveFromSelf(a, encoded)
		agent.ReceiveFromSelf(a, body)
		for _, failed := range []float64{0, 100} {
			var j outlier.Evaluator
			why := ""
			for range 3 {
				_ = j.Record("forger", r) // invalid reports are rejected
				for _, host := range []string{"w", "x", "y", "z"} {
					_ = j.Record(host, outlier.Report{Instance: outlier.Count{Requests: 100, Failed: failed}, Others: outlier.Count{Requests: 100}})
				}
				why = j.Tick(true)
			}
			if (why != "") != (failed > 0) {
				t.Errorf("after report %+v, with four hosts seeing %v%% failures: ejection reason = %q, want an ejection exactly if that rate is above 0", r, failed, why)
			}
		}
	})
}
