package agent_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/peerhq/peer/agent"
)

func TestPartialConfigReadIgnoresErrorsInOtherSettings(t *testing.T) {
	t.Parallel()
	for text, counts := range map[string]bool{
		"services: [{name: web, prot: 80}]":              false,
		"services: [{name: [web], port: x}]":             false,
		"servces: [{name: web}]":                         false,
		"services:\n- name: redis\nport: 80":             false,
		"services:\n  - name: web\n\tcheck: {http: [}\n": false,
		"bnd: x":                        false,
		"log: {colour: red}":            false,
		"http: {lock_waiters: many}":    false,
		"http: {adr: x}":                true,
		"http: {listen: x}":             true,
		"http: x":                       true,
		"nmae: a":                       true,
		"redis: {prefx: a}":             true,
		"redis: {level: a}":             true,
		"redis: {wait_replicas: x}":     true,
		"redis: x":                      true,
		"redis.prefix: a":               true,
		"reds: {prefix: a}":             true,
		"locks: {prefix: a}":            true,
		"prefix: a":                     true,
		"log: {redis: {prefix: a}}":     true,
		"services: [\nredis: {prefix: ": true,
		"services: [\nname: a":          true,
		"[":                             true,
	} {
		dir := t.TempDir()
		if err := os.Mkdir(filepath.Join(dir, "conf.d"), 0o700); err != nil {
			t.Fatal(err)
		}
		for file, text := range map[string]string{"conf.d/a.yaml": text, "conf.d/b.yaml": "redis: {url: 'redis://r'}"} {
			if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		src := agent.Sources{File: filepath.Join(dir, "peer.yaml"), Optional: true}
		if _, err := agent.ReadConfig(src); err == nil {
			t.Errorf("ReadConfig(%q) succeeded, want an error", text)
		}
		cfg, err := agent.ReadConfigFor(src, "redis", "name", "http.addr")
		if (err != nil) != counts || cfg.Redis.URL != "redis://r" {
			t.Errorf(`ReadConfigFor(%q): Redis.URL = %q, error %v; want "redis://r" and (err != nil) = %v`, text, cfg.Redis.URL, err, counts)
		}
	}
}
