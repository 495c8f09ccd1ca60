package dns_test

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	mdns "github.com/miekg/dns"

	"github.com/peerhq/peer/agent/internal/dns"
	"github.com/peerhq/peer/internal/testkit/slow"
)

// fakeSource is a Source with these services: "web" on a and b, "uneven" with very different
// weights, "v6" on c, "far" at another address, "large" on 1,000 hosts, and "down", which is
// known but has no live instance.
type fakeSource struct {
	turn    atomic.Int64
	version atomic.Uint64
	self    string // default: a
}

func (w *fakeSource) Ready() error { return nil }

func (w *fakeSource) Version() uint64 { return w.version.Load() }

func (w *fakeSource) Service(q dns.ServiceQuery) ([]dns.Target, bool) {
	name, tag := q.Name, q.Tag
	a := dns.Target{Node: "a", NodeIP: netip.MustParseAddr("10.0.0.1"), Port: 80, Weight: 1}
	b := dns.Target{Node: "b", NodeIP: netip.MustParseAddr("10.0.0.2"), Port: 81, Weight: 3}
	switch {
	case name == "web" && (tag == "canary" || tag == "v1.2"), name == "sip" && tag == "udp", name == "com.shop" && tag == "":
		return []dns.Target{b}, true
	case name == "sip" && tag == "":
		return []dns.Target{a, b}, true
	case name == "web" && tag == "":
		all := []dns.Target{a, b}
		if w.turn.Add(1)%2 == 0 {
			slices.Reverse(all)
		}
		return all, true
	case tag != "":
		return nil, false
	case aliases[name] != "":
		a.Addr = aliases[name]
		return []dns.Target{a}, true
	case name == "twice":
		return []dns.Target{a, a, {Node: "a", NodeIP: a.NodeIP, Addr: "::ffff:10.0.0.1", Port: 81}}, true
	case name == "uneven":
		a.Weight = 1
		b.Weight = 1000
		return []dns.Target{a, b, {Node: "c", NodeIP: b.NodeIP, Port: 82, Weight: 500}}, true
	case name == "odd":
		return []dns.Target{{Node: "b", Addr: "a..b", Port: 80}, a, {Node: "b", Addr: strings.Repeat("h", 64) + ".net", Port: 80}}, true
	case name == "v6":
		return []dns.Target{{Node: "c", NodeIP: netip.MustParseAddr("fd00::3"), Port: 80}}, true
	case name == "far":
		return []dns.Target{{Node: "a", NodeIP: a.NodeIP, Addr: "10.9.9.9", Port: 80}, {Node: "b", NodeIP: b.NodeIP, Addr: "db.example.net", Port: 5432}}, true
	case name == "mixed":
		return []dns.Target{{Node: "a", Addr: "db.example.net", Port: 80}, {Node: "c", NodeIP: netip.MustParseAddr("fd00::3"), Port: 80}, a, b}, true
	case name == "named":
		return []dns.Target{{Node: "a", NodeIP: a.NodeIP, Addr: "db.example.net", Port: 5432}, {Node: "b", NodeIP: b.NodeIP, Addr: "db2.example.net", Port: 5432}}, true
	case name == "ten", name == "large", name == "huge":
		var all []dns.Target
		for i := range map[string]int{"ten": 10, "large": 1000, "huge": 10_000}[name] {
			all = append(all, dns.Target{Node: fmt.Sprintf("host-%d", i), NodeIP: netip.AddrFrom4([4]byte{10, 1, byte(i >> 8), byte(i)}), Port: 80, Weight: 1})
		}
		all[0].Weight = 2
		at := int(w.turn.Add(1)) * 17 % len(all)
		return slices.Concat(all[at:], all[:at]), true
	}
	return nil, name == "down"
}

// aliases are the services whose address is a name in the zone.
var aliases = map[string]string{
	"shop": "Canary.web.service.peer", "store": "shop.service.dc1.peer.", "host": "a.node.peer", "abroad": "named.service.peer",
	"dangling": "nobody.service.peer", "loop": "loop.service.peer", "crowd": "large.service.peer",
}

func (w *fakeSource) ServiceTags() iter.Seq2[string, string] {
	return func(yield func(string, string) bool) {
		_ = yield("web", "") && yield("web", "Canary") && yield("web", "v1.2") && yield("com.shop", "")
	}
}

func (w *fakeSource) Nodes() []string { return []string{"a", "web-1.Example.net", "dead"} }

func (w *fakeSource) Node(name string) (netip.Addr, bool, bool) {
	switch name {
	case "a", "web-1.example.net":
		return netip.MustParseAddr("10.0.0.1"), true, true
	case "dead":
		return netip.MustParseAddr("10.0.0.9"), false, true
	}
	return netip.Addr{}, false, false
}

func (w *fakeSource) Self() string { return cmp.Or(w.self, "a") }

func (w *fakeSource) Datacenter() string { return "DC1" }

func (w *fakeSource) ReverseNames(ip netip.Addr) []string {
	if ip == netip.MustParseAddr("10.0.0.1") || ip == netip.MustParseAddr("fd00::3") {
		return []string{"a.node", "web.service"}
	}
	return nil
}

func serve(t testing.TB) string { return serveSource(t, new(fakeSource)) }

func serveSource(t testing.TB, w *fakeSource) string {
	t.Helper()
	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	udp, err := net.ListenPacket("udp", tcp.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	s, err := dns.Start(dns.Config{UDP: udp, TCP: tcp}, w)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(context.Background()); err != nil {
			t.Error(err)
		}
	})
	return tcp.Addr().String()
}

// formatMsg writes an answer in one line: RCODE answers | authority | additional.
func formatMsg(m *mdns.Msg) string {
	var out strings.Builder
	out.WriteString(mdns.RcodeToString[m.Rcode])
	for i, section := range [][]mdns.RR{m.Answer, m.Ns, m.Extra} {
		if i > 0 && len(section) > 0 {
			out.WriteString(" |")
		}
		for _, rr := range section {
			switch rr := rr.(type) {
			case *mdns.SRV:
				out.WriteString(fmt.Sprintf(" %s:%d*%d", rr.Target, rr.Port, rr.Weight))
			case *mdns.A:
				out.WriteString(" " + rr.A.String())
			case *mdns.AAAA:
				out.WriteString(" " + rr.AAAA.String())
			case *mdns.SOA:
				out.WriteString(" SOA")
				if rr.Ns != "a.node.peer." {
					out.WriteString(" of " + rr.Ns)
				}
			case *mdns.NS:
				out.WriteString(" NS " + rr.Ns)
			case *mdns.CNAME:
				out.WriteString(" CNAME " + rr.Target)
			case *mdns.PTR:
				out.WriteString(" PTR " + rr.Ptr)
			}
			if rr.Header().Ttl != 0 && rr.Header().Rrtype != mdns.TypeOPT {
				out.WriteString(" (kept!)")
			}
		}
	}
	return out.String()
}

// exchange sends a query to addr, with a generous timeout for slow machines.
func exchange(m *mdns.Msg, network, addr string) (*mdns.Msg, error) {
	c := mdns.Client{Net: network, Timeout: 20 * time.Second}
	m, _, err := c.Exchange(m, addr)
	return m, err
}

func TestQueriesReturnExpectedRecords(t *testing.T) {
	addr := serve(t)
	for _, network := range []string{"udp", "tcp"} {
		for query, want := range map[string]string{
			"a.node.peer A":                 "NOERROR 10.0.0.1",
			"A.NODE.PEER A":                 "NOERROR 10.0.0.1",
			"web-1.example.net.node.peer A": "NOERROR 10.0.0.1",
			"a.node.peer AAAA":              "NOERROR | SOA",
			"a.node.peer MX":                "NOERROR | SOA",
			"dead.node.peer A":              "NOERROR | SOA",
			"nobody.node.peer A":            "NXDOMAIN | SOA",
			"canary.web.service.peer A":     "NOERROR 10.0.0.2",
			"canary.web.service.peer SRV":   "NOERROR b.node.peer.:81*256 | 10.0.0.2",
			"_web._canary.service.peer SRV": "NOERROR b.node.peer.:81*256 | 10.0.0.2",
			"odd.service.peer SRV":          "NOERROR a.node.peer.:80*256 | 10.0.0.1",
			"uneven.service.peer SRV":       "NOERROR a.node.peer.:80*65 b.node.peer.:81*65000 c.node.peer.:82*32500 | 10.0.0.1 10.0.0.2 10.0.0.2",
			"odd.service.peer AAAA":         "NOERROR | SOA",
			"v6.service.peer AAAA":          "NOERROR fd00::3",
			"v6.service.peer A":             "NOERROR | SOA",
			"_v6._tcp.service.peer SRV":     "NOERROR c.node.peer.:80*256 | fd00::3",
			"far.service.peer SRV":          "NOERROR 0a090909.addr.peer.:80*256 db.example.net.:5432*256 | 10.9.9.9",
			"far.service.peer A":            "NOERROR 10.9.9.9",
			"far.service.peer AAAA":         "NOERROR | SOA",
			"far.service.peer HTTPS":        "NOERROR | SOA",
			"0a090909.addr.peer A":          "NOERROR 10.9.9.9",
			"0a0909.addr.peer A":            "NXDOMAIN | SOA",
			"down.service.peer A":           "NOERROR | SOA",
			"down.service.peer SRV":         "NOERROR | SOA",
			"nobody.service.peer A":         "NXDOMAIN | SOA",
			"beta.web.service.peer A":       "NXDOMAIN | SOA",
			"x.y.web.service.peer A":        "NXDOMAIN | SOA",
			"service.peer A":                "NOERROR | SOA",
			"named.service.peer A":          "NOERROR CNAME db.example.net.",
			"named.service.peer SRV":        "NOERROR db.example.net.:5432*256 db2.example.net.:5432*256",
			"peer NS":                       "NOERROR NS a.node.peer. | 10.0.0.1",
			"1.0.0.10.in-addr.arpa PTR":     "NOERROR PTR a.node.peer. PTR web.service.peer.",
			"1.0.0.10.in-addr.arpa A":       "NOERROR",
			"2.0.0.10.in-addr.arpa PTR":     "REFUSED",
			"3.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.d.f.ip6.arpa PTR": "NOERROR PTR a.node.peer. PTR web.service.peer.",
			"0.0.10.in-addr.arpa PTR":            "REFUSED",
			"peer SOA":                           "NOERROR SOA",
			"peer A":                             "NOERROR | SOA",
			"web.peer A":                         "NXDOMAIN | SOA",
			"example.net A":                      "REFUSED",
			"notpeer A":                          "REFUSED",
			". A":                                "REFUSED",
			strings.Repeat("a.", 100) + "peer A": "NXDOMAIN | SOA",
			"\\000\\255.service.peer A":          "NXDOMAIN | SOA",
			"_web.service.peer A":                "NXDOMAIN | SOA",
			"canary.web.service.peer HTTPS":      "NOERROR | SOA",
			"4294967296.example.node.peer A":     "NXDOMAIN | SOA",
			"_canary.web.service.peer SRV":       "NXDOMAIN | SOA",
			"fd000000000000000000000000000003.addr.peer AAAA": "NOERROR fd00::3",
			"canary.web.service.dc1.peer A":                   "NOERROR 10.0.0.2",
			"canary.web.service.Dc1.dc.peer A":                "NOERROR 10.0.0.2",
			"_web._canary.service.dc1.peer SRV":               "NOERROR b.node.peer.:81*256 | 10.0.0.2",
			"_v6._tcp.service.dc1.dc.peer SRV":                "NOERROR c.node.peer.:80*256 | fd00::3",
			"a.node.dc1.peer A":                               "NOERROR 10.0.0.1",
			"0a090909.addr.dc1.peer A":                        "NOERROR 10.9.9.9",
			"down.service.dc1.peer A":                         "NOERROR | SOA",
			"nobody.service.dc1.peer A":                       "NXDOMAIN | SOA",
			"canary.web.service.dc2.peer A":                   "NXDOMAIN | SOA",
			"canary.web.service.dc2.dc.peer A":                "NXDOMAIN | SOA",
			"canary.web.service.dc.peer A":                    "NXDOMAIN | SOA",
			"canary.web.service.dc1.dc1.peer A":               "NXDOMAIN | SOA",
			"service.dc1.peer A":                              "NOERROR | SOA",
			"dc1.peer SOA":                                    "NOERROR | SOA",
			"dc1.dc.peer A":                                   "NOERROR | SOA",
			"peer AXFR":                                       "REFUSED",

			// RFC 2782 names, and names that contain dots.
			"_v6._tcp.peer SRV":         "NOERROR c.node.peer.:80*256 | fd00::3",
			"_v6._udp.dc1.peer SRV":     "NOERROR c.node.peer.:80*256 | fd00::3",
			"_web._canary.peer SRV":     "NOERROR b.node.peer.:81*256 | 10.0.0.2",
			"_sip._udp.service.peer A":  "NOERROR 10.0.0.2",
			"_sip._tcp.service.peer A":  "NOERROR 10.0.0.1 10.0.0.2",
			"_web._beta.peer SRV":       "NXDOMAIN | SOA",
			"_._tcp.peer SRV":           "NXDOMAIN | SOA",
			"_web._.peer SRV":           "NXDOMAIN | SOA",
			"v1.2.web.service.peer A":   "NOERROR 10.0.0.2",
			"_web._v1.2.service.peer A": "NOERROR 10.0.0.2",
			"com.shop.service.peer A":   "NOERROR 10.0.0.2",
			"twice.service.peer SRV":    "NOERROR a.node.peer.:80*256 a.node.peer.:81*256 | 10.0.0.1",
			"twice.service.peer A":      "NOERROR 10.0.0.1",

			// Names that answer with one instance.
			"sip.next.peer A":            "NOERROR 10.0.0.1",
			"sip.next.peer AAAA":         "NOERROR | SOA",
			"sip.next.peer SRV":          "NOERROR a.node.peer.:80*256 | 10.0.0.1",
			"sip.next.peer ANY":          "NOERROR 10.0.0.1 a.node.peer.:80*256 | 10.0.0.1",
			"SIP.Next.dc1.peer A":        "NOERROR 10.0.0.1",
			"v1.2.web.next.peer A":       "NOERROR 10.0.0.2",
			"mixed.next.peer A":          "NOERROR 10.0.0.1",
			"mixed.next.peer AAAA":       "NOERROR fd00::3",
			"mixed.next.peer HTTPS":      "NOERROR | SOA",
			"named.next.peer A":          "NOERROR CNAME db.example.net.",
			"down.next.peer A":           "NOERROR | SOA",
			"nobody.next.peer A":         "NXDOMAIN | SOA",
			"beta.web.next.peer A":       "NXDOMAIN | SOA",
			"_web._canary.next.peer SRV": "NXDOMAIN | SOA",

			// Empty non-terminals.
			"next.peer A":                "NOERROR | SOA",
			"2.web.next.peer A":          "NOERROR | SOA",
			"_tcp.next.peer A":           "NXDOMAIN | SOA",
			"_tcp.service.peer A":        "NOERROR | SOA",
			"_udp.peer A":                "NOERROR | SOA",
			"_canary.service.dc1.peer A": "NOERROR | SOA",
			"_canary.dc1.dc.peer A":      "NOERROR | SOA",
			"2.web.service.peer A":       "NOERROR | SOA",
			"2.service.peer A":           "NOERROR | SOA",
			"example.net.node.peer A":    "NOERROR | SOA",
			"net.node.dc1.peer A":        "NOERROR | SOA",
			"ample.net.node.peer A":      "NXDOMAIN | SOA",
			"_beta.peer A":               "NXDOMAIN | SOA",
			"_.service.peer A":           "NXDOMAIN | SOA",

			// Aliases.
			"shop.service.peer A":     "NOERROR CNAME Canary.web.service.peer. 10.0.0.2",
			"shop.service.peer AAAA":  "NOERROR CNAME Canary.web.service.peer. | SOA",
			"shop.service.peer CNAME": "NOERROR CNAME Canary.web.service.peer.",
			"shop.service.peer SRV":   "NOERROR Canary.web.service.peer.:80*256 | 10.0.0.2",
			"store.service.peer A":    "NOERROR CNAME shop.service.dc1.peer. CNAME Canary.web.service.peer. 10.0.0.2",
			"_shop._tcp.peer A":       "NOERROR | SOA",
			"host.service.peer A":     "NOERROR CNAME a.node.peer. 10.0.0.1",
			"abroad.service.peer A":   "NOERROR CNAME named.service.peer. CNAME db.example.net.",
			"dangling.service.peer A": "NXDOMAIN CNAME nobody.service.peer. | SOA",
			"loop.service.peer A":     "SERVFAIL",
			"loop.service.peer SRV":   "NOERROR loop.service.peer.:80*256",

			"dc.peer A": "NOERROR | SOA",
		} {
			name, qtype, _ := strings.Cut(query, " ")
			got, err := exchange(new(mdns.Msg).SetQuestion(mdns.Fqdn(name), mdns.StringToType[qtype]), network, addr)
			if err != nil {
				t.Errorf("the DNS query over %s for %s failed: %v", network, query, err)
				continue
			}
			if ours := got.Rcode == mdns.RcodeSuccess || got.Rcode == mdns.RcodeNameError; got.Authoritative != ours {
				t.Errorf("DNS query over %s for %s: Authoritative = %v, want %v", network, query, got.Authoritative, ours)
			}
			if s := formatMsg(got); s != want || got.Truncated {
				t.Errorf("DNS query over %s for %s = %s, want %s without truncation", network, query, s, want)
			}
		}
	}
}

// Consecutive responses start with different hosts.
func TestConsecutiveResponsesRotateHosts(t *testing.T) {
	addr := serve(t)
	first := map[string]int{}
	for range 10 {
		m, err := exchange(new(mdns.Msg).SetQuestion("web.service.peer.", mdns.TypeA), "udp", addr)
		if err != nil || len(m.Answer) != 2 {
			t.Fatalf("A query = %v, %v; want 2 records", m, err)
		}
		first[m.Answer[0].(*mdns.A).A.String()]++
	}
	if first["10.0.0.1"] != 5 || first["10.0.0.2"] != 5 {
		t.Errorf("counts of the first address in 10 responses = %v, want each address first 5 times", first)
	}
}

// Large responses still spread the load. Complete responses rotate even without additional records,
// and truncated ones differ between agents even for the same client address.
func TestLargeResponsesStillSpreadLoad(t *testing.T) {
	a := serve(t)
	for name, other := range map[string]string{"ten": a, "large": serveSource(t, &fakeSource{self: "b"})} {
		var first []string
		for _, addr := range []string{a, other} {
			m, err := exchange(new(mdns.Msg).SetQuestion(name+".service.peer.", mdns.TypeSRV), "udp", addr)
			if err != nil || m.Truncated != (name == "large") || len(m.Extra) > 0 {
				t.Fatalf(`SRV query for %s = %v, %v; want no additional records, and truncation only for the service "large"`, name, m, err)
			}
			first = append(first, m.Answer[0].String())
		}
		if first[0] == first[1] {
			t.Errorf("%s: both responses begin with %s, want different records", name, first[0])
		}
	}
}

// An oversized response is marked as truncated, and always has the same records regardless of
// source order. Over TCP, 1,000 instances fit.
func TestOversizedResponseIsTruncatedConsistently(t *testing.T) {
	addr := serve(t)
	for _, c := range []struct {
		name    string
		network string
		edns    uint16
		most    int
		cut     bool
	}{
		{"large", "udp", 0, 512, true},
		{"large", "udp", 100, 512, true},
		{"large", "udp", 1232, 1232, true},
		{"large", "udp", 65535, 1232, true},
		{"large", "tcp", 0, 65535, false},
		{"large", "tcp", 4096, 65535, false},
		{"huge", "tcp", 0, 65535, true},
	} {
		for _, qtype := range []uint16{mdns.TypeA, mdns.TypeSRV} {
			var before []string
			for range 3 {
				q := new(mdns.Msg).SetQuestion(c.name+".service.peer.", qtype)
				if c.edns > 0 {
					q.SetEdns0(c.edns, false)
				}
				m, _, err := (&mdns.Client{Net: c.network, UDPSize: 65535, Timeout: 20 * time.Second}).Exchange(q, addr)
				if err != nil {
					t.Fatal(err)
				}
				m.Compress = true // measure the size on the wire
				if m.Truncated != c.cut || m.Len() > c.most || len(m.Answer) == 0 || (!c.cut && len(m.Answer) != 1000) {
					t.Errorf("case %+v: the response has %d bytes, %d records and Truncated = %v; want at most %d bytes and Truncated = %v", c, m.Len(), len(m.Answer), m.Truncated, c.most, c.cut)
				}
				opt := m.IsEdns0()
				optNotLast := opt != nil && m.Extra[len(m.Extra)-1] != mdns.RR(opt)
				if (opt != nil) != (c.edns > 0) || optNotLast {
					t.Errorf("%+v: EDNS0 record = %v, want it present only if the query used EDNS0, as the last record", c, opt)
				}
				var now []string
				for _, rr := range m.Answer {
					now = append(now, rr.String())
					if srv, ok := rr.(*mdns.SRV); ok && srv.Weight != 256 && srv.Target != "host-0.node.peer." {
						t.Errorf("%+v: SRV weight = %d for %s, want 256 (half of host-0's, even if truncation drops host-0)", c, srv.Weight, srv.Target)
					}
				}
				slices.Sort(now)
				if before != nil && !slices.Equal(before, now) {
					t.Errorf("%+v, type %d: two responses have different records, want the same", c, qtype)
				}
				before = now
			}
		}
	}
}

// With a record limit, responses rotate and are not truncated, even through an alias. The limit
// does not apply to SRV records.
func TestRecordLimitRotatesWithoutTruncating(t *testing.T) {
	s := dns.Unserved(new(fakeSource))
	s.Configure("", 3)
	first := map[string]bool{}
	for _, c := range []struct {
		name  string
		qtype uint16
		want  int
	}{{"huge", mdns.TypeA, 3}, {"huge", mdns.TypeA, 3}, {"crowd", mdns.TypeA, 1 + 3}, {"web", mdns.TypeA, 2}, {"ten", mdns.TypeSRV, 10}} {
		m := roundTrip(t, s, new(mdns.Msg).SetQuestion(c.name+".service.peer.", c.qtype), true)
		if len(m.Answer) != c.want || m.Truncated || first[m.Answer[0].String()] {
			t.Fatalf("case %+v: response = %s, Truncated = %v; want %d records, no truncation, and a first record that no earlier response started with", c, formatMsg(m), m.Truncated, c.want)
		}
		first[m.Answer[0].String()] = true
	}
}

func TestTruncatedResponseKeepsCNAMERecord(t *testing.T) {
	m := roundTrip(t, dns.Unserved(new(fakeSource)), new(mdns.Msg).SetQuestion("crowd.service.peer.", mdns.TypeA), true)
	if !m.Truncated || !strings.HasPrefix(formatMsg(m), "NOERROR CNAME large.service.peer. 10.1.") {
		t.Errorf("DNS response = %s, Truncated = %v; want a truncated response that starts with the CNAME", formatMsg(m), m.Truncated)
	}
}

// Each instance comes first equally often, and roughly so if a client uses only every nth response.
// Instances of another address family do not skew the result.
func TestEachInstanceComesFirstEquallyOften(t *testing.T) {
	for _, c := range []struct{ v4, v6, stride int }{{12, 0, 1}, {12, 0, 4}, {2, 0, 2}, {6, 0, 3}, {3, 9, 1}} {
		var all []dns.Target
		for i := range c.v4 {
			all = append(all, dns.Target{Addr: fmt.Sprint("10.0.0.", i)})
		}
		all = append(all, slices.Repeat([]dns.Target{{Addr: "fd00::1"}}, c.v6)...)
		const each = 400
		var rounds dns.RoundRandomizer
		first := map[string]int{}
		turn := 0
		for query := range each * c.v4 * c.stride {
			order := slices.Concat(all[turn:], all[:turn])
			if query%c.stride == 0 {
				first[order[slices.IndexFunc(order, func(t dns.Target) bool { return t.ServiceIP().Is4() })].Addr]++
			}
			turn = (turn + 1 + rounds.ExtraSteps("web", "A", order)) % len(all)
		}
		slack := each / 3 // more than seven standard deviations
		if c.stride == 1 {
			slack = 0
		}
		for _, target := range all[:c.v4] {
			if n := first[target.Addr]; n < each-slack || n > each+slack {
				t.Errorf("%+v: %s was the first record in %d responses, want %d ± %d", c, target.Addr, n, each, slack)
			}
		}
	}
}

func TestUnsupportedAndMalformedQueriesAreRejected(t *testing.T) {
	addr := serve(t)
	for want, q := range map[string]*mdns.Msg{
		"REFUSED": {Question: []mdns.Question{{Name: "a.node.peer.", Qtype: mdns.TypeA, Qclass: mdns.ClassCHAOS}}},
		"BADVERS": func() *mdns.Msg {
			m := new(mdns.Msg).SetQuestion("a.node.peer.", mdns.TypeA).SetEdns0(1232, false)
			m.IsEdns0().SetVersion(7)
			return m
		}(),
		"NOTIMP":  {MsgHdr: mdns.MsgHdr{Opcode: mdns.OpcodeUpdate}, Question: []mdns.Question{{Name: "a.node.peer.", Qtype: mdns.TypeA, Qclass: mdns.ClassINET}}},
		"FORMERR": {Question: []mdns.Question{}},
	} {
		q.Id = mdns.Id()
		m, err := exchange(q, "udp", addr)
		if err != nil {
			t.Errorf("the query that should return %s failed: %v", want, err)
			continue
		}
		got := mdns.RcodeToString[m.Rcode]
		if m.Rcode == mdns.RcodeBadVers {
			got = "BADVERS"
		}
		if got != want || len(m.Answer) > 0 {
			t.Errorf("response code = %s, want %s and no records", got, want)
		}
	}
	// The server survives malformed packets.
	c, err := net.Dial("udp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for i := range 100 {
		if _, err := c.Write(slices.Repeat([]byte{byte(i)}, 3*i)); err != nil {
			t.Fatal(err)
		}
	}
	if m, err := exchange(new(mdns.Msg).SetQuestion("a.node.peer.", mdns.TypeA), "udp", addr); err != nil || len(m.Answer) != 1 {
		t.Errorf("query after malformed packets = %v, %v; want 1 record", m, err)
	}
}

// smallBufferListener shrinks the send buffers, so that they fill quickly on every system.
type smallBufferListener struct{ net.Listener }

func (l smallBufferListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err == nil {
		_ = c.(*net.TCPConn).SetWriteBuffer(4096)
	}
	return c, err
}

// The server can shut down even if a client never reads its responses.
func TestCloseReturnsEvenIfClientStopsReading(t *testing.T) {
	slow.Test(t)
	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	udp, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s, err := dns.Start(dns.Config{UDP: udp, TCP: smallBufferListener{tcp}}, new(fakeSource))
	if err != nil {
		t.Fatal(err)
	}
	c, err := mdns.Dial("tcp", tcp.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for range 100 {
		if err := c.WriteMsg(new(mdns.Msg).SetQuestion("large.service.peer.", mdns.TypeSRV)); err != nil {
			t.Fatal(err)
		}
	}
	time.Sleep(2 * time.Second)
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	done := make(chan struct{})
	go func() {
		_ = s.Close(ctx)
		close(done)
	}()
	select {
	case <-done:
	case <-time.After(10 * time.Second):
		t.Error("Close has not returned 9 s after its context ended")
		c.Close()
		<-done
	}
}
