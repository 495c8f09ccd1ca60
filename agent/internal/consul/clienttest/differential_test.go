package clienttest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/peerhq/peer/internal/testkit/slow"
)

const register = "agent/service/register"

// registrations imitates the requests of the programs that most commonly register with Consul.
var registrations = []string{
	// Spring Cloud, which sends null for every unset field.
	`{"ID":"order-service-8080","Name":"order-service","Tags":[],"Address":"app-1.example.com","Meta":{"secure":"false","group":"eu"},
	  "Port":8080,"EnableTagOverride":null,"Checks":null,"Check":{"Args":null,"Interval":null,"TTL":"1800s","HTTP":null,"Header":null}}`,
	// Registrator.
	`{"ID":"docker-1:shop_web_1:80","Name":"shop-web","Address":"10.1.0.7","Port":32768,"Tags":["v1.2.3","Primary","urlprefix-/shop strip=/shop"]}`,
	"{\"ID\":\"docker-1:shop_web_2:80\",\"Name\":\"shop-web\",\"Address\":\"10.1.0.8\",\"Port\":32769,\"Weights\":{\"Passing\":10,\"Warning\":1}," +
		"\"Tags\":[\"traefik.enable=true\",\"traefik.http.routers.shop.rule=Host(`shop.example.com`) && PathPrefix(`/`)\",\"canary\",\"canary\"]}",
	`{"ID":"docker-1:shop_web_2:80:udp","Name":"shop-web","Address":"10.1.0.8","Port":32769,"Weights":{"Passing":10,"Warning":1},"Tags":["udp"]}`,
	// Nomad.
	`{"ID":"_nomad-task-5f0c1b2e-77aa-4c1d-9e3f-0a1b2c3d4e5f-cache-redis_cache-db","Name":"redis_cache","Port":23456,"Meta":{"external-source":"nomad"},
	  "Checks":[{"CheckID":"_nomad-check-9c1f","Name":"alive","TTL":"1h","Status":"passing"},{"TTL":"1h","Notes":"replication","Status":"warning"}]}`,
	// Patroni, through a Python client: keys in lower case.
	`{"name":"pg-main","id":"pg-main/db1","address":"2001:db8::5","port":5432,"tags":["master","primary"],
	  "check":{"ttl":"30m","DeregisterCriticalServiceAfter":"150m"}}`,
	// Vault, which adds its check later.
	`{"ID":"vault:10.1.0.9:8200","Name":"vault","Address":"10.1.0.9","Port":8200,"Tags":["active","initialized"],"Check":null,"Connect":null}`,
	// A gRPC server, then a config file with snake_case keys and a numeric duration.
	`{"Name":"helloworld.Greeter","Address":"10.1.0.10","Port":50051,"Meta":{"version":"v1.4.0+build.7","empty":""},"Check":{}}`,
	`{"name":"PaymentAPI","port":443,"enable_tag_override":false,"check":{"ttl":3600000000000,"status":"passing","deregister_critical_service_after":"90m"}}`,
	// Free-form names, as a person might type them.
	`{"Name":"shop/db","Port":5433}`,
	`{"Name":"Order Service (EU)","ID":"50% of #1?","Port":8081,"Tags":["größe=XL"],"Check":{"TTL":"1h"}}`,
	`{"Name":"订单服务","Port":8082,"Meta":{"owner":"支付 <pay@example.com>"}}`,
}

// TestAgainstConsulResponsesDifferOnlyAsDocumented sends the same registrations and queries to a real Consul agent and to peer.
// The responses may differ only in the ways listed in ../README.md.
func TestAgainstConsulResponsesDifferOnlyAsDocumented(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	j := newComparer(t)
	for _, r := range registrations {
		j.put(200, register, r)
	}
	j.put(200, "agent/check/register", `{"ID":"vault:10.1.0.9:8200:vault-sealed-check","Name":"Vault Sealed Status","ServiceID":"vault:10.1.0.9:8200","TTL":"1h","Status":"critical"}`)
	j.compareAllReads()

	j.put(200, "agent/check/pass/service:order-service-8080", "")
	j.put(200, "agent/check/pass/service:pg-main/db1", "", "note", "streaming")
	j.put(200, "agent/check/warn/service:50% of #1?", "", "note", "slow")
	j.put(200, "agent/check/update/vault:10.1.0.9:8200:vault-sealed-check", `{"Status":"passing","Output":"Vault Unsealed"}`)
	j.put(200, "agent/check/fail/_nomad-check-9c1f", "")
	j.put(200, "agent/service/maintenance/docker-1:shop_web_1:80", "", "enable", "true", "reason", "new image")
	j.put(200, "agent/service/maintenance/shop/db", "", "enable", "True")
	j.compareAllReads()
	j.filters()

	for _, r := range registrations { // register again, as if the programs had restarted
		j.put(200, register, r)
	}
	j.put(200, "agent/maintenance", "", "enable", "true", "reason", "new kernel")
	j.compareAllReads()

	j.put(200, "agent/maintenance", "", "enable", "false")
	j.put(200, "agent/service/maintenance/shop/db", "", "enable", "false")
	j.put(200, "agent/check/deregister/_nomad-check-9c1f", "")
	j.put(200, register, `{"ID":"vault:10.1.0.9:8200","Name":"vault","Port":8200,"Tags":["standby"]}`, "replace-existing-checks", "true")
	j.put(200, "agent/service/deregister/docker-1:shop_web_1:80", "")
	j.put(200, "agent/service/deregister/pg-main/db1", "")
	j.put(200, register, registrations[1])
	j.compareRejections()
	j.compareAllReads()

	j.compareOtherReads()
	j.changedRegistrations()
	j.mixedInstances()
	j.compareHealthChecks()
	j.compareBlockingQueries()
	j.finish()
}

// noData names the difference in DNS for a service without a matching instance.
var noData = map[string]string{"NOERROR": "DNS: a name that exists, but has no records"}

// compareAllReads compares the responses to every query about the registered services.
func (j *comparer) compareAllReads() {
	for _, path := range []string{
		"agent/services", "agent/checks", "catalog/services", "catalog/nodes", "catalog/node/n1", "catalog/node-services/n1", "health/node/n1", "health/state/any",
	} {
		j.get(path)
	}
	seen := map[string]bool{}
	for _, r := range append(slices.Clone(registrations), `{"Name":"unknown"}`) {
		var s struct {
			ID, Name string
			Tags     []string
		}
		if err := json.Unmarshal([]byte(r), &s); err != nil {
			j.t.Fatal(err)
		}
		id := cmp.Or(s.ID, s.Name)
		j.get("agent/service/" + id)
		j.get("agent/health/service/id/" + id)
		if !seen[s.Name] {
			for _, path := range []string{"agent/health/service/name/", "catalog/service/", "health/service/", "health/checks/"} {
				j.get(path + s.Name)
			}
			j.get("agent/health/service/name/"+s.Name, "format", "text")
			j.get("health/service/"+s.Name, "passing", "")
			j.get("health/service/" + strings.ToUpper(s.Name))
		}
		for _, tag := range s.Tags {
			j.get("health/service/"+s.Name, "tag", strings.ToUpper(tag))
			j.get("catalog/service/"+s.Name, "tag", tag, "tag", s.Tags[0])
		}
		if inDNS(s.Name) && !strings.Contains(s.Name, ".") {
			known := noData
			if s.Name == "unknown" {
				known = nil
			}
			names := []string{s.Name + ".service", strings.ToUpper(s.Name) + ".service.dc1", "_" + s.Name + "._tcp.service"}
			if seen[s.Name] {
				names = nil
			} else {
				j.dig("_"+s.Name+"._tcp.consul.", dns.TypeSRV, known)
			}
			for _, tag := range s.Tags {
				if inDNS(tag) {
					names = append(names, tag+"."+s.Name+".service")
				}
			}
			for _, name := range names {
				for _, kind := range []uint16{dns.TypeA, dns.TypeAAAA, dns.TypeSRV} {
					j.dig(name+".consul.", kind, known)
				}
			}
		}
		seen[s.Name] = true
	}
}

func inDNS(name string) bool {
	return strings.Trim(strings.ToLower(name), "abcdefghijklmnopqrstuvwxyz0123456789-_.") == ""
}

func (j *comparer) filters() {
	for path, filters := range map[string][]string{
		"health/service/shop-web": {
			`Service.Kind != "connect-proxy"`, `Service.Connect.Native == false`, `Service.Proxy.DestinationServiceName == "x"`, `"canary" in Service.Tags`,
			`Checks.Status == critical`, `Service.Port == 32768`, `Node.Meta.zone == "z-n1"`, `Service.Weights.Passing == 10`,
			`Service.ID matches "web_[12]:80$"`,
		},
		"catalog/service/order-service": {`ServiceKind == ""`, `ServiceMeta.secure == false`, `"group" not in ServiceMeta`, `ServiceTags is empty`},
		"agent/services":                {`Kind != "connect-proxy"`, `Meta["external-source"] == nomad`, `Service == vault or Port == 443`},
		"agent/checks":                  {`Status != passing`, `ServiceName == vault`, `Type == ttl`},
		"health/node/n1":                {`CheckID == serfHealth`, `ServiceName == "pg-main"`},
		"catalog/nodes":                 {`Meta.zone != "z-n1"`, `TaggedAddresses.lan_ipv4 == "127.0.0.1"`},
	} {
		for _, f := range filters {
			j.get(path, "filter", f)
		}
	}
	for _, f := range []string{`Service.Colour == red`, `(`} {
		j.expectPeerStatus("an invalid filter", 400, "GET", "health/service/shop-web", "", "filter", f)
	}
}

// compareRejections sends requests that peer rejects. Later reads verify that these requests
// changed nothing.
func (j *comparer) compareRejections() {
	for _, body := range []string{
		``, `[]`, `{"Port":1}`, `{"Name":"x","Port":"80"}`, `{"Name":"x","Port":1,"Chekc":{"TTL":"1s"}}`, `{"Name":"x","Port":1,"Address":"0.0.0.0"}`,
		`{"Name":"x","Port":1,"Weights":{"Passing":0,"Warning":1}}`, `{"Name":"x","Port":1,"Meta":{"a b":"c"}}`,
		`{"Name":"x","Port":1,"Check":{"TTL":"soon"}}`, `{"Name":"x","Port":1,"Check":{"TTL":"1h","Status":"fine"}}`,
		`{"Name":"x","Port":1,"Checks":[{"TTL":"1h"},{"Name":"empty"}]}`,
		`{"Name":"x","Port":1,"Check":{"TCP":"` + j.peer.http + `"}}`,
		`{"Name":"x","Port":1,"Check":{"TCP":"` + j.peer.http + `","Interval":"1s","TTL":"1h"}}`,
	} {
		j.put(400, register, body)
	}
	j.put(400, "agent/check/register", `{"ServiceID":"shop/db","TTL":"1h"}`)
	j.put(400, "agent/check/update/service:PaymentAPI", `{"Status":"fine"}`)
	j.put(400, "agent/check/update/service:PaymentAPI", `{}`)
	j.put(400, "agent/service/maintenance/shop/db", "")
	j.put(400, "agent/maintenance", "", "enable", "perhaps")
	j.put(404, "agent/service/maintenance/unknown", "", "enable", "true")
	j.put(405, "catalog/services", "")
	j.expectPeerStatus("", 405, "GET", "agent/service/deregister/shop/db", "")
	j.expectPeerStatus("", 405, "POST", register, `{"Name":"x","Port":1}`)

	for _, path := range []string{"service/deregister/unknown", "service/deregister/shop-web", "check/deregister/unknown", "check/pass/unknown"} {
		j.expectPeerStatus("an unknown ID in a write", 404, "PUT", "agent/"+path, "")
	}
	j.expectPeerStatus("an unknown ID in a write", 404, "PUT", "agent/check/register", `{"Name":"c","ServiceID":"unknown","TTL":"1h"}`)

	// Consul accepts most of these registrations, so they must be removed afterwards.
	for _, tt := range []struct{ name, rest string }{
		{"a service without a port", `"Tags":["worker"]`},
		{"sizes", `"Port":1,"Tags":["` + strings.Repeat("t", 8193) + `"]`},
		{"sizes", `"Port":1,"Meta":{"k":"` + strings.Repeat("v", 257) + `"}`},
		{"sizes", `"Port":1,"Check":{"TTL":"25h"}`},
		{"script and Docker checks", `"Port":1,"Checks":[{"TTL":"1h"},{"Args":["true"],"Interval":"1h"}]`},
		{"other kinds of check, and Body", `"Port":1,"Check":{"AliasService":"vault"}`},
		{"other kinds of check, and Body", `"Port":1,"Check":{"HTTP":"http://` + j.peer.http + `","Method":"POST","Body":"{}","Interval":"1h"}`},
		{"Connect", `"Port":1,"Connect":{"Native":true}`},
		{"Connect", `"Port":1,"Kind":"connect-proxy","Proxy":{"DestinationServiceName":"vault"}`},
	} {
		j.expectPeerStatus(tt.name, 400, "PUT", register, `{"Name":"x",`+tt.rest+`}`)
		j.consul.do(j.t, "PUT", "agent/service/deregister/x", nil, "")
	}
	j.put(200, register, `{"Name":"x","Port":1,"Weights":{"Passing":1001,"Warning":1}}`) // peer lowers the weight
	j.put(200, "agent/service/deregister/x", "")
	j.expectPeerStatus("a check without ServiceID", 400, "PUT", "agent/check/register", `{"Name":"disk","TTL":"1h"}`)
	j.consul.do(j.t, "PUT", "agent/check/deregister/disk", nil, "")

	j.put(200, register, `{"ID":"x","Name":"x","Port":1,"Check":{"CheckID":"alive","TTL":"1h"}}`)
	j.expectPeerStatus("an ID already used by another service", 409, "PUT", register, `{"ID":"x","Name":"y","Port":1}`)
	j.expectPeerStatus("an ID already used by another service", 409, "PUT", register, `{"ID":"y","Name":"y","Port":1,"Check":{"CheckID":"alive","TTL":"1h"}}`)
	j.put(200, "agent/service/deregister/x", "")
	j.consul.do(j.t, "PUT", "agent/service/deregister/y", nil, "")

	const declined = "key-value store, sessions, ACLs, prepared queries, events"
	j.expectPeerStatus(declined, 501, "PUT", "kv/config/app", "v")
	j.expectPeerStatus(declined, 501, "PUT", "session/create", "{}")
	for _, path := range []string{"kv/config/app", "acl/tokens", "query", "event/list"} {
		j.expectPeerStatus(declined, 501, "GET", path, "")
	}
	j.expectPeerStatus("Connect", 501, "GET", "health/connect/vault", "")
	j.expectPeerStatus("writes to /v1/catalog", 501, "PUT", "catalog/deregister", `{"Node":"elsewhere"}`)
	j.expectPeerStatus("other paths", 404, "GET", "coordinate/nodes", "")
	j.expectPeerStatus("other paths", 404, "GET", "agent/metrics", "")
}

// groupAs returns a rename function for getAs that reports differences under a single name. A
// difference in the status, or in the value of a field listed in keep, retains its own name.
func groupAs(name string, keep ...string) func(string) string {
	return func(found string) string {
		if found == "other status" || slices.Contains(keep, strings.TrimPrefix(found, "other value of ")) {
			return found
		}
		return name
	}
}

// compareOtherReads compares the node and agent endpoints, and the handling of query parameters.
func (j *comparer) compareOtherReads() {
	for _, path := range []string{
		"catalog/datacenters", "catalog/node/N1", "catalog/node/unknown", "catalog/node-services/unknown", "health/node/unknown",
		"health/state/critical", "health/state/unknown", "health/service/", "catalog/service/", "health/service/vault/", "nothing",
	} {
		j.get(path)
	}
	for _, query := range [][]string{
		{"dc", "dc1"},
		{"dc", "dc2"},
		{"stale", ""},
		{"consistent", ""},
		{"cached", ""},
		{"near", "_agent"},
		{"near", "unknown"},
		{"unknown", "1"},
		{"node-meta", "zone:z-n1"},
		{"node-meta", "zone:other"},
		{"node-meta", "zone"},
		{"passing", "false"},
		{"passing", "perhaps"},
		{"index", "x"},
		{"index", "1", "wait", "1ms"},
		{"wait", "soon"},
		{"tag", "unknown"},
	} {
		j.get("health/service/shop-web", query...)
	}
	const self = "/v1/agent/self and members"
	j.getAs(groupAs(self, "Config", "Datacenter", "NodeName", "NodeID", "Member", "Name", "Addr", "Status", "Meta"), "agent/self")
	j.getAs(groupAs(self, "", "Name", "Addr", "Status"), "agent/members")
	j.getAs(groupAs("/v1/status/leader and peers"), "status/leader")
	j.getAs(groupAs("/v1/status/leader and peers"), "status/peers")

	for _, name := range []string{"n1.node", "N1.node.dc1", "unknown.node", "0a010007.addr.dc1", "unknown"} {
		j.dig(name+".consul.", dns.TypeA, nil)
	}
	j.dig("_shop-web._canary.service.consul.", dns.TypeSRV, nil)
	j.dig("7.0.1.10.in-addr.arpa.", dns.TypePTR, nil)
	for _, name := range []string{"helloworld.Greeter.service.consul.", "_shop-web._primary.consul."} {
		const more = "DNS: a service name with dots, or an A query for _NAME._tcp"
		j.dig(name, dns.TypeA, map[string]string{"NOERROR, A 10.1.0.10": more, "NOERROR, A 10.1.0.7": more})
	}
	j.dig("service.consul.", dns.TypeA, noData)
	j.dig("vault.service.dc2.consul.", dns.TypeA, map[string]string{"NXDOMAIN": "DNS: another datacenter"})
	j.dig("n1.node.consul.", dns.TypeTXT, map[string]string{"NOERROR": "DNS: TXT records of a node"})
	j.dig("_vault._udp.service.consul.", dns.TypeSRV, map[string]string{"NOERROR, SRV 1 8200 n1.node.consul. A 127.0.0.1": "DNS: _NAME._udp"})
}

// changedRegistrations compares registrations that both agents accept but peer returns in modified
// form.
func (j *comparer) changedRegistrations() {
	const ignored = "EnableTagOverride, Weights.Warning"
	for _, tt := range []struct{ name, rest string }{
		{ignored, `"EnableTagOverride":true`},
		{ignored, `"Weights":{"Passing":1,"Warning":0}`},
		{"an empty tag, or a tag with surrounding spaces", `"Tags":["a"," b",""]`},
	} {
		j.put(200, register, `{"Name":"x","Port":1,`+tt.rest+`}`)
		j.getAs(groupAs(tt.name, "ID", "Service", "Port", "Passing"), "agent/services", "filter", "ID == x")
		j.put(200, "agent/service/deregister/x", "")
	}
	// Register the way kratos and go-micro do. The filters match only if the agent has kept the
	// tagged address.
	j.put(200, register, `{"Name":"x","Port":1,"Tags":["a","`+strings.Repeat("9c", 200)+`","z"],"TaggedAddresses":{"grpc":{"Address":"grpc://10.1.0.7:1","Port":1}}}`)
	j.get("health/service/x", "filter", `Service.TaggedAddresses.grpc.Address == "grpc://10.1.0.7:1"`)
	j.get("catalog/service/x", "filter", "ServiceTaggedAddresses.grpc.Port == 1")
	j.put(200, "agent/service/deregister/x", "")

	j.put(200, register, `{"Name":"Vault","Port":1}`)
	j.getAs(groupAs("two services whose names differ only in case"), "catalog/service/Vault")
	j.put(200, "agent/service/deregister/Vault", "")
}

// mixedInstances compares DNS responses for services whose instances differ in health or in the
// type of address.
func (j *comparer) mixedInstances() {
	j.put(200, register, `{"Name":"tired","ID":"tired-1","Address":"10.2.0.1","Port":1,"Check":{"TTL":"1h","Status":"passing"}}`)
	j.put(200, register, `{"Name":"tired","ID":"tired-2","Address":"10.2.0.2","Port":1,"Check":{"TTL":"1h","Status":"warning"}}`)
	j.get("health/service/tired")
	j.dig("tired.service.consul.", dns.TypeA, map[string]string{"NOERROR, A 10.2.0.1": "DNS: an instance whose check warns"})

	j.put(200, register, `{"Name":"named","ID":"named-1","Address":"10.2.0.3","Port":1}`)
	j.put(200, register, `{"Name":"named","ID":"named-2","Address":"db.example.com","Port":1}`)
	j.put(200, register, `{"Name":"alias","Address":"named.service.consul","Port":2}`)
	j.get("health/service/alias")
	for _, name := range []string{"named.service.consul.", "alias.service.consul."} {
		j.dig(name, dns.TypeA, nil)
		j.dig(name, dns.TypeSRV, nil)
	}
}

// compareHealthChecks has both agents check the same servers, and compares the results.
func (j *comparer) compareHealthChecks() {
	other := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer other.Close()
	app := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		user, password, _ := r.BasicAuth()
		switch path := r.URL.Path; {
		case path == "/busy":
			w.WriteHeader(http.StatusTooManyRequests)
		case path == "/moved":
			http.Redirect(w, r, "/up", http.StatusFound)
		case path == "/elsewhere":
			http.Redirect(w, r, other.URL, http.StatusFound)
		case path == "/up", path == "/post" && r.Method == http.MethodPost && r.Header.Get("X-Key") == "k", path == "/login" && user+":"+password == "u:p":
		default:
			w.WriteHeader(http.StatusInternalServerError)
		}
	})
	plain := httptest.NewServer(app)
	secure := httptest.NewTLSServer(app)
	defer plain.Close()
	defer secure.Close()
	_, port, _ := net.SplitHostPort(plain.Listener.Addr().String())
	probes := []struct{ name, check, want, differs string }{
		{"up", `"HTTP":"` + plain.URL + `/up","Header":{},"TLSSkipVerify":true`, "passing", ""},
		{"busy", `"HTTP":"` + plain.URL + `/busy"`, "warning", ""},
		{"down", `"HTTP":"` + plain.URL + `/down","Status":"passing"`, "critical", ""},
		{"moved", `"HTTP":"` + plain.URL + `/moved"`, "passing", ""},
		{"post", `"HTTP":"` + plain.URL + `/post","Method":"POST","Header":{"x-key":["k"]}`, "passing", ""},
		{"login", `"HTTP":"http://u:p@127.0.0.1:` + port + `/login"`, "passing", ""},
		{"tls", `"HTTP":"` + secure.URL + `/up","TLSSkipVerify":true`, "passing", ""},
		{"tcp", `"TCP":":` + port + `","Method":"GET"`, "passing", ""},
		{"elsewhere", `"HTTP":"` + plain.URL + `/elsewhere","Status":"passing"`, "critical", "a check that is redirected to another host or port"},
	}
	for _, p := range probes {
		j.put(200, register, fmt.Sprintf(`{"Name":%q,"Port":1,"Check":{%s,"Interval":"1s","Timeout":"1m"}}`, p.name, p.check))
	}
	for _, p := range probes {
		j.ask("reads", "the check "+p.name, func(found differences) {
			_, theirs := j.consul.do(j.t, "GET", "agent/health/service/id/"+p.name, params("format", "text"), "")
			_, ours := j.peer.do(j.t, "GET", "agent/health/service/id/"+p.name, params("format", "text"), "")
			if ours != p.want {
				found["not "+p.want] = ours
			} else if theirs != ours {
				found[cmp.Or(p.differs, "other result")] = theirs
			}
		})
	}
	j.expectPeerStatus("a status update for a non-TTL check", 409, "PUT", "agent/check/pass/service:up", "")
}
