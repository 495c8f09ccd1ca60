package config_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/internal/config"
)

// input is the configuration that a user supplies. Its files are written to ./etc.
type input struct {
	yaml  string // contents of etc/peer.yaml; "" means no file
	files map[string]string
	env   string // KEY=VALUE
	flag  string // name=value
}

// load loads the configuration. values lists the non-default settings as "path=value; path=value".
func (in input) load(t *testing.T) (c agent.Config, values string, warnings []string, err error) {
	t.Helper()
	t.Chdir(t.TempDir())
	write := func(name, text string) {
		name = filepath.Join("etc", name)
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if in.yaml != "" {
		write("peer.yaml", in.yaml)
	}
	for name, text := range in.files {
		write(name, text)
	}
	flag, value, _ := strings.Cut(in.flag, "=")
	e, err := config.Load(config.Sources{
		File: "etc/peer.yaml", Optional: true, Environ: []string{in.env}, Flags: map[string][]string{flag: {value}},
	}, &c)
	e.WarnPasswordSpaces()
	var set []string
	for _, v := range config.Values(c, e.Origins()) {
		if v.From != "default" {
			set = append(set, fmt.Sprintf("%s=%s", v.Path, v.Text))
		}
	}
	return c, strings.Join(set, "; "), config.FormatWarnings(e.Warnings), err
}
