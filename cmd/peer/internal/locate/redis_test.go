package locate

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/alicebob/miniredis/v2"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/environ"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/lockclient"
)

func TestDirectLocksUseTheNameOfTheAgent(t *testing.T) {
	url := "redis://" + miniredis.RunT(t).Addr()
	same := lockclient.Config{URL: url}.Keyspace()
	for name, tt := range map[string]struct{ configured, agentKeyspace, want string }{
		"no name is configured":        {"", same, "web-1"},
		"a name is configured":         {"mine", same, "mine"},
		"the agent uses another Redis": {"", "elsewhere", ""},
	} {
		t.Run(name, func(t *testing.T) {
			agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				status := api.Status{Node: api.StatusNode{Name: "web-1"}}
				status.Locks.Backend.Keyspace = tt.agentKeyspace
				w.Header().Set("Content-Type", "application/json")
				if err := json.NewEncoder(w).Encode(status); err != nil {
					t.Error(err)
				}
			}))
			defer agent.Close()
			l := Locator{
				ConfigFile: os.DevNull, Out: &output.Printer{Stderr: io.Discard},
				Environ: environ.List{"PEER_HTTP_ADDR=" + agent.URL, "PEER_REDIS_URL=" + url, "PEER_NAME=" + tt.configured},
			}
			var got string
			client, err := l.Redis(t.Context(), func(c *lockclient.Config) { got = c.Node })
			if client == nil {
				t.Fatalf("Redis returned no client, and the error %v", err)
			}
			defer client.Close()
			if got != tt.want {
				t.Errorf("Node = %q, want %q", got, tt.want)
			}
		})
	}
}

func TestHostWithoutAnAgentGoesLastUnlessItsRedisIsNamed(t *testing.T) {
	agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(api.Status{Node: api.StatusNode{Name: "web-1"}})
	}))
	defer agent.Close()
	noAgent := "http: {socket: " + filepath.Join(testenv.ShortDir(t), "none") + "}\n"
	const redis = "redis: {url: redis://redis.invalid}\n"
	for name, tt := range map[string]struct {
		config string
		env    environ.List
		want   bool
	}{
		"the agent answers":            {redis, environ.List{"PEER_HTTP_ADDR=" + agent.URL}, false},
		"a retired host":               {noAgent + redis, nil, true},
		"its Redis is named":           {noAgent + redis, environ.List{"PEER_REDIS_URL=redis://redis.invalid"}, false},
		"it locks over TCP, as in dev": {noAgent, nil, false},
	} {
		config := filepath.Join(t.TempDir(), "peer.yaml")
		if err := os.WriteFile(config, []byte(tt.config), 0o600); err != nil {
			t.Fatal(err)
		}
		l := Locator{ConfigFile: config, Out: &output.Printer{Stderr: io.Discard}, Environ: tt.env}
		if got := l.HostGoesLast(t.Context()); got != tt.want {
			t.Errorf("%s: HostGoesLast = %v, want %v", name, got, tt.want)
		}
	}
}
