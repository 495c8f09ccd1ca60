package config_test

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent"
)

// A Consul service definition yields the same settings as the equivalent peer definition.
func TestConsulDefinitionsMatchPeerEquivalents(t *testing.T) {
	for _, c := range []struct{ consul, peer, warning string }{
		{
			"{\n\t\"service\": {\n\t\t\"name\": \"web\",\n\t\t\"port\": 80,\n\t\t\"tags\": [\"007\", \"true\", \"a\\/b\"]\n\t}\n}\n",
			"{name: web, port: 80, weight: 1, tags: ['007', 'true', a/b]}", "",
		},
		{
			`{"services": [{"id": "7", "name": "db", "address": "10.0.0.9", "port": "5432", "meta": {"id": "1", "none": ""},
			  "weights": {"passing": 5, "warning": 1}, "enable_tag_override": false, "connect": {}}, {"name": "ours", "port": 1}]}`,
			"{id: 7, name: db, addr: 10.0.0.9, port: 5432, meta: {id: 1, none: ''}, weight: 5}, {name: ours, port: 1}", "",
		},
		{
			`{"service": {"name": "web", "port": 80, "check": {"id": "up", "name": "Up", "notes": "n", "status": "passing", "service_id": "web",
			  "http": "https://h/", "tls_skip_verify": true, "method": "HEAD", "header": {"X-A": ["1"]}, "interval": "5s",
			  "failures_before_critical": 4, "deregister_critical_service_after": "90m"}}}`,
			`{name: web, port: 80, weight: 1, checks: [{id: up, name: Up, notes: n, status: passing, http: "https://h/", tls_skip_verify: true,
			  method: HEAD, header: {X-A: 1}, interval: 5s, timeout: 10s, rise: 1, fall: 4, expire_after: 90m}]}`, "",
		},
		{
			`{"services": [{"Name": "web", "Port": 80, "Checks": [{"TCP": ":80", "Interval": "5s", "Timeout": "1s"}, {"TTL": "30s"}]}]}`,
			`{name: web, port: 80, weight: 1, checks: [
			  {id: "service:web:1", tcp: "localhost:80", interval: 5s, timeout: 1s, rise: 1, fall: 1}, {id: "service:web:2", ttl: 30s}]}`, "",
		},
		{ // as hcl2json writes it
			`{"service": [{"name": "web", "port": 80, "meta": [{"a": "1"}], "weights": [{"passing": 5}], "connect": [{}],
			  "check": [{"id": "up", "http": "http://h/", "interval": "5s", "header": [{"X-A": ["1"]}]}, {"id": "beat", "ttl": "30s"}]},
			  {"name": "db", "port": 5432}]}`,
			`{name: web, port: 80, weight: 5, meta: {a: 1}, checks: [
			  {id: up, http: "http://h/", header: {X-A: 1}, interval: 5s, timeout: 10s, rise: 1, fall: 1}, {id: beat, ttl: 30s}]},
			  {name: db, port: 5432, weight: 1}`, "",
		},
		{
			`{"services": [{"name": "web", "port": 80, "check": [{"ttl": "30s"}]}]}`,
			`{name: web, port: 80, weight: 1, checks: [{id: "service:web", ttl: 30s}]}`, "",
		},
		{
			"service: {name: web, port: 80, weights: {passing: 9000}}",
			"{name: web, port: 80, weight: 1000}", "lowers the weight from 9000 to 1000",
		},
		{
			"service: {name: web, port: 80, address: 127.0.0.1}",
			"{name: web, port: 80, weight: 1, addr: 127.0.0.1, local: true}", "announced on this host only",
		},
		{
			"service: {name: web, port: 80, address: localhost, local: true}",
			"{name: web, port: 80, weight: 1, addr: localhost, local: true}", "",
		},
		{
			"service: {name: web, port: 80, token: SECRET, tagged_addresses: {wan: {address: h}}}",
			"{name: web, port: 80, weight: 1}", "peer ignores tagged_addresses, token",
		},
	} {
		got, _, warnings, err := input{files: confD("a.yaml", c.consul)}.load(t)
		said := strings.Join(warnings, "\n")
		if err != nil || (said == "") != (c.warning == "") || !strings.Contains(said, c.warning) || strings.Contains(said, "SECRET") {
			t.Errorf("loading the Consul definition %s:\ngot warnings %q, error %v\nwant the warning %q, no secret and no error", c.consul, warnings, err, c.warning)
		}
		want, _, _, err := input{yaml: "services: [" + c.peer + "]"}.load(t)
		if err != nil || !reflect.DeepEqual(got.Services, want.Services) {
			t.Errorf("loading the Consul definition %s:\ngot services %+v\nwant %+v (error loading the equivalent peer config: %v)", c.consul, got.Services, want.Services, err)
		}
	}
}

// Each file has one error, and no follow-on errors are reported.
func TestInvalidOrUnsupportedConsulDefinitionsAreRejected(t *testing.T) {
	for text, want := range map[string]string{
		"service: {name: a, port: 1, check: {args: [x], interval: 1s}}":  "services[0]: args is not supported: the agent runs no commands",
		"services: [{name: a, port: 1, checks: [{script: x}]}]":          "script is not supported",
		"service: {name: a, port: 1, connect: {sidecar_service: {}}}":    "connect is not supported",
		"service: {name: a, port: 1, check: {tcp: 'h:1', interval: 10}}": "not a duration such as",
		"service: {name: a, port: 1, weights: {passing: 0}}":             "weight 0",
		"service: {name: a}":          "no port",
		"service: {name: a, prot: 1}": `1:20: services[0]: the key "service" makes this a Consul service definition, which has no key "prot"`,
		"services: [{name: a, port: 1, address: h, check: {ttl: 1s, fall: 2}}]":        `"address" makes this a Consul service definition, which has no key "fall"`,
		"services: [{name: a, port: 1, http: x}]":                                      `unknown key "services[0].http"`,
		"services: [{name: a, port: 1, checks: [{id: x, ttl: 1s}, {id: x, ttl: 2s}]}]": `the check id "x" is used twice`,
		"check: {name: disk, ttl: 1m}":                                                 "peer checks services, not hosts",
		"service {\n  name = \"db\"\n  port = 5432\n}\n":                               "peer does not read HCL",
	} {
		input{yaml: text}.load(t) // writes the file
		_, err := agent.Load(agent.Sources{File: "etc/peer.yaml"})
		if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Contains(got, "\n") {
			t.Errorf("Load of the config %s:\ngot error %s\nwant one line containing %s", text, got, want)
		}
	}
}

// A single Consul key switches all of a service's checks to Consul's defaults, which produces a
// warning.
func TestConsulKeyInServiceWarnsThatCheckDefaultsChange(t *testing.T) {
	const tcp = "tcp: 'h:1', interval: 10s"
	service := func(keys string) string { return "services: [{name: a, port: 1, " + keys + "}]" }
	for text, want := range map[string]string{
		service("address: h, check: {" + tcp + "}"): `1:31: services[0]: the key "address" makes this a Consul service definition, so its checks have Consul's defaults ` +
			`(fall 1 instead of 3, rise 1 instead of 2, timeout 10s instead of at most 5s): ` +
			`write addr for peer's defaults, or set failures_before_critical, success_before_passing, timeout in each check`,
		service("weights: {passing: 2}, checks: [{ttl: 5s}, {" + tcp + "}]"):                                   "write weight for",
		service("Tags: [x], check: {" + tcp + "}"):                                                             "write tags for",
		service("enable_tag_override: false, check: {" + tcp + "}"):                                            "remove it for",
		service("check: {" + tcp + ", deregister_critical_service_after: 1h}"):                                 "write expire_after for",
		service("check: {" + tcp + ", timeout: 1s, FailuresBeforeCritical: 4}"):                                "(rise 1 instead of 2): write fall for",
		service("check: {" + tcp + ", timeout: 1s, success_before_passing: 1, failures_before_critical: 1}"):   "",
		service("addr: h, check: {" + tcp + "}"):                                                               "",
		service("address: h"):                                                                                  "",
		service("address: h, check: {ttl: 5s}"):                                                                "",
		"service: {name: a, port: 1, address: h, check: {" + tcp + "}}":                                        "",
		`{"services": [{"name": "a", "port": 1, "address": "h", "check": {"tcp": "h:1", "interval": "10s"}}]}`: "",
	} {
		_, _, warnings, err := input{yaml: text}.load(t)
		got := strings.Join(warnings, "\n")
		if err != nil || (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("loading the config %s:\ngot warnings %s, error %v\nwant the warning %s", text, got, err, want)
		}
	}
}

// Consul's defaults may be intended, so the doctor reports them as a note rather than a finding.
func TestDoctorReportsConsulDefaultsAsNoteNotFinding(t *testing.T) {
	input{yaml: "bind: 127.0.0.1:0\nhttp: {addr: none}\nservices: [{name: a, port: 1, address: h, tags: ['${TAG}'], check: {tcp: 'h:1', interval: 10s}}]"}.load(t) // writes the file
	d := agent.Diagnose(t.Context(), agent.Sources{File: "etc/peer.yaml"})
	findings := fmt.Sprint(d.Findings)
	const text = "Consul's defaults"
	if !strings.Contains(fmt.Sprint(d.Notes), text) || strings.Contains(findings, text) || !strings.Contains(findings, "it has a variable") {
		t.Errorf("Diagnose findings = %s\nnotes = %v\nwant \"Consul's defaults\" only in the notes, and \"it has a variable\" in the findings", findings, d.Notes)
	}
}
