package compat_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/peerhq/peer/testcluster/testredis"
)

// requests are sent in order to one agent, to check its actual behaviour as well as its OpenAPI
// document. LEASE is replaced with the lease that the agent returned most recently.
const requests = `PUT /v1/services/job {"port":81,"check":{"ttl_ms":60000}}
PUT /v1/services/job {"port":81,"weight":-1}
PUT /v1/services/job/pass {"health":"passing","output":"fine"}
PUT /v1/services/nothing/pass {}
PUT /v1/services/job/load {"load":0.5}
PUT /v1/services/job/drain {"draining":true}
DELETE /v1/services/job
DELETE /v1/services/web
GET /
GET /livez
GET /readyz
GET /v1/status
GET /v1/config
GET /v1/logs
GET /v1/events?since=0
GET /v1/keyring
GET /v1/tags
GET /v1/members?state=alive&tag=role:web
GET /v1/members/a
GET /v1/members/nobody
GET /v1/services?eligible=true
GET /v1/services/web
GET /v1/services/nothing
GET /v1/sd/prometheus
GET /v1/next?service=web
GET /v1/next?service=web&format=text
GET /v1/next?service=web&policy=by_key&key=k&explain=true
GET /v1/next?service=nothing
GET /v1/next?policy=nonsense
POST /v1/next/report {"name":"a","service":"web","ok":true}
POST /v1/locks/x {"ttl_ms":60000,"command":"backup","pid":7}
POST /v1/locks/x {"wait_ms":0}
POST /v1/locks/x/renew {"lease":"LEASE"}
POST /v1/locks/x/renew {"lease":"wrong"}
GET /v1/locks
GET /v1/locks/x
GET /v1/locks/free
DELETE /v1/locks/x {"lease":"LEASE"}
POST /v1/locks/y {"ttl_ms":60000}
DELETE /v1/locks/y?force=true
POST /v1/locks/z/hold {}
PUT /v1/drain {"draining":false}
PATCH /v1/tags {"set":{"k":"v"}}
POST /v1/events {"name":"deploy","payload":"v1"}
PUT /v1/log-level {"level":"info"}
POST /v1/reload
POST /v1/members/a/forget
POST /v1/members/nobody/forget
POST /v1/forget-failed
POST /v1/events/wait {"name":"deploy","wait_ms":5000}
POST /v1/locks/pool {"ttl_ms":60000,"slots":2}
POST /v1/locks/pool {"ttl_ms":60000,"slots":3}
GET /v1/locks/pool
POST /v1/locks/pool/release {"lease":"LEASE"}
POST /v1/locks/readers {"ttl_ms":60000,"shared":true}
POST /v1/locks/readers {"wait_ms":0}
POST /v1/locks/readers/release?force=true {}
POST /v1/elections/db/candidates {"id":"c1"}
PUT /v1/elections/db/candidates/nobody {"owned":[]}
GET /v1/shards/nothing
POST /v1/locks/job {"ttl_ms":60000,"resumable":true}
POST /v1/history/job {"lease":"LEASE","outcome":"exited","exit_code":3}
POST /v1/history/job {"lease":"wrong"}
GET /v1/history?limit=1
GET /v1/history/job?per_name=1
GET /v1/history/nothing
DELETE /v1/history/nothing
POST /v1/locks/nightly {"ttl_ms":60000}
POST /v1/history/nightly {"lease":"LEASE","expect_ms":93600000}
GET /v1/next?service=web&service_tag=v1
POST /v1/history/nightly {"lease":"LEASE","outcome":"yielded","stop_cause":"signal"}
POST /v1/services/shop/hold {"port":84}
POST /v1/services/shop/hold {"port":84,"weight":-1}
POST /v1/services/shop/release {"lease":"wrong"}
POST /v1/locks/typo {"ttl":60000}
POST /v1/locks/stubborn {"ttl_ms":60000}
POST /v1/history/stubborn {"lease":"LEASE","outcome":"exited","exit_code":137,"forced_stop":"killed"}`

// shardRequests are sent after requests, while the agent's host owns both shards of mail.
const shardRequests = `GET /v1/shards
GET /v1/shards/mail
GET /v1/next?service=mail&policy=owner&key=anna
GET /v1/next?service=mail&policy=owner`

// consulRequests are sent in order to the Consul API, without a token.
const consulRequests = `PUT /v1/agent/service/register {"ID":"api-1","Name":"api","Port":83,"Check":{"TTL":"1h"}}
PUT /v1/agent/service/register {"Name":"api"}
PUT /v1/agent/check/register {"ID":"disk","Name":"Disk","ServiceID":"api-1","TTL":"1h"}
PUT /v1/agent/check/fail/service:api-1
PUT /v1/agent/check/warn/service:api-1
PUT /v1/agent/check/pass/service:api-1
PUT /v1/agent/check/pass/nothing
PUT /v1/agent/check/update/disk {"Status":"passing"}
GET /v1/agent/service/web
GET /v1/agent/health/service/id/web
GET /v1/agent/health/service/name/web
GET /v1/agent/health/service/name/nothing
PUT /v1/agent/check/deregister/disk
PUT /v1/agent/service/maintenance/api-1?enable=true
PUT /v1/agent/service/deregister/api-1
PUT /v1/agent/service/deregister/nothing
PUT /v1/agent/maintenance?enable=true
GET /v1/kv/key`

// tcpRequests are sent over TCP without a token. There is one for each access level.
const tcpRequests = `GET /v1/members
POST /v1/locks/tcp {}
PUT /v1/services/tcp {"port":82}
POST /v1/members/nobody/forget`

const consulPaths = `/v1/agent/checks /v1/agent/members /v1/agent/self /v1/agent/services
/v1/catalog/datacenters /v1/catalog/node-services/a /v1/catalog/node/a /v1/catalog/nodes
/v1/catalog/service/web /v1/catalog/services /v1/health/checks/web /v1/health/node/a
/v1/health/service/web?passing /v1/health/state/any /v1/status/leader /v1/status/peers`

const dnsQuestions = `A web.service.peer.
A v1.web.service.peer.
SRV web.service.peer.
SRV _web._tcp.service.peer.
A a.node.peer.
A nothing.service.peer.`

func describeHTTP(t *testing.T, p peer) facts {
	f := facts{}
	dir := p.agentDir(t, "tags: {role: web}\nservices: [{name: web, port: 80, tags: [v1], meta: {k: v}}]")
	a := p.start(t, dir, "a", "127.0.0.1", "--redis", "redis://"+testredis.StartAny(t).Addr())
	a.await("GET /readyz")
	a.await("GET /v1/next?service=web")
	a.await("GET /v1/locks")
	offers := f.addOpenAPI(a.await("GET /openapi.json").json)

	for path := range strings.FieldsSeq(consulPaths) {
		if got := a.askConsul("GET " + path); got.status == 200 {
			f.addAnswer("consul GET "+path, got)
			f.addShape("consul GET "+path+" $", got.json, 3)
		}
	}
	for question := range strings.SplitSeq(dnsQuestions, "\n") {
		kind, name, _ := strings.Cut(question, " ")
		client := dns.Client{Timeout: stepTimeout}
		if got, _, err := client.Exchange(new(dns.Msg).SetQuestion(name, dns.StringToType[kind]), a.dns); err == nil {
			f.add("dns "+question, dns.RcodeToString[got.Rcode])
			for _, rr := range got.Answer {
				f.add("dns "+question, strings.TrimPrefix(rr.String(), rr.Header().String()))
			}
		}
	}
	var lease string
	for request := range strings.SplitSeq(requests, "\n") {
		if offers(request) {
			got := a.ask(strings.ReplaceAll(request, "LEASE", lease))
			f.addAnswer("answer to "+request, got)
			if l, ok := at(got.json, "lease").(string); ok {
				lease = l
			}
		}
	}
	if offers("GET /v1/shards") { // shards and Consul API writes were both added in v0.3.0
		for request := range strings.SplitSeq(consulRequests, "\n") {
			got := a.askConsul(request)
			f.addAnswer("consul "+request, got)
			f.addShape("consul "+request+" $", got.json, 2)
		}
		p.runShards(t, a)
		for request := range strings.SplitSeq(shardRequests, "\n") {
			f.addAnswer("answer to "+request, a.ask(request))
		}
	}
	for request := range strings.SplitSeq(tcpRequests, "\n") {
		f.add("answer over TCP to "+request, fmt.Sprint("status ", a.askAt("tcp", a.tcp, request).status))
	}
	metrics := a.await("GET /metrics").text
	if offers("GET /v1/history") {
		metrics = a.metricsWithRuns()
	}
	f.addMetrics(metrics, p.run(t, nil, "help", "metrics").stdout)
	f.addAnswer("answer to POST /v1/leave", a.ask("POST /v1/leave"))
	return f
}

func (f facts) addAnswer(subject string, got answer) {
	f.add(subject, fmt.Sprint("status ", got.status))
	if kind, _, _ := strings.Cut(got.header.Get("Content-Type"), ";"); kind != "" {
		f.add(subject, kind)
	}
	for name := range got.header {
		if strings.HasPrefix(name, "X-Peer-") || strings.HasPrefix(name, "X-Consul-") {
			f.add(subject, "header "+name)
		}
	}
	f.addValues(subject, got.json, "schema", "type")
}

var (
	metricType   = regexp.MustCompile(`(?m)^# TYPE (peer_\w+) (\w+)`)
	metricLabel  = regexp.MustCompile(`[{,](\w+)="`)
	manualMetric = regexp.MustCompile("(?m)^\\| `(peer_\\w+)")
)

// addMetrics adds the metrics that the agent serves and those that the manual lists. Some metrics
// are not served until the event that they count has occurred.
func (f facts) addMetrics(served, manual string) {
	for _, m := range metricType.FindAllStringSubmatch(served, -1) {
		f.add("metric "+m[1], m[2])
		series := regexp.MustCompile(`(?m)^` + m[1] + `(_bucket)?\{.*`).FindString(served)
		for _, label := range metricLabel.FindAllStringSubmatch(series, -1) {
			f.add("metric "+m[1], "label "+label[1])
		}
	}
	for _, m := range manualMetric.FindAllStringSubmatch(manual, -1) {
		f.add("metric "+m[1], "documented")
	}
}

var pathParameter = regexp.MustCompile(`\{\w+\}`)

// addOpenAPI adds the routes in an OpenAPI document. The returned function reports whether a
// request matches one of those routes.
func (f facts) addOpenAPI(root any) (offers func(request string) bool) {
	d := document{root, f}
	var patterns []string
	for path, item := range object(at(root, "paths")) {
		for method, op := range object(item) {
			route := strings.ToUpper(method) + " " + path
			patterns = append(patterns, pathParameter.ReplaceAllString(route, `[^/? ]+`))
			for _, p := range list(at(op, "parameters")) {
				p = d.resolve(p)
				name := fmt.Sprint(at(p, "name"))
				d.addSchema(fmt.Sprintf("parameter %s %s %s", route, at(p, "in"), name), at(p, "schema"), true)
				if at(p, "required") == true {
					f.add("route "+route, requires+name)
				}
			}
			for _, content := range object(at(op, "requestBody", "content")) {
				d.addSchema("field "+route+" request $", at(content, "schema"), true)
			}
			for status, response := range object(at(op, "responses")) {
				f.add("route "+route, "status "+status)
				for kind, content := range object(at(d.resolve(response), "content")) {
					subject := "field " + route + " " + status + " $"
					if kind == "application/problem+json" {
						subject = "field of a problem $" // the same for all routes
					}
					if strings.HasSuffix(kind, "json") {
						d.addSchema(subject, at(content, "schema"), false)
					}
				}
			}
		}
	}
	return regexp.MustCompile(`^(` + strings.Join(patterns, "|") + `)($|[? ])`).MatchString
}

// A document is an OpenAPI document of version 3.0 or 3.1.
type document struct {
	root  any
	facts facts
}

// streamOf matches the description of a stream, for which OpenAPI has no schema.
var streamOf = regexp.MustCompile(`^One (\w+) a line`)

// resolve follows references.
func (d document) resolve(node any) any {
	if ref, ok := at(node, "$ref").(string); ok {
		return d.resolve(at(d.root, strings.Split(ref, "/")[1:]...))
	}
	if m := streamOf.FindStringSubmatch(fmt.Sprint(at(node, "description"))); m != nil {
		return at(d.root, "components", "schemas", m[1])
	}
	return node
}

// addSchema adds the fields of a schema, and reports whether its value may be null. Compatibility
// depends on the direction: a request must not gain required fields, and a response must not lose
// guaranteed fields. Enumerations are skipped because they are constants in agent/api, which
// apidiff compares.
func (d document) addSchema(subject string, schema any, request bool) (nullable bool) {
	schema = d.resolve(schema)
	d.facts.add(subject)
	nullable = at(schema, "nullable") == true
	for _, kind := range append(list(at(schema, "type")), at(schema, "type")) {
		if kind == "null" {
			nullable = true
		} else if kind, ok := kind.(string); ok {
			d.facts.add(subject, kind)
		}
	}
	for _, part := range slices.Concat(list(at(schema, "allOf")), list(at(schema, "oneOf"))) {
		nullable = d.addSchema(subject, part, request) || nullable
	}
	for name, field := range object(at(schema, "properties")) {
		if !d.addSchema(subject+"."+name, field, request) && !request {
			d.facts.add(subject+"."+name, "never null")
		}
		if slices.Contains(list(at(schema, "required")), any(name)) {
			if request {
				d.facts.add(subject, requires+name)
			} else {
				d.facts.add(subject+"."+name, "always present")
			}
		}
	}
	for key, suffix := range map[string]string{"items": "[]", "additionalProperties": ".*"} {
		if inner := object(at(schema, key)); inner != nil {
			d.addSchema(subject+suffix, inner, request)
		}
	}
	return nullable
}
