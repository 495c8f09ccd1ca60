package clienttest

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	// What the generated code imports.
	_ "github.com/go-faster/jx"
	_ "github.com/oapi-codegen/runtime"
	_ "github.com/ogen-go/ogen/sse"
	_ "go.yaml.in/yaml/v3"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// run runs the program args with stdin and returns what it prints.
func run(t *testing.T, stdin []byte, args ...string) []byte {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
	var stderr bytes.Buffer
	cmd.Stdin, cmd.Stderr = bytes.NewReader(stdin), &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("running %q failed: %v\n%s%s", args, err, out, &stderr)
	}
	return out
}

// Two generators build clients from the agent's OpenAPI document. Each client must compile, call
// every read route, register a service and take a lock. All named objects are called web.
func TestGeneratedClientsCanCallTheAgent(t *testing.T) {
	slow.Full(t)
	c := agent.DefaultConfig()
	c.Name, c.Bind, c.HTTP.Addr = "web", "127.0.0.1:0", "127.0.0.1:0"
	c.Redis.URL = "redis://" + testredis.StartAny(t).Addr()
	c.Tags = map[string]string{"rack": "r1"}
	c.Services = []agent.ServiceConfig{{Name: "web", Port: 80}}
	a, err := agent.Start(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = a.Stop(context.Background()) })
	local, err := api.NewClient(a.HTTPAddr())
	if err != nil {
		t.Fatal(err)
	}
	lease, err := local.Acquire(t.Context(), "web", api.LockOptions{TTL: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	if err := local.RecordRun(t.Context(), "web", api.RunReport{Lease: lease.Lease, ExpectMS: time.Hour.Milliseconds()}); err != nil {
		t.Fatal(err)
	}
	campaign, err := local.Stand(t.Context(), "web", api.Candidacy{ID: "web", Shards: 2})
	if err != nil {
		t.Fatal(err)
	}
	defer campaign.Close()
	get := func(path string) []byte {
		t.Helper()
		b, err := local.Raw(t.Context(), http.MethodGet, path, nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	doc, asset := get("/openapi.json"), regexp.MustCompile(`/static/([^"]+)`).FindSubmatch(get("/"))

	dir := t.TempDir()
	path := func(name string) string { return filepath.Join(dir, name) }
	if err := os.WriteFile(path("openapi.json"), doc, 0o600); err != nil {
		t.Fatal(err)
	}
	run(t, nil, "go", "tool", "oapi-codegen", "-generate", "types,client", "-package", "oapi", "-o", path("oapi.go"), path("openapi.json"))
	run(t, nil, "go", "tool", "ogen", "--target", path("ogen"), "--package", "ogen", "--config", "testdata/ogen.yml", path("openapi.json"))

	// The generated/… packages exist only in the overlay of one go command.
	here, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	overlay := map[string]string{
		filepath.Join(here, "generated/main.go"):      filepath.Join(here, "testdata/drive.go"),
		filepath.Join(here, "generated/oapi/oapi.go"): path("oapi.go"),
	}
	files, err := filepath.Glob(path("ogen/*.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		overlay[filepath.Join(here, "generated/ogen", filepath.Base(f))] = f
	}
	raw, err := json.Marshal(map[string]any{"Replace": overlay})
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path("overlay.json"), raw, 0o600); err != nil {
		t.Fatal(err)
	}
	t.Logf("%s", run(t, doc, "go", "run", "-overlay", path("overlay.json"), "./generated", "http://"+a.HTTPAddr(), string(asset[1])))
}
