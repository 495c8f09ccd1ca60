//go:build unix

package agent_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

func withUserDefaults(c *agent.Config) { c.UserDefaults = true }

func TestOnlyUserDefaultsKeepServicesAndDrainsWithoutADataDir(t *testing.T) {
	for name, tt := range map[string]struct {
		configure  func(*agent.Config)
		unwritable bool
		kept       bool
	}{
		"peer agent":      {configure: withUserDefaults, kept: true},
		"unwritable home": {configure: withUserDefaults, unwritable: true},
		"data_dir none":   {configure: func(c *agent.Config) { c.UserDefaults, c.DataDir = true, "none" }},
		"embedded":        {},
	} {
		t.Run(name, func(t *testing.T) {
			home := t.TempDir()
			t.Chdir(home)
			t.Setenv("XDG_STATE_HOME", home)
			if tt.unwritable {
				t.Setenv("XDG_STATE_HOME", filepath.Join(os.DevNull, "state"))
			}
			a := start(t, tt.configure)
			c := operatorClient(t, a)
			if err := c.Register(t.Context(), "db", api.Registration{Port: 1}); err != nil {
				t.Fatal(err)
			}
			if err := c.Drain(t.Context(), "db", "repair"); err != nil {
				t.Fatal(err)
			}
			a.Kill()

			s := start(t, tt.configure).Status(t.Context())
			if kept := slices.Contains(s.Services.Drained, "db"); kept != tt.kept || len(s.Warnings) > 0 {
				t.Errorf("after a restart, db is known and drained = %v, with the warnings %v; want %v and none", kept, s.Warnings, tt.kept)
			}
			if files, _ := os.ReadDir(home); !tt.kept && len(files) > 0 {
				t.Errorf("the agent has stored %v, want nothing", files)
			}
		})
	}
}

func TestDefaultDataDirRemembersNoMembers(t *testing.T) {
	t.Setenv("XDG_STATE_HOME", t.TempDir())
	a := start(t, withUserDefaults)
	b := start(t, func(c *agent.Config) {
		withUserDefaults(c)
		c.Name = "b"
		c.Join = []string{a.GossipAddr()}
	})
	testenv.Eventually(t, "a sees b", func() bool { return len(a.Members().Members) == 2 })
	a.Kill()
	b.Kill()
	if s := start(t, withUserDefaults).Status(t.Context()); !s.Verdict.OK {
		t.Errorf("the lone agent's verdict is %q, want ok", s.Verdict.Text)
	}
}

func TestAgentWithoutAKeyAdmitsOnlyItsUsersAgents(t *testing.T) {
	t.Parallel()
	otherKey := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(otherKey, []byte(strings.Repeat("A", 32)), 0o600); err != nil {
		t.Fatal(err)
	}
	insecure := func(c *agent.Config) { c.UserDefaults, c.Insecure = true, true }
	keyed := func(c *agent.Config) { c.EncryptFile = otherKey }
	for name, tt := range map[string]struct {
		seed, joiner func(*agent.Config)
		wantError    string
	}{
		"same user":      {withUserDefaults, withUserDefaults, ""},
		"both insecure":  {insecure, insecure, ""},
		"another key":    {withUserDefaults, keyed, "uses another gossip key"},
		"plain text":     {withUserDefaults, insecure, "if that agent has none, start it with --gossip-insecure"},
		"seed has a key": {keyed, withUserDefaults, "this peer has no key file: copy a member's key file"},
		"insecure seed":  {insecure, withUserDefaults, "the cluster there is not encrypted: pass --gossip-insecure"},
	} {
		t.Run(name, func(t *testing.T) {
			seed := start(t, tt.seed)
			joiner := start(t, func(c *agent.Config) {
				tt.joiner(c)
				c.Name = "b"
				c.Join = []string{seed.GossipAddr()}
			})
			var got api.StatusSeed
			testenv.Eventually(t, "the seed is tried", func() bool {
				got = joiner.Status(t.Context()).Cluster.Seeds[0]
				return got.LastOKAt != nil || got.LastError != ""
			})
			if joined := got.LastOKAt != nil; joined != (tt.wantError == "") || !strings.Contains(got.LastError, tt.wantError) {
				t.Errorf("joined = %v with the error %q, want the error %q", joined, got.LastError, tt.wantError)
			}
		})
	}
}
