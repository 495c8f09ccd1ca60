package agent_test

import (
	"maps"
	"os"
	"testing"

	"github.com/peerhq/peer/agent"
)

// dataDirOfFirstRelease returns a copy of a data directory written by v0.1.0. The services "fixed"
// and "spare" came from the configuration. "web", "batch", "cache" (at 127.0.0.1) and "wildcard"
// (at 0.0.0.0) were registered at run time. "fixed" and "batch" were drained.
func dataDirOfFirstRelease(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("testdata/v0.1.0")); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestAddressesStoredByFirstReleaseStillLoad(t *testing.T) {
	t.Parallel()
	for advertise, want := range map[string]map[string]bool{ // the expected HostOnly for each service
		"":          {"web": false, "batch": false, "wildcard": false, "cache": false}, // the whole cluster is on this host
		"127.0.0.1": {"web": false, "batch": false, "wildcard": false, "cache": true},
	} {
		a := start(t, func(c *agent.Config) {
			c.DataDir = dataDirOfFirstRelease(t)
			c.Advertise = advertise
		})
		got := map[string]bool{}
		for _, s := range agent.ServicesOf(a).Services {
			i := s.Instances[0]
			got[s.Name] = i.Local.HostOnly
			if i.Addr != "127.0.0.1" {
				t.Errorf("advertise %q: %s is at %s, want 127.0.0.1", advertise, s.Name, i.Addr)
			}
		}
		if !maps.Equal(got, want) {
			t.Errorf("advertise %q: HostOnly by service = %v, want %v", advertise, got, want)
		}
	}
}

func TestDrainsStoredByFirstReleaseStillApply(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	dir := dataDirOfFirstRelease(t)
	for _, step := range []struct {
		name  string
		fixed bool // whether the service "fixed" starts out drained
		then  func(*agent.Agent) error
	}{
		{"the upgrade", true, func(a *agent.Agent) error { return operatorClient(t, a).Undrain(ctx, "spare") }}, // writes the file
		{"the file was written again", true, func(a *agent.Agent) error { return operatorClient(t, a).Undrain(ctx, "fixed") }},
		{"the end of the drain", false, func(*agent.Agent) error { return nil }},
	} {
		a := start(t, func(c *agent.Config) {
			c.DataDir = dir
			c.Services = []agent.ServiceConfig{{Name: "fixed", Port: 70}, {Name: "spare", Port: 71}}
		})
		got := map[string]bool{}
		for _, s := range a.Members().Members[0].Services {
			got[s.Name] = s.Draining
		}
		if want := map[string]bool{"fixed": step.fixed, "spare": false, "batch": true, "web": false, "cache": false, "wildcard": false}; !maps.Equal(got, want) {
			t.Errorf("drain state by service after %s = %v, want %v", step.name, got, want)
		}
		if err := step.then(a); err != nil {
			t.Fatal(err)
		}
		if err := a.Stop(ctx); err != nil {
			t.Fatal(err)
		}
	}
}
