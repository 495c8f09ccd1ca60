package dns

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"hash/fnv"
	"math"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"
)

const (
	minUDP = 512  // bytes that every client accepts (RFC 1035)
	maxUDP = 1232 // bytes that practically no path fragments (DNS flag day 2020)
	// maxName is the length of the longest name with its final dot: 255 bytes in a message
	// (RFC 1035).
	maxName = 254
	// maxAnswers is how many of the shortest records fit into the largest message, 64 KB.
	maxAnswers = dns.MaxMsgSize / 16
)

// answer returns the answer to req. client is the IP address of the client.
func (s *Server) answer(req *dns.Msg, udp bool, client string) *dns.Msg {
	m := new(dns.Msg).SetReply(req)
	m.Authoritative = true
	m.Compress = true
	size := dns.MaxMsgSize
	if udp {
		size = minUDP
	}
	if opt := req.IsEdns0(); opt != nil {
		if udp {
			size = min(max(int(opt.UDPSize()), minUDP), maxUDP)
		}
		m.SetEdns0(maxUDP, false)
		if opt.Version() != 0 {
			m.Rcode = dns.RcodeBadVers
			return m
		}
	}
	switch {
	case req.Opcode != dns.OpcodeQuery:
		m.Rcode = dns.RcodeNotImplemented
	case len(req.Question) != 1:
		m.Rcode = dns.RcodeFormatError
	case req.Question[0].Qclass != dns.ClassINET && req.Question[0].Qclass != dns.ClassANY:
		m.Rcode = dns.RcodeRefused
	default:
		s.fill(m, req.Question[0], size, client)
	}
	if opt := m.IsEdns0(); opt != nil { // the last record: HAProxy 2.6 reads no addresses after it
		m.Extra = append(slices.DeleteFunc(m.Extra, func(rr dns.RR) bool { return rr == dns.RR(opt) }), opt)
	}
	m.Truncate(size)
	return m
}

// fill adds the answer to q to m, which may have size bytes.
func (s *Server) fill(m *dns.Msg, q dns.Question, size int, client string) {
	name := dns.CanonicalName(q.Name)
	ip, reverse := fromReverse(name)
	if !dns.IsSubDomain(s.domain(), name) && !reverse {
		m.Authoritative = false
		m.Rcode = dns.RcodeRefused
		return
	}
	if err := s.source.Settled(); err != nil {
		m.Authoritative = false
		m.Rcode = dns.RcodeServerFailure
		if opt := m.IsEdns0(); opt != nil {
			opt.Option = append(opt.Option, &dns.EDNS0_EDE{InfoCode: dns.ExtendedErrorCodeNotReady, ExtraText: err.Error()})
		}
		return
	}
	if reverse {
		s.pointers(m, q, ip)
		return
	}
	rel := strings.TrimSuffix(strings.TrimSuffix(name, s.domain()), ".")
	exists := true
	if rel == "" {
		if q.Qtype == dns.TypeSOA || q.Qtype == dns.TypeANY {
			m.Answer = append(m.Answer, s.soa())
		}
		if q.Qtype == dns.TypeNS || q.Qtype == dns.TypeANY {
			m.Answer = append(m.Answer, &dns.NS{Hdr: header(s.domain(), dns.TypeNS), Ns: s.me()})
			if ip, live, _ := s.source.Node(s.source.Self()); live {
				m.Extra = appendIP(m.Extra, s.me(), dns.TypeANY, ip)
			}
		}
	} else if exists = s.below(m, q, rel, size, client); !exists {
		local, ok := cutDatacenter(rel, strings.ToLower(s.source.Datacenter()))
		exists = ok && (local == "" || s.below(m, q, local, size, client))
	}
	if !exists {
		m.Rcode = dns.RcodeNameError
	}
	if len(m.Answer) == 0 {
		m.Ns = append(m.Ns, s.soa())
	}
}

// cutDatacenter removes the datacenter dc from the end of rel, a name in the zone, and
// reports whether it was there. Like Consul it accepts web.service.DC and web.service.DC.dc.
func cutDatacenter(rel, dc string) (local string, ok bool) {
	if rel == "dc" { // exists, because there are names below it
		return "", true
	}
	for _, end := range []string{dc + ".dc", dc} {
		if local, ok = strings.CutSuffix("."+rel, "."+end); ok {
			return strings.TrimPrefix(local, "."), true
		}
	}
	return rel, false
}

// below answers for rel, a name in the zone without a datacenter, and reports whether it
// exists.
func (s *Server) below(m *dns.Msg, q dns.Question, rel string, size int, client string) bool {
	switch head, kind := cutLast(rel); {
	case head == "" && (kind == "node" || kind == "service" || kind == "addr"):
		return true // because there are names below it; it has no records
	case kind == "node":
		return s.node(m, q, head)
	case kind == "service":
		return s.service(m, q, head, size, client)
	case kind == "addr":
		return s.address(m, q, head)
	}
	return false
}

// cutLast splits a name before its last label.
func cutLast(name string) (head, last string) {
	i := strings.LastIndexByte(name, '.')
	if i < 0 {
		return "", name
	}
	return name[:i], name[i+1:]
}

// node answers for NAME.node and reports whether that member is known.
func (s *Server) node(m *dns.Msg, q dns.Question, name string) bool {
	ip, live, known := s.source.Node(name)
	if live {
		m.Answer = appendIP(m.Answer, q.Name, q.Qtype, ip)
	}
	return known
}

// address answers for HEX.addr and reports whether HEX is an IP address. An SRV record has
// such a target when the service's address is not that of its member.
func (s *Server) address(m *dns.Msg, q dns.Question, name string) bool {
	raw, err := hex.DecodeString(name)
	ip, ok := netip.AddrFromSlice(raw)
	if err != nil || !ok {
		return false
	}
	m.Answer = appendIP(m.Answer, q.Name, q.Qtype, ip)
	return true
}

// service answers for NAME.service, TAG.NAME.service, _NAME._tcp.service and
// _NAME._TAG.service, and reports whether the service is known.
//
// If all instances fit, the answer has them in rotated order. Otherwise it is truncated
// and has the same instances for the same client each time: a client that keeps a list
// of servers from the answers would otherwise replace it with every answer.
func (s *Server) service(m *dns.Msg, q dns.Question, name string, size int, client string) bool {
	tag, rest, two := strings.Cut(name, ".")
	switch {
	case !two:
		tag, name = "", tag
	case strings.HasPrefix(tag, "_") && strings.HasPrefix(rest, "_"):
		name, tag = tag[1:], rest[1:]
		if tag == "tcp" || tag == "udp" {
			tag = ""
		}
	default:
		name = rest
	}
	kind := ""
	if q.Qtype == dns.TypeA || q.Qtype == dns.TypeAAAA || q.Qtype == dns.TypeSRV {
		kind = dns.TypeToString[q.Qtype]
	}
	live, known := s.source.Service(name, tag, kind)
	if !known {
		return false
	}
	live = slices.DeleteFunc(slices.Clone(live), misnamed)
	fillWeights(live) // before a cut, so that a part of the answer has the same weights
	opt := m.Extra
	if len(live) <= maxAnswers {
		if s.targets(m, q, live); m.Len() <= size {
			return true
		}
		if m.Extra = opt; m.Len() <= size { // clients can query the addresses of the targets
			return true
		}
	}
	m.Answer, m.Extra = nil, opt
	client = s.source.Self() + " " + client // on most hosts it is 127.0.0.1
	s.targets(m, q, steady(live, client)[:min(len(live), maxAnswers)])
	m.Extra = opt
	return true
}

// encodable reports whether name can be in a record. If one cannot, the whole message fails.
// IsDomainName alone accepts names that are too long for clients, and some with a backslash
// that cannot be packed. The library takes a backslash for an escape, so such a name would
// not arrive as it is anyway.
func encodable(name string) bool {
	_, ok := dns.IsDomainName(name)
	return ok && len(dns.Fqdn(name)) <= maxName && !strings.Contains(name, `\`)
}

// misnamed reports whether t has a host name that cannot be encoded. Any member may
// announce such a name.
func misnamed(t Target) bool { return t.Addr != "" && !encodable(t.Addr) }

// byHostName reports whether t has a host name, and no IP address.
func byHostName(t Target) bool {
	if t.Addr == "" {
		return false
	}
	_, err := netip.ParseAddr(t.Addr)
	return err != nil
}

// fillWeights makes use of all 16 bits that an SRV record has for a weight: the largest
// becomes 65535. HAProxy divides them by 256. None becomes 0, which means hardly any turns.
func fillWeights(targets []Target) {
	largest := 1
	for _, t := range targets {
		largest = max(largest, t.Weight)
	}
	for i, t := range targets {
		targets[i].Weight = int(math.Ceil(float64(max(t.Weight, 1)) / float64(largest) * math.MaxUint16))
	}
}

// steady sorts targets in an order that depends on the client (rendezvous hashing): one
// that is added or removed does not change the order of the others.
func steady(targets []Target, client string) []Target {
	type ranked struct {
		rank uint64
		Target
	}
	all := make([]ranked, len(targets))
	for i, t := range targets {
		h := fnv.New64a()
		fmt.Fprintf(h, "%s %s %s %d", client, t.Node, t.Addr, t.Port)
		all[i] = ranked{h.Sum64(), t}
	}
	slices.SortFunc(all, func(a, b ranked) int { return cmp.Compare(a.rank, b.rank) })
	out := make([]Target, len(all))
	for i, r := range all {
		out[i] = r.Target
	}
	return out
}

// targets adds the records that q asks for, for each of live.
func (s *Server) targets(m *dns.Msg, q dns.Question, live []Target) {
	seen := map[string]bool{} // addresses and hosts that the answer has already
	for _, t := range live {
		s.target(m, q, t, seen)
	}
	// A name with an address of any family cannot be an alias, and an alias has one target.
	if len(m.Answer) == 0 && len(live) > 0 && !slices.ContainsFunc(live, func(t Target) bool { return !byHostName(t) }) {
		m.Answer = append(m.Answer, &dns.CNAME{Hdr: header(q.Name, dns.TypeCNAME), Target: dns.Fqdn(live[0].Addr)})
	}
}

// fromReverse returns the IP address of a name in in-addr.arpa or ip6.arpa.
func fromReverse(name string) (netip.Addr, bool) {
	labels := dns.SplitDomainName(name)
	slices.Reverse(labels)
	if len(labels) < 2 || labels[0] != "arpa" {
		return netip.Addr{}, false
	}
	text := strings.Join(labels[2:], ".")
	switch {
	case labels[1] == "ip6" && len(labels) == 34:
		digits := strings.Join(labels[2:], "")
		if raw, err := hex.DecodeString(digits); err == nil && len(raw) == 16 {
			ip, ok := netip.AddrFromSlice(raw)
			return ip, ok
		}
	case labels[1] == "in-addr" && len(labels) == 6:
		ip, err := netip.ParseAddr(text)
		return ip, err == nil
	}
	return netip.Addr{}, false
}

// pointers adds PTR records with the names of the members and services at ip.
func (s *Server) pointers(m *dns.Msg, q dns.Question, ip netip.Addr) {
	names := s.source.Names(ip)
	if len(names) == 0 {
		m.Rcode = dns.RcodeNameError
	}
	if q.Qtype == dns.TypePTR || q.Qtype == dns.TypeANY {
		for _, name := range names {
			if name += "." + s.domain(); encodable(name) {
				m.Answer = append(m.Answer, &dns.PTR{Hdr: header(q.Name, dns.TypePTR), Ptr: name})
			}
		}
	}
}

// target adds the records that q asks for, for t.
func (s *Server) target(m *dns.Msg, q dns.Question, t Target, seen map[string]bool) {
	ip, host := t.IP, t.Node+".node."+s.domain()
	if !encodable(host) {
		host = s.nameOf(ip)
	}
	if t.Addr != "" {
		if other, err := netip.ParseAddr(t.Addr); err != nil {
			ip, host = netip.Addr{}, dns.Fqdn(t.Addr) // the client resolves it elsewhere
		} else if other != t.IP {
			ip, host = other, s.nameOf(other)
		}
	}
	switch q.Qtype {
	case dns.TypeA, dns.TypeAAAA, dns.TypeANY:
		if ip.IsValid() && !seen[ip.String()] {
			seen[ip.String()] = true
			m.Answer = appendIP(m.Answer, q.Name, q.Qtype, ip)
		}
	}
	if q.Qtype != dns.TypeSRV && q.Qtype != dns.TypeANY {
		return
	}
	m.Answer = append(m.Answer, &dns.SRV{
		Hdr:      header(q.Name, dns.TypeSRV),
		Priority: 1, Weight: uint16(t.Weight), Port: t.Port, Target: host,
	})
	if ip.IsValid() && !seen[host] {
		seen[host] = true
		m.Extra = appendIP(m.Extra, host, dns.TypeANY, ip)
	}
}

// appendIP appends an A or AAAA record with ip if that is the type that qtype asks for.
func appendIP(to []dns.RR, name string, qtype uint16, ip netip.Addr) []dns.RR {
	ip = ip.Unmap()
	switch {
	case !ip.IsValid():
	case ip.Is4() && (qtype == dns.TypeA || qtype == dns.TypeANY):
		return append(to, &dns.A{Hdr: header(name, dns.TypeA), A: ip.AsSlice()})
	case ip.Is6() && (qtype == dns.TypeAAAA || qtype == dns.TypeANY):
		return append(to, &dns.AAAA{Hdr: header(name, dns.TypeAAAA), AAAA: ip.AsSlice()})
	}
	return to
}

// header returns a header with TTL 0: clients must not cache which instances are live.
func header(name string, t uint16) dns.RR_Header {
	return dns.RR_Header{Name: name, Rrtype: t, Class: dns.ClassINET}
}

// nameOf returns a domain name that has the address ip.
func (s *Server) nameOf(ip netip.Addr) string {
	return hex.EncodeToString(ip.AsSlice()) + ".addr." + s.domain()
}

// me returns the domain name of the peer that answers.
func (s *Server) me() string {
	if name := s.source.Self() + ".node." + s.domain(); encodable(name) {
		return name
	}
	ip, _, _ := s.source.Node(s.source.Self())
	return s.nameOf(ip)
}

// soa returns an SOA record that forbids caching, also of negative answers.
func (s *Server) soa() dns.RR {
	return &dns.SOA{
		Hdr: header(s.domain(), dns.TypeSOA), Ns: s.me(), Mbox: "hostmaster." + s.domain(),
		Serial: 1, Refresh: 3600, Retry: 600, Expire: 86400, Minttl: 0,
	}
}
