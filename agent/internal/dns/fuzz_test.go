package dns_test

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	mdns "github.com/miekg/dns"

	"github.com/peerhq/peer/agent/internal/dns"
	"github.com/peerhq/peer/internal/testkit/seeds"
)

// sourceWithExtraMember is a fakeSource with one more member, which runs every service and has
// every address.
type sourceWithExtraMember struct {
	*fakeSource
	node, addr string
}

func (j sourceWithExtraMember) Service(q dns.ServiceQuery) ([]dns.Target, bool) {
	live, _ := j.fakeSource.Service(q)
	return append(live, dns.Target{Node: j.node, NodeIP: netip.MustParseAddr("10.0.0.7"), Addr: j.addr, Port: 80}), true
}

func (j sourceWithExtraMember) ReverseNames(ip netip.Addr) []string {
	return append(j.fakeSource.ReverseNames(ip), j.node+".node")
}

// roundTrip returns the server's response to req, packed and unpacked as it would be on the wire.
func roundTrip(t *testing.T, s *dns.Server, req *mdns.Msg, udp bool) *mdns.Msg {
	t.Helper()
	b, err := s.Answer(req, udp).Pack()
	tooLong := udp && len(b) > 1232
	if err != nil || tooLong {
		t.Fatalf("%v: Pack = %d bytes, %v; want no error and at most 1232 bytes over UDP", req.Question, len(b), err)
	}
	m := new(mdns.Msg)
	if err := m.Unpack(b); err != nil {
		t.Fatalf("%v: the client cannot read the answer: %v", req.Question, err)
	}
	return m
}

// hostNameOfLength returns a host name of n bytes.
func hostNameOfLength(n int) string { return strings.Repeat("abcdefgh.", 30)[:n-1] + "z" }

func TestInvalidNodeNameDoesNotBreakResponse(t *testing.T) {
	for _, tt := range []struct {
		node, addr string
		want       int // number of SRV records, including two for other members
	}{
		{"c", `\a\`, 2},
		{"c", `a\`, 2},
		{"c", hostNameOfLength(253), 3},
		{"c", hostNameOfLength(253) + ".", 3},
		{"c", hostNameOfLength(254), 2},
		{`c\`, "", 3},
		{hostNameOfLength(244), "", 3},
	} {
		t.Run("", func(t *testing.T) {
			s := dns.Unserved(sourceWithExtraMember{new(fakeSource), tt.node, tt.addr})
			if m := roundTrip(t, s, new(mdns.Msg).SetQuestion("web.service.peer.", mdns.TypeSRV), false); len(m.Answer) != tt.want {
				t.Errorf("SRV query with an extra node %q at address %q = %s, want %d records", tt.node, tt.addr, formatMsg(m), tt.want)
			}
		})
	}
}

// Any query gets a valid response, whatever name and address a member announces. UDP responses are
// small enough to avoid fragmentation.
func FuzzAnswer(f *testing.F) {
	for _, name := range []string{"web.service.peer.", "canary.web.service.peer.", "_web._tcp.service.peer.", "a.node.peer.", "PEER.", "store.service.peer.", "_tcp.peer.", "large.service.peer.", "odd.service.peer.", "down.service.peer.", "0a000001.addr.peer.", "1.0.0.10.in-addr.arpa.", `\000.node.peer.`} {
		for _, qtype := range []uint16{mdns.TypeA, mdns.TypeANY} {
			b, err := new(mdns.Msg).SetQuestion(name, qtype).SetEdns0(4096, true).Pack()
			if err != nil {
				f.Fatal(err)
			}
			f.Add(b, "c", "")
			f.Add(b, `c\`, `\a\`)
			f.Add(b, hostNameOfLength(244), hostNameOfLength(254))
			f.Add(b, "c", "fe80::1%eth0")
		}
	}
	seeds.Add(f)
	f.Fuzz(func(t *testing.T, b []byte, node, addr string) {
		req := new(mdns.Msg)
		if req.Unpack(b) != nil {
			return
		}
		s := dns.Unserved(sourceWithExtraMember{new(fakeSource), node, addr})
		for _, udp := range []bool{true, false} {
			m := roundTrip(t, s, req, udp)
			if !m.Response || m.Id != req.Id || !slices.Equal(m.Question, req.Question[:min(len(req.Question), 1)]) {
				t.Errorf("query %v got %v, want a response with the same ID and question", req, m)
			}
		}
	})
}
