package commandtest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"html"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// awkwardNames are valid service names, IDs and tags that have a special meaning in a URL path, a
// query string, a command line, a domain name or HTML.
var awkwardNames = append(strings.Fields(`
	web Web WEB Shop my_shop _web _tcp com.shop v1.2.3 a. .a -a a- -- - --help -h 0 10.0.0.1 null
	. .. ... / // /a a/ a/b a//b a/../b ./a web/pass web/drain a\b % %2F %2e%2e %zz a+b a?b=c a#b a&b a;b a:b a,b a=b * @
	" ' <b> &amp; {{.}} {name} $HOME é 日本語 İ K 🙂 traefik.enable=true urlprefix-/x,y
	register deregister pass load drain help outcomes service node addr peer dc consul self any`),
	"a b", "a  b", strings.Repeat("l", 63), strings.Repeat("l", 64), strings.Repeat("l", 255), strings.Repeat("%", 255), strings.Repeat("é", 127))

var awkwardAddrs = []string{
	"", "127.0.0.1", "10.1.2.3", "fd00::7", "FD00:0:0::8", "::ffff:10.1.2.4", "db", "DB.example.net", "db.example.net.", "a_b.example.net",
	"a.node.peer", strings.Repeat("abcdefgh.", 28) + "z",
}

// serviceEntry is a registration with the name of its service.
type serviceEntry struct {
	name string
	api.Registration
}

func (e serviceEntry) addr() string { return cmp.Or(e.Addr, "127.0.0.1") }

func (e serviceEntry) hostPort() string { return net.JoinHostPort(e.addr(), strconv.Itoa(int(e.Port))) }

// generateEntries uses each of awkwardNames as name, id and tag, and adds combinations of them. No
// id may be the name of another service. Each entry has a port of its own.
func generateEntries(r *rand.Rand) (out []serviceEntry) {
	pick := func(from []string) string { return from[r.IntN(len(from))] }
	texts := slices.Clone(awkwardNames)
	for len(texts) < len(awkwardNames)+60 {
		if s := pick(awkwardNames) + pick([]string{"", "-", ".", "/", " "}) + pick(awkwardNames); len(s) <= 255 && !slices.Contains(texts, s) {
			texts = append(texts, s)
		}
	}
	ids := slices.Concat(awkwardNames, texts[len(texts)-30:])
	texts = texts[:len(texts)-30]
	tags := r.Perm(len(texts))
	for i, name := range texts {
		e := serviceEntry{name, api.Registration{ID: ids[i], Port: uint16(1000 + i), Addr: pick(awkwardAddrs), Tags: []string{texts[tags[i]]}}}
		if tag := pick([]string{"blue", "Green", "v1.2", "udp"}); tag != e.Tags[0] {
			e.Tags = append(e.Tags, tag)
		}
		if value := pick(texts); len(value) < 100 {
			e.Meta = map[string]string{pick([]string{"version", "A.b-c", "_", "0", "."}): value, "empty": ""}
		}
		out = append(out, e)
	}
	return out
}

// A service registered through any interface is visible through all of them. Each entry is
// registered on one member and looked up on another. Set PEER_TEST_SEED to try other combinations.
func TestEveryInterfaceShowsWhatIsRegistered(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("PEER_TEST_SEED"), "1"), 10, 64)
	if err != nil {
		t.Fatal("PEER_TEST_SEED is invalid:", err)
	}
	r := rand.New(rand.NewPCG(seed, 0))
	all := generateEntries(r)
	serves := func(c *agent.Config) {
		c.DNS.Addr = "127.0.0.1:0"
		c.Consul.Addr = "127.0.0.1:0"
	}
	a := startAgent(t, "a", serves)
	b := startAgent(t, "b", func(c *agent.Config) { serves(c); c.Join = []string{a.GossipAddr()} })
	for _, e := range all {
		switch r.IntN(3) {
		case 0:
			if err := agentClient(t, a).Register(t.Context(), e.name, e.Registration); err != nil {
				t.Fatalf("Register(%+v) failed: %v", e, err)
			}
			continue
		case 1:
			registerAsInConsul(t, a, e)
			continue
		}
		args := []string{"services", "register", "--id=" + e.ID, fmt.Sprint("--port=", e.Port)}
		if e.Addr != "" {
			args = append(args, "--at="+e.Addr)
		}
		for _, tag := range e.Tags {
			args = append(args, "--tag="+tag)
		}
		for k, v := range e.Meta {
			args = append(args, "--meta="+k+"="+v)
		}
		// Register over TCP like the other cases, because a user who registers web through the
		// socket would also own WEB.
		code, _, said := runInProcess(t, []string{"PEER_HTTP_ADDR=" + a.HTTPAddr()}, append(args, "--", e.name)...)
		lacksWarning := !api.HasDNSName(e.name) && !strings.Contains(said, "DNS clients")
		if code != 0 || lacksWarning {
			t.Errorf("register %+v: exit status %d, stderr %q, want 0 and any expected warning", e, code, said)
		}
	}
	await := func(n int) {
		testenv.Eventually(t, fmt.Sprint("b knows ", n, " services"), func() bool {
			doc, err := agentClient(t, b).Services(t.Context(), api.ServicesQuery{})
			return err == nil && len(doc.Services) == n
		})
	}
	await(len(all))

	rows := serviceRow.FindAllStringSubmatch(fetchBody(t, "http://"+b.HTTPAddr()+"/"), -1)
	warnings := a.Status(t.Context()).Warnings
	for name, shows := range map[string]func(*testing.T, serviceEntry) bool{
		"HTTP":         func(t *testing.T, e serviceEntry) bool { return httpShows(t, b, e) },
		"command line": func(t *testing.T, e serviceEntry) bool { return commandsShow(t, b, e) },
		"DNS":          func(t *testing.T, e serviceEntry) bool { return dnsShows(t, b, e) || hasDNSWarning(warnings, e.name) },
		"Consul":       func(t *testing.T, e serviceEntry) bool { return consulShows(t, a, b, e) },
		"Prometheus":   func(t *testing.T, e serviceEntry) bool { return prometheusShows(t, b, e) },
		"page":         func(t *testing.T, e serviceEntry) bool { return pageShows(t, b, rows, e) },
	} {
		t.Run(name, func(t *testing.T) {
			for _, e := range all {
				if !shows(t, e) {
					t.Errorf("seed %d: a registered service is not listed: name %.40q, id %.40q, address %.40q, tags %.40q, meta %.40q", seed, e.name, e.ID, e.Addr, e.Tags, e.Meta)
				}
			}
		})
	}

	for _, e := range all {
		peerOutput(t, a, "drain", "--service="+e.ID)
		peerOutput(t, a, "undrain", "--service="+e.name)
		peerOutput(t, a, "services", "deregister", "--", e.ID)
	}
	await(0)
}

func registerAsInConsul(t *testing.T, a *agent.Agent, e serviceEntry) {
	t.Helper()
	body, err := json.Marshal(map[string]any{"Name": e.name, "ID": e.ID, "Address": e.Addr, "Port": e.Port, "Tags": e.Tags, "Meta": e.Meta})
	if err != nil {
		t.Fatal(err)
	}
	req, err := http.NewRequest(http.MethodPut, "http://"+a.ConsulAddr()+"/v1/agent/service/register", bytes.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	if said, _ := io.ReadAll(res.Body); res.StatusCode != http.StatusOK {
		t.Fatalf("registering %s over HTTP returned status %s, want 200; body: %s", body, res.Status, said)
	}
}

func peerOutput(t *testing.T, a *agent.Agent, args ...string) string {
	t.Helper()
	code, out, said := runInProcess(t, []string{"PEER_HTTP_ADDR=" + a.Socket()}, args...)
	if code != 0 {
		t.Errorf("peer %.40q: exit status %d, want 0: %.300s", args, code, said)
	}
	return out
}

func fetchBody(t *testing.T, address string) string {
	t.Helper()
	res, err := http.Get(address)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil || res.StatusCode != http.StatusOK {
		t.Errorf("GET %.100s returned status %s (read error: %v), want 200; body: %.200s", address, res.Status, err, body)
	}
	return string(body)
}

// decodeJSON ignores errors. A malformed body yields the zero value, which matches no entry.
func decodeJSON[T any](body string) (doc T) {
	_ = json.Unmarshal([]byte(body), &doc)
	return doc
}

func (e serviceEntry) matches(g api.ServiceGroup) bool {
	if len(g.Instances) != 1 {
		return false
	}
	i := g.Instances[0]
	return g.Name == e.name && i.ID == e.ID && i.Addr == e.addr() && i.Port == e.Port && slices.Equal(i.Tags, e.Tags) && maps.Equal(i.Meta, e.Meta)
}

func httpShows(t *testing.T, a *agent.Agent, e serviceEntry) bool {
	c := agentClient(t, a)
	g, err := c.Service(t.Context(), e.name, api.ServicesQuery{Tag: e.Tags[0]})
	if err != nil || !e.matches(g) {
		return false
	}
	q := api.NextQuery{Service: e.name, ServiceTags: e.Tags}
	if n, err := c.Next(t.Context(), q); err != nil || n.Peers[0].Port != e.Port {
		return false
	}
	for _, exclude := range []string{"a/" + e.ID, "b, a"} { // one instance, and a list
		q.Exclude = []string{exclude}
		if _, err := c.Next(t.Context(), q); err == nil {
			return false
		}
	}
	return true
}

func commandsShow(t *testing.T, a *agent.Agent, e serviceEntry) bool {
	doc := decodeJSON[api.Services](peerOutput(t, a, "services", "-o", "json", "--tag="+e.Tags[0], "--", e.name))
	return len(doc.Services) == 1 && e.matches(doc.Services[0]) &&
		peerOutput(t, a, "services", "-o", "name", "--tag="+e.Tags[0], "--", e.name) == e.name+"\n" &&
		peerOutput(t, a, "next", "--", e.name) == e.hostPort()+"\n"
}

// hasDNSWarning reports whether a warning says that DNS may not find the service.
func hasDNSWarning(warnings []api.Warning, service string) bool {
	return slices.ContainsFunc(warnings, func(w api.Warning) bool {
		return strings.HasPrefix(w.Code, "service_") && strings.Contains(w.Text, strconv.Quote(service)) &&
			(w.Code == "service_name" || !strings.HasSuffix(w.Text, strconv.Quote(service)))
	})
}

func dnsShows(t *testing.T, a *agent.Agent, e serviceEntry) bool {
	if !api.HasDNSName(e.name) {
		return false
	}
	ask := func(name string, qtype uint16) []dns.RR {
		m, _, err := (&dns.Client{Net: "tcp", Timeout: 20 * time.Second}).Exchange(new(dns.Msg).SetQuestion(name, qtype), a.DNSAddr())
		if err != nil {
			t.Fatalf("DNS query for %s failed: %v", name, err)
		}
		if m.Rcode != dns.RcodeSuccess {
			return nil
		}
		return append(m.Answer, m.Ns...)
	}
	// leads reports whether name resolves to e's address, or is e's host name or an alias for it.
	leads := func(name string) bool {
		want := dns.Fqdn(e.addr())
		qtype := dns.TypeA
		if ip, err := netip.ParseAddr(e.addr()); err == nil {
			want = ip.Unmap().String()
			if ip.Unmap().Is6() {
				qtype = dns.TypeAAAA
			}
		}
		return name == want || slices.ContainsFunc(ask(name, qtype), func(rr dns.RR) bool { return strings.HasSuffix(rr.String(), "\t"+want) })
	}
	names := []string{e.name + ".service.peer.", "_" + e.name + "._tcp.service.peer.", "_" + e.name + "._tcp.peer."}
	for _, tag := range e.Tags {
		if !slices.ContainsFunc(strings.Split(tag, "."), func(label string) bool { return !api.HasDNSName(label) }) {
			names = append(names, tag+"."+names[0], "_"+e.name+"._"+tag+".service.peer.")
		}
	}
	for _, name := range names {
		if _, ok := dns.IsDomainName(name); !ok { // the underscore can make a label too long
			continue
		}
		for _, i := range dns.Split(name) { // query each suffix, like a resolver with QNAME minimisation
			if ask(name[i:], dns.TypeA) == nil {
				return false
			}
		}
		if srv, ok := ask(name, dns.TypeSRV)[0].(*dns.SRV); !ok || srv.Port != e.Port || !leads(srv.Target) {
			return false
		}
	}
	return leads(names[0])
}

// consulShows reports whether the Consul API shows e, both on the member that runs it (own) and on
// another member.
func consulShows(t *testing.T, own, other *agent.Agent, e serviceEntry) bool {
	type service struct {
		ID, Service string
		Port        uint16
		Tags        []string
		Meta        map[string]string
	}
	is := func(s service) bool {
		return s.ID == e.ID && s.Service == e.name && s.Port == e.Port && slices.Equal(s.Tags, e.Tags) && maps.Equal(s.Meta, e.Meta)
	}
	get := func(a *agent.Agent, path string) string { return fetchBody(t, "http://"+a.ConsulAddr()+"/v1/"+path) }
	// Consul's Go client leaves slashes in a name as they are; others escape them.
	for _, escape := range []func(string) string{func(s string) string { return (&url.URL{Path: "/" + s}).EscapedPath()[1:] }, url.PathEscape} {
		health := decodeJSON[[]struct{ Service service }](get(other, "health/service/"+escape(e.name)+"?passing&tag="+url.QueryEscape(e.Tags[0])))
		catalog := decodeJSON[[]struct{ ServiceID string }](get(other, "catalog/service/"+escape(e.name)))
		if len(health) != 1 || !is(health[0].Service) || len(catalog) != 1 || catalog[0].ServiceID != e.ID ||
			!is(decodeJSON[struct{ Service service }](get(own, "agent/health/service/id/"+escape(e.ID))).Service) {
			return false
		}
		// As in Consul, these paths are reserved for write endpoints.
		reserved := e.ID == "register" || strings.HasPrefix(e.ID, "deregister/")
		if !reserved && !is(decodeJSON[service](get(own, "agent/service/"+escape(e.ID)))) {
			return false
		}
	}
	return slices.Contains(decodeJSON[map[string][]string](get(other, "catalog/services"))[e.name], e.Tags[0])
}

func prometheusShows(t *testing.T, a *agent.Agent, e serviceEntry) bool {
	groups := decodeJSON[[]struct {
		Targets []string
		Labels  map[string]string
	}](fetchBody(t, "http://"+a.HTTPAddr()+"/v1/sd/prometheus?service="+url.QueryEscape(e.name)))
	if len(groups) != 1 {
		return false
	}
	labels := groups[0].Labels
	for k, v := range e.Meta {
		if got, ok := labels["__meta_peer_meta_"+strings.NewReplacer(".", "_", "-", "_").Replace(k)]; !ok || got != v {
			return false
		}
	}
	return slices.Equal(groups[0].Targets, []string{e.hostPort()}) && labels["__meta_peer_service"] == e.name &&
		labels["__meta_peer_service_id"] == e.ID && strings.Contains(labels["__meta_peer_service_tags"], ","+e.Tags[0]+",")
}

var serviceRow = regexp.MustCompile(`(?s)href="([^"]*\?service=[^"]*)" title="[^"]*">([^<]*)</a>(.*?)</tr>`)

// pageShows looks for the row of e, and follows its link to the view of the service.
func pageShows(t *testing.T, a *agent.Agent, rows [][]string, e serviceEntry) bool {
	for _, m := range rows {
		if html.UnescapeString(m[2]) != e.name {
			continue
		}
		link, err := (&url.URL{Scheme: "http", Host: a.HTTPAddr(), Path: "/"}).Parse(html.UnescapeString(m[1]))
		if err != nil {
			t.Fatal(err)
		}
		view := html.UnescapeString(fetchBody(t, link.String()))
		row := html.UnescapeString(m[3])
		inRow := strings.Contains(row, e.hostPort()) && (e.ID == e.name || strings.Contains(row, "("+e.ID+")"))
		return inRow && link.Query().Get("service") == e.name && strings.Contains(view, e.hostPort()) && strings.Contains(view, e.Tags[0])
	}
	return false
}
