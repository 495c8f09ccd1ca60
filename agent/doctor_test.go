package agent_test

import (
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// Only operators see configuration problems, because those reveal file paths. Plain TCP requests
// are unauthenticated.
func TestDoctorShowsConfigProblemsOnlyToOperators(t *testing.T) {
	testenv.NeedsUnix(t, "the agent's socket")
	t.Parallel()
	a := start(t, func(c *agent.Config) {
		c.Reload = func() (agent.Config, error) { return agent.Config{}, errors.New("/etc/peer/key: mode 0644") }
	})
	for addr, want := range map[string]int{a.HTTPAddr(): 0, "unix://" + a.Socket(): 1} {
		c, err := api.NewClient(addr)
		if err != nil {
			t.Fatal(err)
		}
		d, err := c.Doctor(t.Context(), "")
		if err != nil || len(d.Findings) != want {
			t.Errorf("Doctor at %s: findings = %+v, error %v; want %d findings", addr, d.Findings, err, want)
		}
		if silent := slices.ContainsFunc(d.Notes, func(n api.Note) bool { return n.About == "settings" }); silent == (want == 1) {
			t.Errorf(`Doctor at %s: notes = %+v, want a "settings" note exactly when the config finding is hidden from the caller`, addr, d.Notes)
		}
	}
}

func TestReloadAndDoctorReportAHungDisk(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	back := make(chan struct{})
	defer close(back)
	a := start(t, func(c *agent.Config) {
		c.Reload = func() (agent.Config, error) { <-back; return agent.Config{}, os.ErrNotExist }
	})
	if _, err := a.Reload(t.Context()); err == nil || !strings.Contains(err.Error(), "the disk does not answer") {
		t.Errorf("Reload = %v, want an error about the hung disk", err)
	}
	c, err := api.NewClient("unix://" + a.Socket())
	if err != nil {
		t.Fatal(err)
	}
	if d, err := c.Doctor(t.Context(), ""); err != nil || !strings.Contains(fmt.Sprint(d.Findings), "the disk does not answer") {
		t.Errorf("Doctor = %+v, %v; want a finding about the hung disk", d.Findings, err)
	}
}

// The doctor reports a problem if the configuration points to a different Redis keyspace than the
// running agent uses.
func TestDoctorReportsChangedRedisKeyspace(t *testing.T) {
	testenv.NeedsUnix(t, "the agent's socket")
	t.Parallel()
	for url, want := range map[string]string{
		"redis://:new@127.0.0.1:1":   "",
		"redis://:old@127.0.0.1:1/2": "127.0.0.1:1/0/peer: to 127.0.0.1:1/2/peer:",
		"":                           "127.0.0.1:1/0/peer: to none",
	} {
		a := start(t, func(c *agent.Config) {
			c.Redis.URL = "redis://:old@127.0.0.1:1"
			next := *c
			next.Redis.URL = url
			c.Reload = func() (agent.Config, error) { return next, nil }
		})
		c, err := api.NewClient("unix://" + a.Socket())
		if err != nil {
			t.Fatal(err)
		}
		d, err := c.Doctor(t.Context(), "")
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		for _, f := range d.Findings {
			if f.Code == "redis_changed" {
				got = f.Text
			}
		}
		if (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("Redis URL %q: doctor finding = %q, want %q", url, got, want)
		}
	}
}

// A host that restarts without the gossip key gets a single finding, rather than one per member.
func TestDoctorReportsEncryptionMismatchOnce(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	key := filepath.Join(dir, "gossip.key")
	if err := os.WriteFile(key, []byte(base64.StdEncoding.EncodeToString(make([]byte, 32))), 0o600); err != nil {
		t.Fatal(err)
	}
	named := func(name string, join ...string) func(*agent.Config) {
		return func(c *agent.Config) {
			c.Name = name
			c.EncryptFile = key
			c.Join = join
		}
	}
	b := start(t, named("b"))
	seed := b.Status(t.Context()).Node.Addr
	start(t, named("c", seed))
	a := start(t, func(c *agent.Config) {
		named("a", seed)(c)
		c.DataDir = filepath.Join(dir, "a")
	})
	testenv.Eventually(t, "agent a knows both", func() bool { return len(a.Members().Members) == 3 })
	if err := a.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	a = start(t, func(c *agent.Config) { c.DataDir = filepath.Join(dir, "a") })
	d, err := operatorClient(t, a).Doctor(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, f := range d.Findings {
		got = append(got, strings.Join(f.About, " ")+" "+f.Code+" "+f.Text)
	}
	if want := []string{"a misfit the cluster there is encrypted and this peer has no key"}; !slices.Equal(got, want) {
		t.Errorf("doctor findings:\n%s\nwant:\n%s", strings.Join(got, "\n"), want[0])
	}
	if text := a.Status(t.Context()).Verdict.Text; !strings.Contains(text, "2 remembered members accepts this agent: the cluster there is encrypted") {
		t.Errorf("health summary in Status = %q, want it to say that the previously known members use encryption", text)
	}
}

// Keys cannot be distributed over unencrypted gossip, so the doctor suggests installing the key
// rather than rotating it.
func TestDoctorSuggestsInstallingAMissingKey(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	b := start(t, func(c *agent.Config) { c.Name = "b" })
	a := start(t, func(c *agent.Config) { c.Join = []string{b.Status(t.Context()).Node.Addr} })
	testenv.Eventually(t, "agent a knows b", func() bool { return len(a.Members().Members) == 2 })
	key := base64.StdEncoding.EncodeToString(make([]byte, 32))
	if _, err := operatorClient(t, a).Raw(t.Context(), "POST", "/v1/keyring", nil, []byte(`{"op":"install","key":"`+key+`"}`)); err != nil {
		t.Fatal(err)
	}
	d, err := operatorClient(t, a).Doctor(t.Context(), "b")
	if err != nil || len(d.Findings) != 1 || !strings.Contains(d.Findings[0].Fix, "peer keyring install FILE") {
		t.Errorf("Doctor = %+v, %v; want one finding that suggests peer keyring install", d.Findings, err)
	}
}

// When only two clocks are compared, the doctor reports the difference without saying which is
// wrong.
func TestDoctorBlamesNeitherOfTwoSkewedClocks(t *testing.T) {
	t.Parallel()
	b := start(t, func(c *agent.Config) { c.Name = "b" })
	start(t, func(c *agent.Config) {
		c.Name = "c"
		c.Join = []string{b.GossipAddr()}
	})
	a := start(t, func(c *agent.Config) {
		c.Join = []string{b.GossipAddr()}
		c.Seams.Now = func() time.Time { return time.Now().Add(30 * time.Second) }
	})
	testenv.Eventually(t, "agent a knows both", func() bool { return a.Status(t.Context()).Cluster.Alive == 3 })
	testenv.Eventually(t, "agent b knows both", func() bool { return b.Status(t.Context()).Cluster.Alive == 3 })
	d, err := operatorClient(t, a).Doctor(t.Context(), "b")
	if err != nil {
		t.Fatal(err)
	}
	if !slices.ContainsFunc(d.Findings, func(f api.Finding) bool { return f.Code == "clock" && strings.HasSuffix(f.Text, "behind that of a") }) {
		t.Errorf(`doctor findings = %+v, want a clock skew finding relative to member "a"`, d.Findings)
	}
}

// A member that has left is reported as a finding when the doctor is asked about it by name.
func TestDoctorReportsAMemberThatLeft(t *testing.T) {
	t.Parallel()
	a := start(t, nil)
	b := start(t, func(c *agent.Config) {
		c.Name = "b"
		c.Join = []string{a.GossipAddr()}
	})
	testenv.Eventually(t, "b is known", func() bool { return len(a.Members().Members) == 2 })
	if err := b.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "b has left", func() bool { return a.Members().Members[1].State == api.StateLeft })
	d, err := client(t, a).Doctor(t.Context(), "b")
	if err != nil || len(d.Findings) != 1 || d.Findings[0].Code != "left" {
		t.Errorf("Doctor(b) findings = %+v, %v; want a single finding that b has left", d.Findings, err)
	}
}
