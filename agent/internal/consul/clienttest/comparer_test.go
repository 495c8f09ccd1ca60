package clienttest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// endpoint holds the addresses of a Consul agent or a peer agent.
type endpoint struct{ http, dns string }

// do sends a request for path, relative to /v1/. It escapes path the way Consul's Go client does.
func (e endpoint) do(t *testing.T, method, path string, query url.Values, body string) (int, string) {
	t.Helper()
	u := url.URL{Scheme: "http", Host: e.http, Path: "/v1/" + path, RawQuery: query.Encode()}
	req, err := http.NewRequestWithContext(t.Context(), method, u.String(), strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("X-Consul-Token", token)
	return send(req)
}

// send returns the response's status and body, or 0 and the error message.
func send(req *http.Request) (int, string) {
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer res.Body.Close()
	answer, err := io.ReadAll(res.Body)
	if err != nil {
		return 0, err.Error()
	}
	return res.StatusCode, string(answer)
}

// comparer sends the same requests to Consul and to peer, and compares the responses. Each
// difference has a name, and ../README.md must list exactly the differences that the test finds.
type comparer struct {
	t            *testing.T
	consul, peer endpoint
	listed       map[string]bool // whether each difference in ../README.md has been seen
	asked        map[string]int  // number of requests of each kind
}

// newComparer starts both agents on loopback, as the node n1 of the datacenter dc1.
func newComparer(t *testing.T) *comparer {
	program, err := exec.LookPath("consul")
	if err != nil {
		testenv.Unavailable(t, "consul", "no consul to compare with: install it to run this test")
	}
	a := startWith(t, "n1", withToken(t), func(c *agent.Config) {
		c.Cluster = "dc1"
		c.DNS.Addr = "127.0.0.1:0"
		c.DNS.Domain = "consul"
	})
	j := &comparer{t: t, peer: endpoint{a.ConsulAddr(), a.DNSAddr()}, listed: listedDifferences(t), asked: map[string]int{}}
	var self struct{ Config struct{ NodeID string } }
	if _, body := j.peer.do(t, "GET", "agent/self", nil, ""); json.Unmarshal([]byte(body), &self) != nil {
		t.Fatalf("GET agent/self = %s, want valid JSON", body)
	}

	httpPort := testenv.FreePort()
	dnsPort := testenv.FreePort()
	j.consul = endpoint{"127.0.0.1:" + httpPort, "127.0.0.1:" + dnsPort}
	log, err := os.Create(filepath.Join(t.TempDir(), "consul.log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	cmd := exec.CommandContext(t.Context(), program, "agent", "-dev", "-bind=127.0.0.1", "-client=127.0.0.1", "-log-level=warn",
		"-node=n1", "-node-id="+self.Config.NodeID, "-node-meta=zone:z-n1",
		"-hcl=disable_update_check = true", "-hcl=connect { enabled = false }",
		fmt.Sprintf("-hcl=ports { http = %s, dns = %s, serf_lan = %s, server = %s, serf_wan = -1, grpc = -1 }",
			httpPort, dnsPort, testenv.FreePort(), testenv.FreePort()))
	cmd.Stdout = log
	cmd.Stderr = log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // Consul is killed when the test ends
	if !eventually(func() bool {
		_, body := j.consul.do(t, "GET", "health/service/consul", nil, "")
		return strings.Contains(body, "z-n1") && strings.Contains(body, "serfHealth")
	}) {
		out, _ := os.ReadFile(log.Name())
		t.Fatalf("consul does not start: %s", out)
	}
	return j
}

// eventually reports whether ok becomes true within a minute.
func eventually(ok func() bool) bool {
	return testenv.Poll(time.Minute, 20*time.Millisecond, ok)
}

// listedDifferences returns the names in the first column of ../README.md's table. A cell such as
// "no field `A`, `B`" has the names "no field A" and "no field B".
func listedDifferences(t *testing.T) map[string]bool {
	page, err := os.ReadFile("../README.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(page), "\n## Differences\n")
	_, table, ok := strings.Cut(table, "---|\n")
	if !ok {
		t.Fatal("../README.md has no table of differences")
	}
	table, _, _ = strings.Cut(table, "\n\n")
	names := map[string]bool{}
	for row := range strings.Lines(table) {
		cell := strings.TrimSpace(strings.Split(row, "|")[1])
		parts := strings.Split(cell, "`")
		if parts[0] != "no field " && parts[0] != "other value of " {
			names[strings.Join(parts, "")] = false
			continue
		}
		for i := 1; i < len(parts); i += 2 {
			names[parts[0]+parts[i]] = false
		}
	}
	return names
}

// differences maps the name of each difference between two responses to an example.
type differences map[string]string

// ask counts a request and calls compare to find the differences between the two responses.
// Consul's catalog lags behind its agent, so a read fails only if an unlisted difference persists.
func (j *comparer) ask(kind, question string, compare func(differences)) {
	j.t.Helper()
	j.asked[kind]++
	var found differences
	eventually(func() bool {
		found = differences{}
		compare(found)
		return kind == "writes" || j.t.Failed() || !slices.ContainsFunc(slices.Collect(maps.Keys(found)), func(name string) bool {
			_, listed := j.listed[name]
			return !listed
		})
	})
	for name, example := range found {
		if _, listed := j.listed[name]; listed {
			j.listed[name] = true
		} else {
			j.t.Errorf("%s: the response differs from Consul's in %q, which ../README.md's table of differences does not list; example: %s", question, name, example)
		}
	}
}

// finish fails the test if ../README.md lists a difference that was never seen.
func (j *comparer) finish() {
	for name, occurred := range j.listed {
		if !occurred {
			j.t.Errorf("../README.md lists %q as a difference from Consul, but no response showed it", name)
		}
	}
	j.t.Logf("%d questions: %d writes, %d HTTP reads, %d DNS queries; %d listed differences",
		j.asked["writes"]+j.asked["reads"]+j.asked["dns"], j.asked["writes"], j.asked["reads"], j.asked["dns"], len(j.listed))
}

// params builds query parameters from alternating keys and values.
func params(pairs ...string) url.Values {
	v := url.Values{}
	for pair := range slices.Chunk(pairs, 2) {
		v.Add(pair[0], pair[1])
	}
	return v
}

// put sends a PUT request to both agents and expects the given status from each.
func (j *comparer) put(status int, path, body string, query ...string) {
	j.t.Helper()
	j.expectPeerStatus("", status, "PUT", path, body, query...)
}

// expectPeerStatus sends a request to both agents and expects status from peer. If Consul returns
// another status, the difference is recorded under name.
func (j *comparer) expectPeerStatus(name string, status int, method, path, body string, query ...string) {
	j.t.Helper()
	kind := "writes"
	if method == "GET" {
		kind = "reads"
	}
	j.ask(kind, method+" "+path+" "+body, func(found differences) {
		theirs, theirBody := j.consul.do(j.t, method, path, params(query...), body)
		ours, ourBody := j.peer.do(j.t, method, path, params(query...), body)
		example := fmt.Sprintf("Consul %d %s, peer %d %s", theirs, theirBody, ours, ourBody)
		if ours != status {
			found[fmt.Sprint("a status other than ", status)] = example
		} else if theirs != ours {
			found[cmp.Or(name, "other status")] = example
		}
	})
}

// get compares the status and the body of a read.
func (j *comparer) get(path string, query ...string) {
	j.t.Helper()
	j.getAs(func(name string) string { return name }, path, query...)
}

// getAs is like get, but passes the name of each difference through rename.
func (j *comparer) getAs(rename func(string) string, path string, query ...string) {
	j.t.Helper()
	j.ask("reads", fmt.Sprint("GET ", path, " ", query), func(found differences) {
		theirs, theirBody := j.consul.do(j.t, "GET", path, params(query...), "")
		ours, ourBody := j.peer.do(j.t, "GET", path, params(query...), "")
		var a, b any
		d := differences{}
		switch {
		case theirs != ours:
			d["other status"] = fmt.Sprintf("Consul %d %s, peer %d %s", theirs, theirBody, ours, ourBody)
		case json.Unmarshal([]byte(theirBody), &a) != nil: // plain text; error messages may differ
			if slices.Contains([]int{200, 429, 503}, ours) && theirBody != ourBody {
				d["other text"] = fmt.Sprintf("Consul %q, peer %q", theirBody, ourBody)
			}
		case json.Unmarshal([]byte(ourBody), &b) != nil:
			d["no JSON"] = ourBody
		default:
			a = d.withoutServer(a)
			if strings.HasPrefix(path, "health/") {
				a = d.foldChecks(a)
			}
			d.compare("", a, b, path == "catalog/services")
		}
		for name, example := range d {
			found[rename(name)] = example
		}
	})
}

// withoutServer removes the "consul" service, under which Consul registers its own servers.
func (d differences) withoutServer(doc any) any {
	isServer := func(x any) bool {
		m, _ := x.(map[string]any)
		return m["Service"] == "consul"
	}
	switch doc := doc.(type) {
	case []any:
		return slices.DeleteFunc(doc, isServer)
	case map[string]any:
		if _, ok := doc["consul"]; ok && doc["Config"] == nil {
			d["the service consul"] = ""
			delete(doc, "consul")
		}
		if services, ok := doc["Services"]; ok {
			doc["Services"] = d.withoutServer(services)
		}
	}
	return doc
}

// foldChecks merges each instance's checks in a list into a single check with the worst status.
func (d differences) foldChecks(doc any) any {
	list, _ := doc.([]any)
	var out []any
	folded := map[any]map[string]any{}
	rank := func(c map[string]any) int { return slices.Index([]any{"passing", "warning", "critical"}, c["Status"]) }
	for _, x := range list {
		c, _ := x.(map[string]any)
		if c["Checks"] != nil {
			c["Checks"] = d.foldChecks(c["Checks"])
		} else if c["ServiceID"] != "" && c["Type"] != "maintenance" {
			d["the checks of an instance, in /v1/health"] = ""
			if first := folded[c["ServiceID"]]; first != nil {
				if rank(c) > rank(first) {
					first["Status"] = c["Status"]
				}
				continue
			}
			c["CheckID"], c["Name"] = fmt.Sprint("service:", c["ServiceID"]), fmt.Sprintf("Service '%s' check", c["ServiceName"])
			c["Notes"] = ""
			c["Output"] = ""
			c["Type"] = ""
			folded[c["ServiceID"]] = c
		}
		out = append(out, c)
	}
	return out
}

// compare records the differences between a (from Consul) and b (from peer), the two values of the
// field named key. A missing field equals an empty field, because clients decode both the same way.
// Order matters only in lists of strings. If sets is true, order never matters, and a missing field
// counts as a difference.
func (d differences) compare(key string, a, b any, sets bool) {
	example := func() string { return fmt.Sprintf("Consul %v, peer %v", a, b) }
	ma, _ := a.(map[string]any)
	mb, _ := b.(map[string]any)
	la, _ := a.([]any)
	lb, _ := b.([]any)
	switch {
	case ma != nil && mb != nil:
		for k := range mb {
			if _, ok := ma[k]; !ok && (sets || !empty(mb[k])) {
				d["further field "+k] = example()
			}
		}
		for k := range ma {
			if _, ok := mb[k]; ok {
				d.compare(k, ma[k], mb[k], sets)
			} else if sets || !empty(ma[k]) {
				d["no field "+k] = example()
			}
		}
	case len(la) > 0 && len(la) == len(lb):
		if _, strs := la[0].(string); sets || !strs {
			byID := func(x, y any) int { return strings.Compare(identity(x), identity(y)) }
			slices.SortFunc(la, byID)
			slices.SortFunc(lb, byID)
		}
		for i := range la {
			d.compare(key, la[i], lb[i], sets)
		}
	case !reflect.DeepEqual(a, b) && !(empty(a) && empty(b)):
		d["other value of "+key] = example()
	}
}

func identity(x any) string {
	m, ok := x.(map[string]any)
	if !ok {
		return fmt.Sprint(x)
	}
	if service, ok := m["Service"].(map[string]any); ok {
		m = service
	}
	return fmt.Sprint(cmp.Or(m["CheckID"], m["ServiceID"], m["ID"]))
}

func empty(x any) bool {
	switch x := x.(type) {
	case []any:
		return len(x) == 0
	case map[string]any:
		return !slices.ContainsFunc(slices.Collect(maps.Values(x)), func(v any) bool { return !empty(v) })
	}
	return x == nil || x == "" || x == false || x == 0.0 || x == "0s"
}

// dnsAnswer is what a client learns from DNS.
type dnsAnswer struct {
	text    string // the response code and sorted records; SRV records include the target's address
	weights string // the weights of the SRV records
	withDC  bool   // whether any target name includes the datacenter
}

func (e endpoint) lookup(name string, kind uint16) (out dnsAnswer) {
	m, _, err := (&dns.Client{Net: "tcp", Timeout: time.Minute}).Exchange(new(dns.Msg).SetQuestion(name, kind), e.dns)
	if err != nil {
		return dnsAnswer{text: err.Error()}
	}
	data := func(rr dns.RR) string {
		return dns.TypeToString[rr.Header().Rrtype] + " " + strings.TrimPrefix(rr.String(), rr.Header().String())
	}
	var records, weights []string
	for _, rr := range m.Answer {
		text := data(rr)
		if srv, ok := rr.(*dns.SRV); ok {
			weights = append(weights, fmt.Sprint(srv.Weight))
			text = fmt.Sprint("SRV ", srv.Priority, " ", srv.Port, " ", srv.Target)
			if i := slices.IndexFunc(m.Extra, func(x dns.RR) bool { return x.Header().Name == srv.Target && x.Header().Rrtype != dns.TypeTXT }); i >= 0 {
				text += " " + data(m.Extra[i])
			}
		}
		out.withDC = out.withDC || strings.Contains(text, ".dc1.")
		records = append(records, strings.ReplaceAll(text, ".dc1.", "."))
	}
	slices.Sort(records)
	slices.Sort(weights)
	out.text, out.weights = strings.Join(append([]string{dns.RcodeToString[m.Rcode]}, records...), ", "), strings.Join(weights, " ")
	return out
}

// dig compares the responses to a DNS query. If they differ, known maps peer's response to the name
// of the difference.
func (j *comparer) dig(name string, kind uint16, known map[string]string) {
	j.t.Helper()
	j.ask("dns", name+" "+dns.TypeToString[kind], func(found differences) {
		theirs := j.consul.lookup(name, kind)
		ours := j.peer.lookup(name, kind)
		example := fmt.Sprintf("Consul %v, peer %v", theirs, ours)
		if theirs.text != ours.text {
			found[cmp.Or(known[ours.text], "other DNS answer")] = example
			return
		}
		if theirs.weights != ours.weights {
			found["DNS: weights in SRV records"] = example
		}
		if theirs.withDC != ours.withDC {
			found["DNS: targets of SRV and PTR records"] = example
		}
	})
}
