package compat_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
)

// A sample is a value for the settings whose names match a pattern, in YAML and as a variable.
type sample struct{ pattern, yaml, variable string }

// The first sample that matches is used.
var samples = []sample{
	{`(_after|_grace|_start)$`, "1h2m3s", "1h2m3s"},
	{`_(waiters|replicas|limit|of)$`, "7", "7"},
	{`(insecure|pprof|require_redis|ephemeral)$`, "true", "true"},
	{`history$`, "false", "false"},
	{`(addr|bind|advertise)$`, "127.0.0.1:7", "127.0.0.1:7"},
	{`(file|dir|socket)$`, "/sample", "/sample"},
	{`(join|hosts)$`, "[one, two]", "one,two"},
	{`^tags$`, "{k: v, l: w}", "k=v,l=w"},
	{`url$`, "redis://127.0.0.1:7", "redis://127.0.0.1:7"},
	{`level$`, "debug", "debug"},
	{`format$`, "json", "json"},
	{`group$`, "root", "root"},
	{``, "sample", "sample"},
}

// services uses every service key that the first release supports. The other constants add keys
// from later releases, and are recorded only if the release accepts them.
const (
	services = `services:
  - {name: a, port: 1, addr: 192.0.2.1, tags: [x], weight: 3, meta: {k: v}, check: {ttl: 5s}}
  - {name: b, port: 2, check: {http: "http://127.0.0.1:2/", interval: 4s, timeout: 2s, rise: 1, fall: 4}}
  - {name: c, port: 3, check: {tcp: "127.0.0.1:3"}}
  - {name: d, port: 4, check: {grpc: "127.0.0.1:4"}}
`
	servicesV020 = `  - {name: e, id: e-2, port: 5, local: true, checks: [{ttl: 6s}, {tcp: "127.0.0.1:5"}]}
`
	servicesV030 = `  - name: f
    port: 6
    checks:
      - {http: "https://127.0.0.1:6/", method: HEAD, disable_redirects: true, tls_skip_verify: true}
      - {grpc: "127.0.0.1:6", grpc_use_tls: true, tls_server_name: f.example, ca_file: /sample}
`
	servicesV040 = `  - {name: g, port: 7, check: {ttl: 7s, id: alive, name: Alive, notes: a note, status: passing, expire_after: 1h}}
`
)

// recordConfig records the output of peer config show, because people save it as their peer.yaml.
func recordConfig(t *testing.T, p peer, release string) {
	file := filepath.Join(t.TempDir(), "peer.yaml")
	byRelease := []string{services, servicesV020, servicesV030, servicesV040}
	for n := len(byRelease); n > 0; n-- {
		writeFile(t, file, strings.Join(byRelease[:n], ""))
		if p.run(t, nil, "config", "validate", "--config", file).code == 0 {
			break
		}
	}
	writeFile(t, filepath.Join(release, "shown.yaml"), p.must(t, nil, "config", "show", "--name", "a", "--config", file))
}

func describeSettings(t *testing.T, p peer) facts {
	f := facts{}
	file := filepath.Join(t.TempDir(), "peer.yaml")
	defaults := settings(t, p, nil)
	for _, name := range slices.Sorted(maps.Keys(defaults)) {
		setting := "setting " + name
		variable := "PEER_" + strings.ToUpper(strings.ReplaceAll(name, ".", "_"))
		f.add(setting)
		// The default name depends on the host, and "-" and "0s" mean "not set".
		if value := defaults[name]; name != "name" && value != "-" && value != "0s" {
			f.add(setting, "default "+value)
		}
		s := samples[slices.IndexFunc(samples, func(s sample) bool { return regexp.MustCompile(s.pattern).MatchString(name) })]
		line := strings.ReplaceAll(name, ".", ": {") + ": " + s.yaml + strings.Repeat("}", strings.Count(name, "."))
		fromFile := settings(t, p, nil, "--config", writeFile(t, file, line))[name]
		fromVariable := settings(t, p, []string{variable + "=" + s.variable})[name]
		if *record != "" && (fromFile == "" || fromFile == defaults[name]) {
			t.Errorf("%s has no effect: add a sample for it", line)
		}
		f.add(setting, "reads "+s.yaml+" as "+fromFile)
		f.add("variable "+variable, "reads "+s.variable+" as "+fromVariable)
	}
	return f
}

func describeConfigFile(t *testing.T, p peer, release string) facts {
	f := facts{}
	shown := writeFile(t, filepath.Join(t.TempDir(), "peer.yaml"), readFile(t, filepath.Join(release, "shown.yaml")))
	valid := p.run(t, nil, "config", "validate", "--config", shown)
	if valid.code != 0 {
		t.Log(valid.stderr)
	}
	f.add("file shown.yaml", fmt.Sprint("validates with exit code ", valid.code))
	f.addServiceKeys(t, p.run(t, nil, "config", "show", "--config", shown).stdout)
	return f
}

// settings returns the effective value of each setting, or an empty map if peer rejects the
// configuration.
func settings(t *testing.T, p peer, env []string, flags ...string) map[string]string {
	values := map[string]string{}
	_, rows, _ := strings.Cut(p.run(t, env, append([]string{"config", "show", "--origin"}, flags...)...).stdout, "\n")
	for row := range strings.Lines(rows) {
		if columns := columnGap.Split(row, -1); len(columns) > 2 && !strings.HasPrefix(row, "services") {
			values[columns[0]] = strings.ReplaceAll(columns[1], ",", " ") // lists use commas or spaces
		}
	}
	return values
}

var columnGap = regexp.MustCompile(`  +`)

// addServiceKeys adds every service key that has a non-zero value in config.
func (f facts) addServiceKeys(t *testing.T, config string) {
	text, err := yaml.YAMLToJSON([]byte(config))
	if err != nil {
		t.Fatal(err)
	}
	var add func(subject string, v any)
	add = func(subject string, v any) {
		for key, field := range object(v) {
			add(subject+"."+key, field)
		}
		for i, item := range list(v) {
			add(fmt.Sprintf("%s[%d]", subject, i), item)
		}
		switch v.(type) {
		case string, bool, json.Number:
			if value := fmt.Sprint(v); !slices.Contains([]string{"", "0", "0s", "false"}, value) {
				f.add(subject, value)
			}
		}
	}
	add("setting services", at(decode(string(text)), "services"))
}
