package config_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent/internal/config"
)

const web = "services:\n- name: web\n  port: 80\n  "

func confD(name, text string) map[string]string { return map[string]string{"conf.d/" + name: text} }

// A suspicious value produces exactly one warning, and is still applied unchanged.
func TestSuspiciousValueWarnsOnceAndIsApplied(t *testing.T) {
	for _, c := range []struct {
		in              input
		values, warning string
	}{
		{input{env: `PEER_CLUSTER='a'`}, `cluster='a'`, "the quotes are part"},
		{input{env: `PEER_TAGS=a=1,b="2"`}, `tags=a=1 b="2"`, "the quotes are part"},
		{input{flag: "cluster=“a”"}, "cluster=“a”", "--cluster: the quotes are part"},
		{input{env: "PEER_DATA_DIR=/d\r"}, "data_dir=/d\r", "white space or a line end"},
		{input{yaml: "zone_tag: |\n  az\n"}, "zone_tag=az\n", "white space or a line end"},
		{input{yaml: "zone_tag: a\u200bz"}, "zone_tag=a\u200bz", "an invisible character"},
		{input{env: "PEER_CLUSTER=a # ours"}, "cluster=a # ours", "looks like a comment"},
		{input{yaml: "cluster: ${C}"}, "cluster=${C}", "etc/peer.yaml:1:10: cluster: it has a variable"},
		{input{yaml: "data_dir: $HOME/p"}, "data_dir=$HOME/p", "it has a variable"},
		{input{yaml: "cluster: $env"}, "cluster=$env", "it has a variable"},
		{input{flag: "tag=zone=$(ZONE)"}, "tags=zone=$(ZONE)", "it has a variable"},
		{input{flag: "cluster=%STAGE%"}, "cluster=%STAGE%", "it has a variable"},
		{input{yaml: web + "meta: {v: '${V}'}"}, "services[0]=web", "services[0].meta.v: it has a variable"},
		{input{yaml: "cluster: '{{ stage }}'"}, "cluster={{ stage }}", "placeholder"},
		{input{yaml: "cluster: <no value>"}, "cluster=<no value>", "placeholder"},
		{input{flag: "data-dir=~/p"}, "data_dir=~/p", "begins with ~"},
		{input{flag: "data-dir=--ephemeral"}, "data_dir=--ephemeral", "looks like a flag"},
		{input{env: "PEER_DATA_DIR=off"}, "data_dir=off", "does not turn the setting off"},
		{input{yaml: "http: {socket: false}"}, "http.socket=false", "does not turn the setting off"},
		{input{yaml: "join: None"}, "join=None", "does not turn the setting off"},
		{input{flag: "tag=a=1,b=2"}, "tags=a=1,b=2", "several tags"},
		{input{env: "PEER_TAGS=a=1 b=2"}, "tags=a=1 b=2", "several tags"},
		{input{yaml: web + "tags: a, b"}, "services[0]=web", "services[0].tags: commas do not separate"},
		{input{yaml: "data_dir: data"}, "data_dir=data", "a relative path"},
		{input{yaml: "name: !env HOSTNAME"}, "name=HOSTNAME", `the YAML tag "!env" is ignored`},
		{input{yaml: "join: !include seeds"}, "join=seeds", `the YAML tag "!include" is ignored`},
		{input{yaml: "key_grace: 0s"}, "key_grace=0s", `"0s" stands for the default, "72h"`},
		{input{env: "PEER_HTTP_LOCK_WAITERS=0"}, "http.lock_waiters=0", `"0" stands for the default, "1000"`},
		{input{yaml: "redis: {prefix: ''}"}, "redis.prefix=", `"" stands for the default, "peer:"`},
		{input{yaml: "cluster: #prod"}, "", "cluster: it has no value"},
		{input{yaml: web + "check:\n    # tcp: h:1\n"}, "services[0]=web", "services[0].check: it is empty"},
		{input{yaml: web + "checks:\n"}, "services[0]=web", "services[0].checks: it is empty"},
		{input{yaml: web + `check: {http: "", tcp: "", grpc: "", ttl: 0s, interval: 0s}`}, "services[0]=web", "services[0].check: it is empty"},
		{input{yaml: "join: [a]", files: confD("a.yaml", "join: []")}, "join=a", "a.yaml:1:7: join: an empty value does not remove"},
		{input{yaml: "tags: {a: b}", files: confD("a.yaml", "tags: {}")}, "tags=a=b", "an empty value does not remove"},
		{input{yaml: "name: a", files: confD("a.yaml", "name: null")}, "name=a", "an empty value does not remove"},
		{input{env: "PEER_REDIS_URL=redis://u@h"}, "redis.url=redis://(redacted)@h", "a user but no password"},
		{input{env: "PEER_REDIS_PASSWORD_FILE=etc/p", files: map[string]string{"p": "SECRET \n"}}, "redis.password_file=etc/p", "the spaces around the password"},
		{input{env: "PEER_SOCKET=/s"}, "", "did you mean PEER_HTTP_SOCKET?"},
		{input{env: "peer_name=a"}, "", "did you mean PEER_NAME?"},
		{input{env: "PEER_RETRY_JOIN=a"}, "", "PEER_RETRY_JOIN sets nothing"},
		{input{files: map[string]string{"peer.yml": "name: a"}}, "", "peer.yml: this file is not read"},
		{input{files: map[string]string{"config.yaml": "name: a"}}, "", "config.yaml: this file is not read"},
		{input{yaml: "name: a", files: map[string]string{"peer.yml": "name: b"}}, "name=a", "peer.yml: this file is not read"},
		{input{files: confD("web.json", `{"name": "a"}`)}, "", "web.json: this file is not read"},
		{input{files: confD("web.hcl", "service {}")}, "", "web.hcl: this file is not read, because peer does not read HCL"},
		{input{files: confD("web.YAML", "name: a")}, "", "web.YAML: this file is not read"},
		{input{files: confD("web/a.yaml", "name: a")}, "", "web: directories in conf.d are not read"},
	} {
		_, values, warnings, err := c.in.load(t)
		if err != nil || values != c.values || len(warnings) != 1 || !strings.Contains(warnings[0], c.warning) || strings.Contains(warnings[0], "SECRET") {
			t.Errorf("load(%+v):\ngot values %q, warnings %q, error %v\nwant values %q and one warning containing %q", c.in, values, warnings, err, c.values, c.warning)
		}
	}
}

// Such a value would send this host's locks to a place where no other host looks.
func TestSuspiciousRedisValueIsAnError(t *testing.T) {
	for want, in := range map[string]input{
		"PEER_REDIS_PREFIX: the quotes are part":                    {env: `PEER_REDIS_PREFIX="prod:"`},
		"redis.url: it has a variable":                              {yaml: "redis: {url: 'redis://:$SECRET@h'}"},
		"names no host":                                             {env: "PEER_REDIS_URL=redis://:6379"},
		"what follows # is ignored":                                 {env: "PEER_REDIS_URL=redis://h/0#x"},
		"stands for a space":                                        {env: "PEER_REDIS_URL=redis+sentinel://h/m?sentinel_password=SECRET+1"},
		"PEER_REDIS_ULR sets nothing; did you mean PEER_REDIS_URL?": {env: "PEER_REDIS_ULR=x"},
	} {
		_, _, _, err := in.load(t)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "SECRET") {
			t.Errorf("load(%+v) = %v, want an error containing %q", in, err, want)
		}
	}
}

func TestOrdinarySettingsProduceNoWarnings(t *testing.T) {
	for _, in := range []input{
		{yaml: config.Sample()},
		{yaml: "alone_after: 0s\nephemeral: false\ndata_dir: ''\njoin:\ntags:\nredis:\nhttp: {addr: none, socket: auto}"},
		{yaml: "redis: {wait_replicas: 0, quiet_after_start: 0, url: 'redis://u@h', password_file: '" + filepath.Join(os.TempDir(), "p") + "'}"},
		{env: "PEER_DATA_DIR=none"},
		{yaml: "data_dir: none\nhttp: {socket: none}"},
		{yaml: "advertise: '{{ GetPrivateIP }}'\ntags: {gpu: none, spot: false, price: $5, note: 'a #1'}"},
		{yaml: "cluster: !!str ${C}\ndata_dir: !!str data\nname: !!str 007\njoin: !!str none"},
		{yaml: web + "weight: null\n  checks: []\n  tags: ['rule=Host(`a`,`b`)', 'to=/${1}', 'users=u:$apr1$H6uskk$IgXL']"},
		{yaml: web + "check: {http: 'http://h/caf%C3%A9?$top=1', interval: 0s}"},
		{yaml: "name: a", files: map[string]string{"other.yaml": "", "conf.d/README": "", "conf.d/..data/a.yaml": "", "conf.d/a.yaml~": "", "conf.d/a.yaml.dpkg-old": "", "conf.d/a.yaml.disabled": ""}},
		{yaml: `redis: {prefix: !!str '"prod:"'}`},
		{flag: "data-dir=data"},
		{flag: "tag=colour=#fff"},
		{env: "PEER_TAGS=a=1, b=2\r"},
		{env: "PEER_REDIS_URL=redis://:a%23b@h"},
		{env: "PEER_REDIS_PASSWORD_FILE=etc/p", files: map[string]string{"p": "a b\r\n"}},
		{env: "PEER_LOCK_NAME=job"},
		{env: "PEER_VERSION=1"},
		{env: "PEER_PORT=8080"},
		{env: "PEER_REDIS_PORT=tcp://10.0.0.9:6379"},
		{env: "PEER_REDIS_SERVICE_HOST=10.0.0.9"},
	} {
		if _, _, warnings, err := in.load(t); err != nil || warnings != nil {
			t.Errorf("load(%+v) = %q, %v; want no warnings and no error", in, warnings, err)
		}
	}
}
