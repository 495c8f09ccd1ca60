package agent_test

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/seeds"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// writeConfigFiles puts files into a new directory and returns the path of peer.yaml.
func writeConfigFiles(t testing.TB, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return filepath.Join(dir, "peer.yaml")
}

// readConfigFile reads the settings of one file.
func readConfigFile(path string) (agent.Config, error) {
	return agent.ReadConfig(agent.Sources{File: path})
}

func TestConfigFileIsParsedIntoConfigFields(t *testing.T) {
	got, err := readConfigFile(writeConfigFiles(t, map[string]string{"peer.yaml": `
# a comment
name: a
bind: 10.0.0.1:7946
join: [b:7946, "c:7946"]
http:
  addr: 127.0.0.1:7981
  allowed_hosts: peer.lan   # one stands for a list of one
forget_after: 36h
redis: {url: "redis://127.0.0.1:6379", prefix: p}
tags: &tags
  rack: 007
  role: web
  on: true
  empty:
ready:
  require_redis: true
`}))
	if err != nil {
		t.Fatal(err)
	}
	want := agent.Config{
		Name: "a", Bind: "10.0.0.1:7946", Join: []string{"b:7946", "c:7946"},
		HTTP:        agent.HTTPConfig{Addr: "127.0.0.1:7981", AllowedHosts: []string{"peer.lan"}},
		ForgetAfter: 36 * time.Hour,
		Redis:       agent.RedisConfig{URL: "redis://127.0.0.1:6379", Prefix: "p"},
		Tags:        map[string]string{"rack": "007", "role": "web", "on": "true", "empty": ""},
		Ready:       agent.ReadyConfig{RequireRedis: true},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("config = %+v\nwant %+v", got, want)
	}
}

func TestConfigDirFilesAreMergedInNameOrder(t *testing.T) {
	got, err := readConfigFile(writeConfigFiles(t, map[string]string{
		"peer.yaml":          "name: a\njoin: [b]\ntags: {x: '1', y: '1'}\n",
		"conf.d/20-two.yaml": "name: third\ntags: {y: '3'}\njoin: [d]\n",
		"conf.d/10-one.yml":  "name: second\ntags: {y: '2', z: '2'}\njoin: [c]\n",
		"conf.d/README":      "not: read",
		"conf.d/empty.yaml":  "# nothing\n",
		"conf.d/.#30.yaml":   "tags: {w: an unsaved draft}\n",
	}))
	if err != nil {
		t.Fatal(err)
	}
	want := agent.Config{Name: "third", Join: []string{"b", "c", "d"}, Tags: map[string]string{"x": "1", "y": "3", "z": "2"}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("merged config = %+v\nwant %+v", got, want)
	}
}

// Every error is reported with its location and a suggestion.
func TestConfigErrorsHaveLocationAndSuggestion(t *testing.T) {
	for _, c := range []struct{ text, want string }{
		{"nmae: a\n", `peer.yaml:1:1: unknown key "nmae"; did you mean "name"?`},
		{"http:\n  adr: x\n", `peer.yaml:2:3: unknown key "http.adr"; did you mean "http.addr"?`},
		{"zzzzzz: a\n", `peer.yaml:1:1: unknown key "zzzzzz"`},
		{"name: [a]\n", `peer.yaml:1:7: name: want one value, not a list`},
		{"name: {a: b}\n", `name: want one value, not a mapping`},
		{"http: 80\n", `peer.yaml:1:7: http: want a mapping of settings, not "80"`},
		{"join: {a: b}\n", `join: want a list, not a mapping`},
		{"join: [[a]]\n", `join[0]: want one value, not a list`},
		{"tags: [a]\n", `tags: want a mapping, not a list`},
		{"ready: {require_redis: yes please}\n", `ready.require_redis: "yes please": want true or false`},
		{"forget_after: 3 days\n", `peer.yaml:1:15: forget_after: "3 days": want a duration such as 500ms, 10s or 72h`},
		{"forget_after: -1s\n", `want a duration`},
		{"name: a\nname: b\n", `peer.yaml:2:1: mapping key "name" already defined`},
		{"name: 'a\n", `peer.yaml:1:7: `},
		{"name: a\n---\nname: b\n", `a second document`},
		{"name: a\n---\n---\nname: b\n", `a second document`},
		{"---\n# from a template\n---\nbogus: 1\n", `bogus`},
		{"- a\n", `:1:1: want a mapping of settings, not a list`},
		{"name: *x\n", `peer.yaml:1:7: the alias "*x" has no anchor before it`},
		{"a\n", `:1:1: want a mapping of settings, not "a"`},
		{"redis: {password: x}\n", `unknown key "redis.password"; did you mean "redis.password_file"?`},
		{"http:\n  cert_file: x\n", `unknown key "http.cert_file"; did you mean "http.tls.cert_file"?`},
		{"redis_url: x\n", `unknown key "redis_url"; did you mean "redis.url"?`},
		{"level: debug\n", `unknown key "level"; did you mean "log.level"?`},
		{"http:\n\taddr: x\n", `peer.yaml:2:1: a tab, which YAML does not allow here: indent with spaces`},
		{"tags: {x: caf\xe9} # \xe9\n", `peer.yaml:1:11: tags.x: "caf�" has a character that is not UTF-8`},
		{"\ufeffnmae: a\n", `peer.yaml:1:1: unknown key "nmae"; did you mean "name"?`},
		{"\xff\xfen\x00m\x00a\x00e\x00:\x00 \x00a\x00", `peer.yaml:1:1: unknown key "nmae"; did you mean "name"?`},
	} {
		_, err := readConfigFile(writeConfigFiles(t, map[string]string{"peer.yaml": c.text}))
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("reading the config %q: error = %v, want it to contain %s", c.text, err, c.want)
		}
	}
	_, err := readConfigFile(writeConfigFiles(t, map[string]string{
		"peer.yaml":       "nam: a\nhttp: {adr: b, sockt: c}\n",
		"conf.d/one.yaml": "redis: {prefx: d}\n",
	}))
	for _, want := range []string{`"nam"`, `"http.adr"`, `"http.sockt"`, `one.yaml:1:9: unknown key "redis.prefx"`} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error = %v, want it to contain %s", err, want)
		}
	}
}

// An error that keeps one setting from being read does not hide the errors in other
// values.
func TestUnreadableSettingHidesNoOtherErrors(t *testing.T) {
	for _, c := range []struct {
		text  string
		flags map[string][]string
		want  []string // one entry per error line
	}{
		{"bnd: 3\nbind: 127.0.0.1:99999", nil, []string{`1:1: unknown key "bnd"`, `2:7: bind "127.0.0.1:99999": port`}},
		{"forget_after: soon\nadvertise: foo bar\nlog: {level: loud}", nil, []string{`1:15: forget_after: `, `2:12: advertise "foo bar": `, `3:14: log.level: `}},
		{"http: 80", map[string][]string{"http": {"x"}}, []string{`--http: "x": want HOST:PORT`, `1:7: http: want a mapping`}},
		{"http: {allowed_hosts: [a, 'http://x']}\nnmae: x", nil, []string{`1:27: http.allowed_hosts[1]: "http://x" is not a host name`, `2:1: unknown key`}},
	} {
		_, err := agent.Load(agent.Sources{File: writeConfigFiles(t, map[string]string{"peer.yaml": c.text}), Flags: c.flags})
		got := strings.Split(fmt.Sprint(err), "\n")
		if len(got) != len(c.want) {
			t.Errorf("Load of %q: errors = %q, want %q", c.text, got, c.want)
			continue
		}
		for i, want := range c.want {
			if !strings.Contains(got[i], want) {
				t.Errorf("Load of %q: error = %s, want it to contain %s", c.text, got[i], want)
			}
		}
	}
}

// It is an error to configure two listeners with the same address and port.
func TestListenersOnTheSamePortAreRejected(t *testing.T) {
	for _, c := range []struct{ text, want string }{
		{"http: {addr: '127.0.0.1:1'}\nmetrics: {addr: '0.0.0.0:1'}", "2:17: metrics.addr: 0.0.0.0:1 is taken by http.addr"},
		{"http: {addr: '127.0.0.1:1'}\ndns: {addr: 'localhost:1'}\nconsul: {addr: '127.0.0.1:1'}", "2:13: dns.addr: localhost:1 is taken by http.addr|3:16: consul.addr: 127.0.0.1:1 is taken by http.addr"},
		{"dns: {addr: '127.0.0.1:7946'}\nlog: {level: loud}", "1:13: dns.addr: 127.0.0.1:7946 is taken by bind|2:14: log.level"},
		{"dns: {addr: '0.0.0.0:7980', insecure: true}", "dns.addr: 0.0.0.0:7980 is taken by http.addr"},
		{"dns: {addr: '[::1]:7980'}\nconsul: {addr: '127.0.0.2:7980'}", "<nil>"},
		{"http: {addr: '127.0.0.1:0'}\ndns: {addr: '127.0.0.1:0'}", "<nil>"},
	} {
		_, err := agent.Load(agent.Sources{File: writeConfigFiles(t, map[string]string{"peer.yaml": c.text})})
		for want := range strings.SplitSeq(c.want, "|") {
			if !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("Load of %s: error = %v, want it to contain %s", c.text, err, want)
			}
		}
	}
}

// One invalid value causes one error, located at that value.
func TestOneInvalidValueCausesOneError(t *testing.T) {
	noPEM := writeConfigFiles(t, map[string]string{"peer.yaml": "x"})
	for _, c := range []struct{ text, want string }{
		{"services: [{name: web, port: 99999}]", `1:30: services[0].port: "99999": want a whole number up to 65535`},
		{"services: [{nam: web, port: 80}]", `1:13: unknown key "services[0].nam"; did you mean "services[0].name"?`},
		{"services: [{port: 80, name: \"a\\n\"}]", `1:29: services[0].name: `},
		{"services: [{name: web}]", `1:13: services[0]: service "web": no port: want 1 to 65535`},
		{"services: [{name: web, port: 80, weight: 2000}]", `1:42: services[0].weight: `},
		{"services: [{name: web, port: 80, tags: [a, \"b\\n\"]}]", `1:44: services[0].tags[1]: `},
		{"services: [{name: web, port: 80, meta: {a: x, b: \"\\n\"}}]", `1:50: services[0].meta.b: `},
		{"services: [{name: web, port: 80, check: {tcp: x}}]", `1:47: services[0].check.tcp: `},
		{"services: [{name: web, port: 80, check: {tcp: 'h:1', interval: 1ns}}]", `1:64: services[0].check.interval: `},
		{"services: [{name: web, port: 80}, {name: web, port: 81}]", `services[1]`},
		{"encrypt_fil: x\nbind: 0.0.0.0:7946", `1:1: unknown key "encrypt_fil"; did you mean "encrypt_file"?`},
		{"http: {tls: {cert_file: " + noPEM + ", key_file: " + noPEM + "}}", `http.tls: tls: `},
	} {
		file := writeConfigFiles(t, map[string]string{"peer.yaml": c.text})
		_, err := agent.Load(agent.Sources{File: file})
		if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "\n") || strings.Count(err.Error(), "http.tls") > 1 {
			t.Errorf("Load of %s: error =\n%v\nwant a single error containing %s", c.text, err, c.want)
		}
	}
}

// Clients also read PEER_HTTP_ADDR, so the agent ignores URLs and socket paths in it.
func TestAgentIgnoresClientURLsInHTTPAddrEnv(t *testing.T) {
	for value, want := range map[string]string{
		"127.0.0.1:1": "127.0.0.1:1", "none": "none",
		"unix:///run/peer/x.sock": api.DefaultAddr, "/run/peer/x.sock": api.DefaultAddr, "https://web-1:7980": api.DefaultAddr,
	} {
		e, err := agent.Load(agent.Sources{Environ: []string{"PEER_HTTP_ADDR=" + value}})
		if err != nil || e.Config.HTTP.Addr != want {
			t.Errorf("%s: the agent listens at %s, %v; want %s", value, e.Config.HTTP.Addr, err, want)
		}
	}
}

// Errors never reveal a password, even one in the wrong setting.
func TestConfigErrorsNeverRevealPasswords(t *testing.T) {
	for _, text := range []string{
		"redis: redis://u:CANARY@h:1\n", "redis: {url: [redis://u:CANARY@h]}\n", "redis: {url: 'redis://u:CANARY@h:x'}\n", "http: redis://u:CAN/ARY@h:1\n",
		"log: {level: 'redis://:CANARY@h'}\n", "forget_after: redis+sentinel://h/m?sentinel_password=CANARY\n", "join: redis://:CANARY@h\n",
		"redis: {url: 'redis://:CANARY@h'\n", "redis: {url: redis://:CANARY@h}: x\n", "redis:\n  url: redis://:CANARY@h\n   x: y\n", "redis: {url: 'redis+x://:CANARY@h'}\n",
		"redis: {url: redis://:x,CANARY@h}\n", "redis: redis://:CANARY #x@h\n", "redis: {url: 'redis://:1?CANARY@h'}\n",
	} {
		_, err := agent.Load(agent.Sources{File: writeConfigFiles(t, map[string]string{"peer.yaml": text})})
		if err == nil || strings.Contains(err.Error(), "CANARY") || strings.Contains(err.Error(), "ARY@") {
			t.Errorf("Load(%s) = %v, want an error without the password", text, err)
		}
	}
}

func TestMissingConfigFileIsAnError(t *testing.T) {
	_, err := readConfigFile(filepath.Join(t.TempDir(), "peer.yaml"))
	if err == nil || !strings.Contains(err.Error(), "read configuration: open ") {
		t.Errorf("reading a missing file = %v, want an open error", err)
	}
}

func FuzzReadConfigFile(f *testing.F) {
	f.Add("name: a\nhttp: {addr: b}\njoin: [c]\ntags: {d: e}\nforget_after: 1h\n")
	f.Add("a: &b [*b]\n<<: *b\n? [x]\n: !!int y\n")
	f.Add("redis: |\n  x\nname: >-\n  y\n")
	seeds.Add(f)
	f.Fuzz(func(t *testing.T, text string) {
		_, err := readConfigFile(writeConfigFiles(t, map[string]string{"peer.yaml": text}))
		if err != nil && !strings.Contains(err.Error(), "peer.yaml") {
			t.Errorf("error = %v, want it to name peer.yaml", err)
		}
	})
}

// The settings table lists exactly the settings in Config.
func TestSettingsTableMatchesConfigFields(t *testing.T) {
	var fields []string
	var walk func(reflect.Type, string)
	walk = func(c reflect.Type, prefix string) {
		for f := range c.Fields() {
			name := f.Tag.Get("yaml")
			switch {
			case name == "":
				t.Errorf("%s.%s has no yaml tag", c, f.Name)
			case name == "-":
			case f.Type.Kind() == reflect.Struct:
				walk(f.Type, prefix+name+".")
			default:
				fields = append(fields, prefix+name)
			}
		}
	}
	walk(reflect.TypeFor[agent.Config](), "")
	flags := map[string]bool{}
	for _, s := range agent.Settings() {
		i := slices.Index(fields, s.Path)
		if i < 0 {
			t.Errorf("agent/internal/config has a row for %s, which is no field of Config", s.Path)
			continue
		}
		fields = slices.Delete(fields, i, i+1)
		duplicateFlag := s.Flag != "" && flags[s.Flag]
		if s.Usage == "" || duplicateFlag {
			t.Errorf("%s has no help text, or a duplicate flag", s.Path)
		}
		flags[s.Flag] = true
	}
	if len(fields) > 0 {
		t.Errorf("no row in agent/internal/config/settings.go for %v", fields)
	}
}

// Flags override the environment, which overrides the file and the defaults.
func TestLoadPrefersFlagsThenEnvThenFile(t *testing.T) {
	file := writeConfigFiles(t, map[string]string{"peer.yaml": "name: of-file\nhttp: {addr: 127.0.0.1:1}\ntags: {a: file, b: file}\njoin: [x, y]\nforget_after: 1h\n"})
	for _, c := range []struct {
		environ []string
		flags   map[string][]string
		path    string
		want    string // value and origin
	}{
		{path: "name", want: "of-file peer.yaml:1:7"},
		{environ: []string{"PEER_NAME=of-env"}, path: "name", want: "of-env PEER_NAME"},
		{environ: []string{"PEER_NAME="}, path: "name", want: "of-file peer.yaml:1:7"},
		{environ: []string{"PEER_NAME=of-env"}, flags: map[string][]string{"name": {"of-flag"}}, path: "name", want: "of-flag --name"},
		{path: "http.addr", want: "127.0.0.1:1 peer.yaml:2:14"},
		{path: "log.level", want: "info default"},
		{path: "bind", want: "127.0.0.1:7946 default"},
		{path: "redis.prefix", want: "peer: default"},
		{path: "forget_after", want: "1h peer.yaml:5:15"},
		{path: "key_grace", want: "72h default"},
		{path: "gossip_insecure", want: "false default"},
		{environ: []string{"PEER_GOSSIP_INSECURE=true"}, path: "gossip_insecure", want: "true PEER_GOSSIP_INSECURE"},
		{path: "join", want: "x y peer.yaml:4:8 peer.yaml:4:11"},
		{environ: []string{"PEER_JOIN=p, q"}, path: "join", want: "p q PEER_JOIN"},
		{environ: []string{"PEER_TAGS=a=env"}, flags: map[string][]string{"tag": {"c=x,y"}}, path: "tags", want: "a=env b=file c=x,y --tag PEER_TAGS peer.yaml:3:20"},
		{environ: []string{"PEER_REDIS_URL=redis://u:secret@h"}, path: "redis.url", want: "redis://u@h PEER_REDIS_URL"},
	} {
		e, err := agent.Load(agent.Sources{File: file, Environ: c.environ, Flags: c.flags})
		if err != nil {
			t.Errorf("Load with the environment %v and flags %v failed: %v", c.environ, c.flags, err)
		}
		i := slices.IndexFunc(e.Values, func(v agent.Value) bool { return v.Path == c.path })
		if i < 0 {
			t.Fatalf("the loaded settings have no value for %s", c.path)
		}
		got := strings.ReplaceAll(e.Values[i].Text+" "+e.Values[i].From, filepath.Dir(file)+string(filepath.Separator), "")
		if got != c.want {
			t.Errorf("Load with the environment %v and flags %v: value and source of %s = %q, want %q", c.environ, c.flags, c.path, got, c.want)
		}
	}
}

// The user and password in PEER_REDIS_URL take precedence over the password in the file.
func TestEnvRedisCredentialsOverrideFile(t *testing.T) {
	file := writeConfigFiles(t, map[string]string{"peer.yaml": "redis: {url: redis://h, username: of-file, password_file: /f}\n"})
	for _, c := range []struct{ environ, username, passwordFile string }{
		{"PEER_REDIS_URL=redis://u:secret@h", "", ""},
		{"PEER_REDIS_URL=redis://:secret@h", "", ""},
		{"PEER_REDIS_URL=redis+sentinel://u:secret@h,i/m?sentinel_password=s", "", ""},
		{"PEER_REDIS_URL=redis://i", "of-file", "/f"},
		{"PEER_REDIS_URL=redis+sentinel://h,i/m?sentinel_password=s", "of-file", "/f"},
		{"PEER_REDIS_URL=redis://u:secret@h PEER_REDIS_PASSWORD_FILE=/e", "", "/e"},
	} {
		cfg, err := agent.ReadConfig(agent.Sources{File: file, Environ: strings.Fields(c.environ)})
		if err != nil || cfg.Redis.Username != c.username || cfg.Redis.PasswordFile != c.passwordFile {
			t.Errorf("ReadConfig with the environment %s: Redis user %q, password file %q, error %v; want user %q and password file %q", c.environ, cfg.Redis.Username, cfg.Redis.PasswordFile, err, c.username, c.passwordFile)
		}
	}
}

// A world-readable file must not contain a password. A file owned by root may be group-readable.
func TestPasswordInWorldReadableFileIsRejected(t *testing.T) {
	testenv.NeedsUnix(t, "file modes")
	for _, c := range []struct {
		text string
		mode os.FileMode
		want string
	}{
		{"redis: {url: 'redis://:CANARY@h'}", 0o600, ""},
		{"redis: {url: 'redis://:CANARY@h'}", 0o644, "peer.yaml:1:14: redis.url: it has a password, and others may read this file (mode 0644): chmod 600 "},
		{"redis: {url: 'redis+sentinel://h/m?sentinel_password=CANARY'}", 0o604, "it has a password"},
		{"redis: {url: 'redis://u@h'}", 0o644, ""},
	} {
		file := writeConfigFiles(t, map[string]string{"peer.yaml": c.text})
		if err := os.Chmod(file, c.mode); err != nil {
			t.Fatal(err)
		}
		_, err := agent.Load(agent.Sources{File: file})
		unexpectedErr := c.want == "" && err != nil
		if got := fmt.Sprint(err); unexpectedErr || !strings.Contains(got, c.want) || strings.Contains(got, "CANARY") {
			t.Errorf("Load of %s with file mode %o: error = %v, want %s without the password", c.text, c.mode, err, c.want)
		}
	}
}
