package clienttest

import (
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"os/exec"
	"testing"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// Ajv must compile every schema in the agent's OpenAPI document, accept the agent's responses
// whether or not their holder is null, and reject a holder that the agent would never send.
func TestAjvCompilesAllSchemasAndValidatesResponses(t *testing.T) {
	slow.Full(t)
	if err := exec.CommandContext(t.Context(), "node", "-e", `require.resolve("ajv")`).Run(); err != nil {
		testenv.Unavailable(t, "ajv", "no node, or no ajv in NODE_PATH: see .ci/install.sh")
	}
	c := agent.DefaultConfig()
	c.Bind, c.HTTP.Addr = "127.0.0.1:0", "127.0.0.1:0"
	c.Redis.URL = "redis://" + testredis.StartAny(t).Addr()
	c.HTTP.Socket = testenv.Socket(t)
	a, err := agent.Start(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = a.Stop(context.Background()) })
	client, err := api.NewClient(c.HTTP.Socket)
	if err != nil {
		t.Fatal(err)
	}

	type object = map[string]any
	call := func(method, path string, query url.Values, body object) (response object) {
		t.Helper()
		var request []byte
		if body != nil {
			request = marshal(t, body)
		}
		raw, err := client.Raw(t.Context(), method, path, query, request)
		if err != nil {
			t.Fatal(err)
		}
		if err := json.Unmarshal(raw, &response); err != nil {
			t.Fatal(err)
		}
		return response
	}
	options := object{"ttl_ms": time.Hour.Milliseconds(), "wait_ms": time.Minute.Milliseconds()}
	grant := call(http.MethodPost, "/v1/locks/job", nil, options)
	held := call(http.MethodGet, "/v1/locks/job", nil, nil)
	released := call(http.MethodPost, "/v1/locks/job/release", nil, object{"lease": grant["lease"]})
	call(http.MethodPost, "/v1/locks/job", nil, options)
	forced := call(http.MethodDelete, "/v1/locks/job", url.Values{"force": {"true"}}, nil)
	holder, ok := forced["holder"].(object)
	if !ok || released["holder"] != nil {
		t.Fatalf("holder = %v after a forced release and %v after a normal one, want an object and null", forced["holder"], released["holder"])
	}

	with := func(o object, key string, value any) object {
		o = maps.Clone(o)
		o[key] = value
		return o
	}
	var problem object
	if err := json.Unmarshal(marshal(t, api.KindNoPeers.Problem("detail", "fix")), &problem); err != nil {
		t.Fatal(err)
	}
	tests := []struct {
		name, schema string
		value        object
		wantErr      string
	}{
		{"release with a null holder", "Released", released, ""},
		{"forced release with a holder", "Released", forced, ""},
		{"held lock", "Lock", held, ""},
		{"status", "Status", call(http.MethodGet, "/v1/status", nil, nil), ""},
		{"holder is a string", "Released", with(forced, "holder", "a"), "data/holder must be object"},
		{"holder is empty", "Released", with(forced, "holder", object{}), "data/holder must have required property 'command'"},
		{"holder's pid is a string", "Released", with(forced, "holder", with(holder, "pid", "7")), "data/holder/pid must be integer"},
		{"problem with a holder", "Problem", with(problem, "holder", holder), ""},
		{"problem with a null holder", "Problem", with(problem, "holder", nil), "data/holder must be object"},
	}
	var cases []object
	for _, tt := range tests {
		cases = append(cases, object{"schema": tt.schema, "value": tt.value})
	}
	input := object{"document": call(http.MethodGet, "/openapi.json", nil, nil), "cases": cases}
	var got []string
	if err := json.Unmarshal(run(t, marshal(t, input), "node", "testdata/validate.cjs"), &got); err != nil {
		t.Fatal(err)
	}
	for i, tt := range tests {
		if got[i] != tt.wantErr {
			t.Errorf("%s: Ajv's errors = %q, want %q; value: %v", tt.name, got[i], tt.wantErr, tt.value)
		}
	}
}

func marshal(t *testing.T, v any) []byte {
	t.Helper()
	b, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return b
}
