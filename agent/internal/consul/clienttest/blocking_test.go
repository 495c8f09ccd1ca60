package clienttest

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/peerhq/peer/agent"
)

// blockingRoutes lists the routes that support blocking queries, with and without parameters that
// filter the response. If a change affects a route's subject and wakes the query in Consul, it must
// also wake the query in peer.
var blockingRoutes = []struct{ path, subject string }{
	{"catalog/services?", "all"},
	{"catalog/services?node-meta=zone:z-n1", "all"},
	{"catalog/nodes?", "all"},
	{"catalog/nodes?node-meta=zone:z-n1", "all"},
	{"health/state/any?", "all"},
	{"health/state/passing?", "all"},
	{"health/state/critical?", "all"},
	{"catalog/service/web?", "web"},
	{"catalog/service/web?tag=v2", "web"},
	{"health/service/web?", "web"},
	{"health/service/web?passing", "web"},
	{"health/service/web?tag=v2", "web"},
	{"health/service/web?filter=Service.Port==1", "web"},
	{"health/checks/web?", "web"},
	{"catalog/node/n1?", "n1"},
	{"catalog/node/n1?filter=Port==1", "n1"},
	{"catalog/node-services/n1?", "n1"},
	{"health/node/n1?", "n1"},
}

// waitFor sends a blocking query and returns the response's index, or 0 on error.
func (e endpoint) waitFor(ctx context.Context, path string, index uint64, wait string) uint64 {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprintf("http://%s/v1/%s&index=%d&wait=%s", e.http, path, index, wait), nil)
	if err != nil {
		return 0
	}
	req.Header.Set("X-Consul-Token", token)
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0
	}
	defer res.Body.Close()
	_, _ = io.Copy(io.Discard, res.Body) // drain the body so that the connection is reused
	index, _ = strconv.ParseUint(res.Header.Get("X-Consul-Index"), 10, 64)
	return index
}

// compareWakeups compares, for each blocking route, whether change wakes a blocking query.
// touches lists the subjects of the change. A query counts as woken if the index has increased,
// so the result does not depend on timing.
func (j *comparer) compareWakeups(what, touches string, change func()) {
	j.t.Helper()
	ctx, cancel := context.WithCancel(j.t.Context())
	defer cancel()
	type wait struct {
		theirs, ours uint64
		ended        chan uint64
	}
	var waits []wait
	for _, r := range blockingRoutes {
		w := wait{j.consul.waitFor(ctx, r.path, 0, "1ms"), j.peer.waitFor(ctx, r.path, 0, "1ms"), make(chan uint64, 1)}
		if w.theirs == 0 || w.ours == 0 {
			j.t.Fatalf("GET %s: Consul returned index %d and the peer agent index %d, want both nonzero", r.path, w.theirs, w.ours)
		}
		go func() { w.ended <- j.peer.waitFor(ctx, r.path, w.ours, "1m") }()
		waits = append(waits, w)
	}
	change()
	for i, r := range blockingRoutes {
		w := waits[i]
		var ours bool
		j.ask("waits", what+": "+r.path, func(found differences) {
			theirs := j.consul.waitFor(ctx, r.path, w.theirs, "1ms") > w.theirs
			ours = j.peer.waitFor(ctx, r.path, w.ours, "1ms") > w.ours
			switch {
			case theirs == ours:
			case ours:
				found["a blocking query, after a change that would not wake it in Consul"] = ""
			case touches == "":
				found["a blocking query, when a check changes but the instance's health does not"] = ""
			case r.subject == "all" || slices.Contains(strings.Fields(touches), r.subject):
				found["a wait that only Consul ends"] = ""
			default:
				found["a blocking query for one service or node, when another changes"] = ""
			}
		})
		if ours && <-w.ended <= w.ours {
			j.t.Errorf("%s: %s: the index increased, but the blocked query did not return the new index", what, r.path)
		}
	}
}

// compareBlockingQueries tests each kind of change against each blocking route. It starts fresh
// agents, so that health checks from earlier steps cannot wake the queries.
func (j *comparer) compareBlockingQueries() {
	quiet := newComparer(j.t)
	quiet.listed = j.listed
	quiet.changesOfOneNode()
	quiet.changesOfAnotherNode()
	j.t.Logf("%d waits compared", quiet.asked["waits"])
}

func (j *comparer) changesOfOneNode() {
	const web, db, node, unseen = "web n1", "db n1", "web db n1", ""
	const checked = `{"Name":"web","ID":"c","Check":{"TTL":"1h","Status":"passing"},`
	for _, c := range []struct{ what, touches, path, body string }{
		{"the first instance", web, register, `{"Name":"web","ID":"a","Port":1}`},
		{"a second instance", web, register, `{"Name":"web","ID":"b","Port":2}`},
		{"the same registration", web, register, `{"Name":"web","ID":"b","Port":2}`},
		{"another port", web, register, `{"Name":"web","ID":"b","Port":3}`},
		{"another address", web, register, `{"Name":"web","ID":"b","Port":3,"Address":"10.0.0.1"}`},
		{"a tag", web, register, `{"Name":"web","ID":"b","Port":3,"Address":"10.0.0.1","Tags":["v1"]}`},
		{"meta", web, register, `{"Name":"web","ID":"b","Port":3,"Address":"10.0.0.1","Tags":["v1"],"Meta":{"k":"v"}}`},
		{"a weight", web, register, `{"Name":"web","ID":"b","Port":3,"Address":"10.0.0.1","Tags":["v1"],"Meta":{"k":"v"},"Weights":{"Passing":5,"Warning":1}}`},
		{"an instance goes", web, "agent/service/deregister/b", ""},
		{"an instance with a check", web, register, checked + `"Port":4}`},
		{"another port with a check", web, register, checked + `"Port":5}`},
		{"a check warns", web, "agent/check/warn/service:c", ""},
		{"a check fails", web, "agent/check/fail/service:c", ""},
		{"a second check", unseen, "agent/check/register", `{"ID":"second","Name":"second","ServiceID":"c","TTL":"1h"}`},
		{"the second check passes", unseen, "agent/check/pass/second", ""},
		{"the second check goes", unseen, "agent/check/deregister/second", ""},
		{"a check passes", web, "agent/check/pass/service:c", ""},
		{"a check passes again", web, "agent/check/pass/service:c", ""},
		{"a first check", web, "agent/check/register", `{"ID":"first","Name":"first","ServiceID":"a","TTL":"1h"}`},
		{"the only check goes", web, "agent/check/deregister/first", ""},
		{"maintenance of an instance", web, "agent/service/maintenance/a?true", ""},
		{"its end", web, "agent/service/maintenance/a?false", ""},
		{"maintenance of the node", node, "agent/maintenance?true", ""},
		{"its end", node, "agent/maintenance?false", ""},
		{"another service", db, register, `{"Name":"db","Port":6,"Check":{"TTL":"1h"}}`},
		{"its check passes", db, "agent/check/pass/service:db", ""},
		{"it goes", db, "agent/service/deregister/db", ""},
		{"an instance with a check goes", web, "agent/service/deregister/c", ""},
		{"the last instance goes", web, "agent/service/deregister/a", ""},
	} {
		var query []string
		path, enable, ok := strings.Cut(c.path, "?")
		if ok {
			query = []string{"enable", enable}
		}
		j.compareWakeups(c.what, c.touches, func() { j.put(200, path, c.body, query...) })
	}
}

// changesOfAnotherNode starts and stops a second peer agent. To simulate the same node in Consul,
// it makes the catalog writes that Consul's leader would make.
func (j *comparer) changesOfAnotherNode() {
	var seed string
	if _, body := j.peer.do(j.t, "GET", "status/leader", nil, ""); json.Unmarshal([]byte(body), &seed) != nil {
		j.t.Fatalf("GET status/leader = %s, want a JSON string", body)
	}
	write := func(path, body string, present bool) {
		if status, answer := j.consul.do(j.t, "PUT", path, nil, body); status != http.StatusOK {
			j.t.Fatalf("PUT %s at Consul = %d %s, want 200", path, status, answer)
		}
		if !eventually(func() bool {
			_, nodes := j.peer.do(j.t, "GET", "catalog/nodes", nil, "")
			_, instances := j.peer.do(j.t, "GET", "catalog/service/web", nil, "")
			return strings.Contains(nodes, `"n2"`) == present && strings.Contains(instances, `"n2"`) == present
		}) {
			j.t.Fatalf("peer's catalog never showed the equivalent of %s", path)
		}
	}
	var second *agent.Agent
	j.compareWakeups("a node joins", "web n2", func() {
		second = startWith(j.t, "n2", func(c *agent.Config) {
			c.Cluster = "dc1"
			c.Join = []string{seed}
			c.Services = []agent.ServiceConfig{{Name: "web", Addr: "10.0.0.2", Port: 7}}
		})
		write("catalog/register", `{"Node":"n2","Address":"127.0.0.1","Service":{"Service":"web","Address":"10.0.0.2","Port":7},
			"Check":{"CheckID":"serfHealth","Name":"Serf Health Status","Status":"passing"}}`, true)
	})
	j.compareWakeups("a node leaves", "web n2", func() {
		if err := second.Stop(j.t.Context()); err != nil {
			j.t.Fatal(err)
		}
		write("catalog/deregister", `{"Node":"n2"}`, false)
	})
}
