package locate

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"

	"github.com/alicebob/miniredis/v2"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/environ"
	"github.com/peerhq/peer/cmd/peer/internal/output"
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
	noAgent := "PEER_HTTP_ADDR=unix://" + t.TempDir() + "/none"
	for _, tt := range []struct {
		env  environ.List
		want bool
	}{
		{environ.List{"PEER_HTTP_ADDR=" + agent.URL}, false},
		{environ.List{noAgent}, true},
		{environ.List{noAgent, "PEER_REDIS_URL=redis://redis.invalid"}, false},
	} {
		l := Locator{ConfigFile: os.DevNull, Out: &output.Printer{Stderr: io.Discard}, Environ: tt.env}
		if got := l.HostGoesLast(t.Context()); got != tt.want {
			t.Errorf("with %q, HostGoesLast = %v, want %v", tt.env, got, tt.want)
		}
	}
}
