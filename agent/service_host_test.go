package agent_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

func formatTags(tags api.Tags) string {
	var out []string
	for _, t := range tags.Tags {
		value := "-"
		if t.Value != nil {
			value = *t.Value
		}
		out = append(out, t.Key+"="+value+" "+string(t.Origin))
	}
	return strings.Join(out, ", ")
}

// Tags set at run time override the configuration, change atomically, and survive a
// restart.
func TestRuntimeTagsOverrideConfigAndPersist(t *testing.T) {
	testenv.NeedsUnix(t, "the agent's socket")
	t.Parallel()
	disk := &faultyFS{files: map[string][]byte{}}
	begin := func(rack string) *agent.Agent {
		return start(t, func(c *agent.Config) {
			c.DataDir = "/data"
			c.Seams.FS = disk
			c.Tags = map[string]string{"role": "web", "rack": rack}
		})
	}
	a := begin("r1")
	b := start(t, func(c *agent.Config) {
		c.Name = "b"
		c.Join = []string{a.GossipAddr()}
	})
	c := client(t, a)
	for _, tt := range []struct {
		set   map[string]string
		unset []string
		want  string
	}{
		{map[string]string{"rack": "r2", "zone": "z"}, []string{"role"}, "rack=r2 runtime, role=- runtime, zone=z runtime"},
		{map[string]string{"rack": "r1"}, []string{"zone", "nothing"}, "rack=r1 config, role=- runtime"},
		{map[string]string{"zone": "y"}, nil, "rack=r1 config, role=- runtime, zone=y runtime"},
	} {
		got, err := c.ChangeTags(t.Context(), api.TagsRequest{Set: tt.set, Unset: tt.unset})
		if err != nil || formatTags(got) != tt.want || !got.Kept {
			t.Errorf("ChangeTags(set %v, unset %v) = %s, %v; want the stored tags %s", tt.set, tt.unset, formatTags(got), err, tt.want)
		}
	}
	const shown = "map[rack:r1 zone:y]"
	testenv.Eventually(t, "agent b sees the tags of a", func() bool {
		m, err := client(t, b).Member(t.Context(), "a")
		return err == nil && fmt.Sprint(m.Tags) == shown
	})

	before := disk.file("services.json")
	if got := kindOf(errorOf(c.ChangeTags(t.Context(), api.TagsRequest{Set: map[string]string{"a b": "c"}}))); got != "400 bad-request" {
		t.Errorf("ChangeTags with an invalid key = %s, want 400 bad-request", got)
	}
	disk.fail(errors.New("no space left on device"))
	if got := kindOf(errorOf(c.ChangeTags(t.Context(), api.TagsRequest{Set: map[string]string{"a": "c"}}))); got != "500 not-kept" {
		t.Errorf("ChangeTags on a full disk = %s, want 500 not-kept", got)
	}
	disk.fail(nil)
	if m, err := c.Member(t.Context(), "a"); err != nil || fmt.Sprint(m.Tags) != shown || disk.file("services.json") != before {
		t.Errorf("tags after changes that were refused: %v, %v; want the tags and the state file unchanged", m.Tags, err)
	}

	if err := a.Stop(context.Background()); err != nil {
		t.Error(err)
	}
	again := begin("r9") // restart with a different configured tag
	if m, err := client(t, again).Member(t.Context(), "a"); err != nil || fmt.Sprint(m.Tags) != "map[rack:r9 zone:y]" {
		t.Errorf("tags after a restart: %v, %v; want rack:r9 and zone:y", m.Tags, err)
	}
}

func errorOf[T any](_ T, err error) error { return err }

// Within a second all members take a drained host out of rotation and show the reason.
// The drain survives a restart, and the host's agent stays ready.
func TestHostDrainPropagatesAndSurvivesRestart(t *testing.T) {
	testenv.NeedsUnix(t, "the agent's socket")
	t.Parallel()
	disk := &faultyFS{files: map[string][]byte{}}
	a := start(t, nil)
	begin := func() *agent.Agent {
		return start(t, func(c *agent.Config) {
			c.Name = "b"
			c.Join = []string{a.GossipAddr()}
			c.DataDir = "/data"
			c.Seams.FS = disk
			c.Services = []agent.ServiceConfig{{Name: "web", Port: 80}}
		})
	}
	b := begin()
	ca := client(t, a)
	cb := client(t, b)
	ctx := t.Context()
	// sees returns a's view of b: its eligibility, the number of eligible web instances, and the
	// drain reason.
	sees := func() string {
		m, err := ca.Member(ctx, "b")
		if err != nil {
			return err.Error()
		}
		g, err := ca.Service(ctx, "web", api.ServicesQuery{})
		if err != nil {
			return err.Error()
		}
		return fmt.Sprintf("%v %d %s", m.Eligible, g.Eligible, g.Instances[0].DrainReason)
	}
	testenv.Eventually(t, "agent a has b in rotation", func() bool { return sees() == "true 1 " })

	began := time.Now()
	if err := cb.Drain(ctx, "", "new kernel"); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "agent a hears of the drain", func() bool { return sees() == "false 0 new kernel" })
	t.Logf("drained for the other after %v", time.Since(began))
	if n, err := ca.Next(ctx, api.NextQuery{Explain: true}); err != nil || !strings.Contains(fmt.Sprint(n.Explain), "draining (new kernel)") {
		t.Errorf("Next explanation = %+v, %v; want the drain reason", n.Explain, err)
	}
	if s, err := ca.Status(ctx); err != nil || !s.Verdict.OK || s.Cluster.Draining != 1 || !strings.Contains(s.Verdict.Text, "b draining (new kernel)") {
		t.Errorf(`health summary = %+v, error %v; want OK with member "b" draining`, s.Verdict, err)
	}
	if h, err := cb.Ready(ctx); err != nil || !h.OK {
		t.Errorf("Ready of the drained agent = %+v, %v; want OK", h, err)
	}

	if err := b.Stop(context.Background()); err != nil {
		t.Error(err)
	}
	b = begin()
	if m, err := client(t, b).Member(ctx, "b"); err != nil || m.Eligible || m.DrainReason != "new kernel" {
		t.Errorf(`Member("b") after a restart = %+v, %v; want the member still drained with the reason "new kernel"`, m, err)
	}
	testenv.Eventually(t, "agent a sees b again", func() bool { return sees() == "false 0 new kernel" })
	if err := client(t, b).Undrain(ctx, ""); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "agent a has b in rotation again", func() bool { return sees() == "true 1 " })
}

// With a full disk, draining and undraining still work, and so does repeating an unchanged
// registration.
func TestDrainWorksWithAFullDisk(t *testing.T) {
	testenv.NeedsUnix(t, "the agent's socket")
	t.Parallel()
	disk := &faultyFS{files: map[string][]byte{}}
	a := start(t, func(c *agent.Config) {
		c.DataDir = "/data"
		c.Seams.FS = disk
	})
	c := client(t, a)
	ctx := t.Context()
	register := func(port uint16) string {
		return kindOf(c.Register(ctx, "web", api.Registration{Port: port}))
	}
	if got := register(80); got != "<nil>" {
		t.Fatalf("Register = %s, want nil", got)
	}
	if err := c.Drain(ctx, "", "before"); err != nil {
		t.Fatal(err)
	}
	disk.fail(syscall.ENOSPC)
	var d api.Drain
	if raw, err := c.Raw(ctx, "PUT", "/v1/drain", nil, []byte(`{"draining":false}`)); err != nil || json.Unmarshal(raw, &d) != nil || d.Kept {
		t.Errorf(`undrain on a full disk = %s, %v; want success with "kept" false (not stored)`, raw, err)
	}
	if m, err := c.Member(ctx, "a"); err != nil || !m.Eligible {
		t.Errorf("member after the undrain = %+v, %v; want it eligible", m, err)
	}
	if got := register(80) + " " + register(81); got != "<nil> 500 not-kept" {
		t.Errorf("Register unchanged, then with a new port = %s; want nil, then 500 not-kept", got)
	}
	for _, service := range []string{"", "web"} {
		if err := c.Drain(ctx, service, "full disk"); err != nil {
			t.Fatal(err)
		}
		if g, err := c.Service(ctx, "web", api.ServicesQuery{}); err != nil || g.Eligible != 0 {
			t.Errorf("eligible web instances after the drain = %d, %v; want 0", g.Eligible, err)
		}
		if err := c.Undrain(ctx, service); err != nil {
			t.Error(err)
		}
	}
	// Once the disk has space again, the latest change is stored.
	if err := c.Drain(ctx, "", "full disk"); err != nil {
		t.Fatal(err)
	}
	disk.fail(nil)
	if err := a.Stop(ctx); err != nil {
		t.Fatal(err)
	}
	a = start(t, func(c *agent.Config) {
		c.DataDir = "/data"
		c.Seams.FS = disk
	})
	if m, err := client(t, a).Member(ctx, "a"); err != nil || !m.Draining {
		t.Errorf(`Member("a") after a restart = %+v, %v; want Draining true`, m, err)
	}
}

// hangingFS blocks writes of the registrations until back is closed.
type hangingFS struct {
	*faultyFS
	back chan struct{}
}

func (h hangingFS) WriteFile(name string, data []byte) error {
	if strings.HasSuffix(name, "services.json") {
		<-h.back
	}
	return h.faultyFS.WriteFile(name, data)
}

// While the disk hangs, a registration fails and is not left in the file. A drain still takes
// effect.
func TestHungDiskFailsRegisterButNotDrain(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	for _, drain := range []bool{false, true} {
		t.Run(fmt.Sprint("drain=", drain), func(t *testing.T) {
			t.Parallel()
			disk := hangingFS{&faultyFS{files: map[string][]byte{}}, make(chan struct{})}
			a := start(t, func(c *agent.Config) {
				c.DataDir = "/data"
				c.Seams.FS = disk
			})
			back := sync.OnceFunc(func() { close(disk.back) })
			defer back()
			c := client(t, a)
			if err := c.Register(t.Context(), "web", api.Registration{Port: 1}); kindOf(err) != "500 not-kept" {
				t.Fatalf("Register on a hung disk = %v, want 500 not-kept", err)
			}
			if drain {
				if err := c.Drain(t.Context(), "", "disk"); err != nil {
					t.Fatal(err)
				}
			}
			if m, err := c.Member(t.Context(), "a"); err != nil || m.Eligible == drain {
				t.Errorf(`Member("a").Eligible = %v, error %v; want Eligible = %v`, m.Eligible, err, !drain)
			}
			back()
			testenv.Eventually(t, "the state file is corrected after the disk recovers", func() bool {
				kept := disk.file("services.json")
				return kept != "" && !strings.Contains(kept, "web") && strings.Contains(kept, "drained") == drain
			})
		})
	}
}

// After a configuration change, the tags that were set at run time no longer fit. The host drops
// them with a warning, but stays drained.
func TestHostStaysDrainedIfARestartDropsItsTags(t *testing.T) {
	testenv.NeedsUnix(t, "the agent's socket")
	t.Parallel()
	disk := &faultyFS{files: map[string][]byte{}}
	tags := func(prefix string, n int) map[string]string {
		out := map[string]string{}
		for i := range n {
			out[fmt.Sprint(prefix, i)] = "x"
		}
		return out
	}
	begin := func(configured int) *agent.Agent {
		return start(t, func(c *agent.Config) {
			c.Tags = tags("configured", configured)
			c.DataDir = "/data"
			c.Seams.FS = disk
		})
	}
	a := begin(0)
	if _, err := client(t, a).ChangeTags(t.Context(), api.TagsRequest{Set: tags("runtime", 40)}); err != nil {
		t.Fatal(err)
	}
	if err := client(t, a).Drain(t.Context(), "", "broken disk"); err != nil {
		t.Fatal(err)
	}
	if err := a.Stop(context.Background()); err != nil {
		t.Error(err)
	}
	again := begin(30)
	if m, err := client(t, again).Member(t.Context(), "a"); err != nil || m.Eligible || len(m.Tags) != 30 {
		t.Errorf("member after a restart: eligible = %v, %d tags, error %v; want it drained with 30 tags", m.Eligible, len(m.Tags), err)
	}
	if w := fmt.Sprint(again.Status(t.Context()).Warnings); !strings.Contains(w, "tags that were set at run time are lost: 70 tags") {
		t.Errorf("the warnings are %s, want one about the lost run-time tags", w)
	}
	if _, err := client(t, again).ChangeTags(t.Context(), api.TagsRequest{Set: tags("runtime", 1)}); err != nil {
		t.Fatal(err)
	}
	if err := again.Stop(context.Background()); err != nil {
		t.Error(err)
	}
	if w := begin(30).Status(t.Context()).Warnings; len(w) != 0 {
		t.Errorf("after a change and a restart the warnings are %s, want none", w)
	}
}

// A service stays drained when its registration is replaced or removed.
func TestServiceStaysDrainedWhenReregistered(t *testing.T) {
	testenv.NeedsUnix(t, "the agent's socket")
	t.Parallel()
	a := start(t, nil)
	c := client(t, a)
	ctx := t.Context()
	register := func(want int) {
		t.Helper()
		if err := c.Register(ctx, "web", api.Registration{Port: 80}); err != nil {
			t.Fatal(err)
		}
		if g, err := c.Service(ctx, "web", api.ServicesQuery{}); err != nil || g.Eligible != want {
			t.Errorf("eligible web instances = %d, want %d (error %v)", g.Eligible, want, err)
		}
	}
	register(1)
	if err := c.Drain(ctx, "web", ""); err != nil {
		t.Fatal(err)
	}
	register(0)
	if err := c.Deregister(ctx, "web"); err != nil {
		t.Fatal(err)
	}
	register(0)
	if err := c.Deregister(ctx, "web"); err != nil {
		t.Fatal(err)
	}
	if err := c.Undrain(ctx, "web"); err != nil {
		t.Fatal(err)
	}
	register(1)
}
