package cluster_test

import (
	"encoding/base64"
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/testkit/memfs"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

func TestKeyFileIsEnoughToJoinEncryptedCluster(t *testing.T) {
	line := []byte(base64.StdEncoding.EncodeToString(testKey))
	for name, fsys := range map[string]cluster.FS{"disk": cluster.Disk(), "memory": &memfs.FS{}} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "key")
			cfg := cluster.Config{Name: "a", Bind: "0.0.0.0:0", KeyFile: path, FS: fsys}
			check(t, cfg.Validate(), []string{"read key file", "Config.Insecure"})
			if err := errors.Join(fsys.MkdirAll(filepath.Dir(path)), fsys.WriteFile(path, line), cfg.Validate()); err != nil {
				t.Fatal(err)
			}
			seed := oneOnLoopback(t, "seed", nil, keyed(testKey))
			member := oneOnLoopback(t, "member", nil, func(c *cluster.Config) { c.KeyFile, c.FS = path, fsys })
			if err := member.Join(t.Context(), []string{seed.Self().Addr.String()})[0].Err; err != nil {
				t.Error(err)
			}
		})
	}
}

func TestIgnoredConfigFieldsAreLogged(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "key")
	for want, edit := range map[string]func(*cluster.Config){
		"":                        keyedByFile(t, missing, testKey),
		"gossip is not encrypted": func(c *cluster.Config) { c.KeyFile = missing },
		"without Config.Draining": func(c *cluster.Config) { c.DrainReason = "kernel" },
	} {
		got := testenv.DefaultLog(func() { oneOnLoopback(t, "a", nil, edit) })
		if !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("startup log = %q, want it to contain %q (no output if that is empty)", got, want)
		}
	}
}
