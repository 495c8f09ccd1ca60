//go:build linux

package commandtest

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/testcluster/testredis"
)

// With redis.history set to false, runs are not recorded. peer prints no warning either, because
// cron would email it.
func TestDisabledHistoryRecordsAndPrintsNothing(t *testing.T) {
	t.Parallel()
	r := testredis.StartAny(t)
	for name, setting := range map[string]string{"on": "true", "off": "false"} {
		file := filepath.Join(t.TempDir(), "peer.yaml")
		if err := os.WriteFile(file, []byte("redis: {history: "+setting+"}"), 0o600); err != nil {
			t.Fatal(err)
		}
		p := peerLock(t, r, "--config", file, name, "--", "true")
		if code := p.run(); code != 0 || p.errOut.String() != "" {
			t.Errorf("peer lock %s: exit status %d, want 0 and no stderr: %s", name, code, &p.errOut)
		}
	}
	runs, _, err := lockClient(t, r).History(t.Context(), lockclient.HistoryQuery{})
	if err != nil || len(runs) != 1 || runs[0].Name != "on" || runs[0].Node != "here" {
		t.Errorf("History = %+v, %v, want only the run \"on\" on the node \"here\"", runs, err)
	}
}

// A v0.3.0 agent has no history endpoint. A job that locks through such an agent must still
// succeed, without warnings.
func TestLockSucceedsIfTheAgentHasNoHistory(t *testing.T) {
	t.Parallel()
	r := testredis.StartAny(t)
	a := startAgent(t, "a", func(c *agent.Config) { c.Redis.URL = "redis://" + r.Addr() })
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: a.HTTPAddr()})
	var reports atomic.Int32
	old := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if strings.HasPrefix(req.URL.Path, "/v1/history") {
			reports.Add(1)
			req.URL.Path = "/v1/unknown"
		}
		// Without full duplex, an early response closes the request body while the proxy is still
		// reading it, and the proxy aborts the stream.
		_ = http.NewResponseController(w).EnableFullDuplex()
		proxy.ServeHTTP(w, req)
	}))
	defer old.Close()

	p := peerLock(t, nil, "--addr", old.Listener.Addr().String(), "demo", "--", "true")
	if code := p.run(); code != 0 || p.errOut.String() != "" {
		t.Errorf("peer lock: exit status %d, want 0 and no stderr: %s", code, &p.errOut)
	}
	if n := reports.Load(); n < 1 || n > 2 {
		t.Errorf("the agent received %d history reports, want 1 or 2", n)
	}
}
