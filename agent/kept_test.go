package agent_test

import (
	"maps"
	"os"
	"testing"

	"github.com/peerhq/peer/agent"
)

// Release f41f255 wrote the file after `peer services drain` of fixed, which is in its
// configuration, and of batch, which was registered.
func TestDrainsOfFirstRelease(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("testdata/f41f255")); err != nil {
		t.Fatal(err)
	}
	ctx := t.Context()
	for _, step := range []struct {
		name  string
		fixed bool // it is drained at this start
		then  func(*agent.Agent) error
	}{
		{"the upgrade", true, func(a *agent.Agent) error { return operator(a).Undrain(ctx, "spare") }}, // writes the file
		{"the file was written again", true, func(a *agent.Agent) error { return operator(a).Undrain(ctx, "fixed") }},
		{"the end of the drain", false, func(*agent.Agent) error { return nil }},
	} {
		a := start(t, func(c *agent.Config) {
			c.DataDir, c.Services = dir, []agent.ServiceConfig{{Name: "fixed", Port: 70}, {Name: "spare", Port: 71}}
		})
		got := map[string]bool{}
		for _, s := range a.Members().Members[0].Services {
			got[s.Name] = s.Draining
		}
		if want := map[string]bool{"fixed": step.fixed, "spare": false, "batch": true, "web": false}; !maps.Equal(got, want) {
			t.Errorf("drained after %s: %v, want %v", step.name, got, want)
		}
		if err := step.then(a); err != nil {
			t.Fatal(err)
		}
		if err := a.Stop(ctx); err != nil {
			t.Fatal(err)
		}
	}
}
