package dns

import (
	"encoding/hex"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"
)

// maxNameLen is the length of the longest name with its final dot: 255 bytes in a message
// (RFC 1035).
const maxNameLen = 254

// apexRecords returns the SOA and NS records of the domain itself. They name the local member as
// the name server.
func (z *zone) apexRecords(q dns.Question) (r records) {
	if asksFor(q.Qtype, dns.TypeSOA) {
		r.answer = append(r.answer, z.soa())
	}
	if asksFor(q.Qtype, dns.TypeNS) {
		name, ip := z.selfNameAndAddr()
		r.answer = append(r.answer, &dns.NS{Hdr: header(z.domain, dns.TypeNS), Ns: name})
		r.extra = appendIP(nil, name, dns.TypeANY, ip)
	}
	return r
}

// serviceRecords returns the records for the first selector that names a known service. The
// selectors are the possible meanings of q's name. exists is false if none names a known service.
func (z *zone) serviceRecords(q dns.Question, selectors []instanceSelector) (r records, exists bool) {
	recordType := ""
	if q.Qtype == dns.TypeA || q.Qtype == dns.TypeAAAA || q.Qtype == dns.TypeSRV {
		recordType = dns.TypeToString[q.Qtype]
	}
	for _, s := range selectors {
		live, known := z.Service(ServiceQuery{Name: s.service, Tag: s.tag, Kind: recordType, Next: s.next})
		if !known {
			continue
		}
		// Drop host names that cannot be encoded in a record: any member may announce one.
		live = slices.DeleteFunc(live, func(t Target) bool { return t.Addr != "" && !encodable(t.Addr) })
		listed := live
		if s.next {
			listed = firstOfKind(live, recordType)
		}
		if asksFor(q.Qtype, dns.TypeSRV) {
			r = z.srvRecords(q.Name, listed)
		}
		r.answer = append(z.addressRecords(q, listed), r.answer...)
		// If all instances have host names, answer with a CNAME to the first: a name can have only
		// one CNAME, and none beside an address of any family. An RFC 2782 name (_SERVICE._TAG)
		// never gets a CNAME, because the Unbound resolver asks for A first and would then look for
		// SRV at the CNAME's target.
		hasIP := func(t Target) bool { return t.ServiceIP().IsValid() }
		if len(r.answer) == 0 && len(live) > 0 && !s.rfc2782 && !slices.ContainsFunc(live, hasIP) {
			r.answer = []dns.RR{&dns.CNAME{Hdr: header(q.Name, dns.TypeCNAME), Target: dns.Fqdn(live[0].Addr)}}
		}
		return r, true
	}
	return r, false
}

// firstOfKind returns a list of the first instance that can answer a query of that kind, or nil.
func firstOfKind(live []Target, kind string) []Target {
	for _, t := range live {
		if t.MatchesKind(kind) {
			return []Target{t}
		}
	}
	return nil
}

// addressRecords returns the A and AAAA records that q asks for, one for each distinct address
// of the live instances, up to z.limit.
func (z *zone) addressRecords(q dns.Question, live []Target) (out []dns.RR) {
	if q.Qtype == dns.TypeSRV {
		return nil
	}
	out = make([]dns.RR, 0, len(live))
	seen := make(map[netip.Addr]bool, len(live))
	for _, t := range live {
		ip := t.ServiceIP()
		belowLimit := z.limit == 0 || len(out) < z.limit
		if !seen[ip] && belowLimit {
			seen[ip] = true
			out = appendIP(out, q.Name, q.Qtype, ip)
		}
	}
	return out
}

// srvRecords returns the SRV records of the live instances, with their targets' addresses as
// additional records.
func (z *zone) srvRecords(name string, live []Target) (r records) {
	scale := newWeightScale(live)
	ports := make(map[string][]uint16, len(live)) // the ports already listed, by target host
	for _, t := range live {
		host := dns.Fqdn(t.Addr)
		ip := t.ServiceIP()
		if ip == t.NodeIP.Unmap() {
			host = z.nodeName(t.Node, ip)
		} else if ip.IsValid() {
			host = z.addrName(ip)
		}
		if slices.Contains(ports[host], t.Port) {
			continue // a set of records has no duplicates (RFC 2181, 5)
		}
		if ports[host] == nil {
			r.extra = append(r.extra, z.glueRecords(host, ip)...)
		}
		ports[host] = append(ports[host], t.Port)
		r.answer = append(r.answer, &dns.SRV{Hdr: header(name, dns.TypeSRV), Priority: 1, Weight: scale.weight(t), Port: t.Port, Target: host})
	}
	return r
}

// glueRecords returns the address records for the SRV target host: a record with ip if ip is
// valid, and otherwise the records that this zone has for host.
func (z *zone) glueRecords(host string, ip netip.Addr) (out []dns.RR) {
	if ip.IsValid() || !z.contains(host) {
		return appendIP(nil, host, dns.TypeANY, ip)
	}
	for _, qtype := range []uint16{dns.TypeA, dns.TypeAAAA} {
		r, _ := z.lookup(dns.Question{Name: host, Qtype: qtype})
		out = append(out, slices.DeleteFunc(r.answer, func(rr dns.RR) bool { return rr.Header().Rrtype != qtype })...)
	}
	return out
}

// ptrRecords returns the PTR records that q asks for, and whether any member or instance has the
// address ip.
func (z *zone) ptrRecords(q dns.Question, ip netip.Addr) (out []dns.RR, known bool) {
	names := z.ReverseNames(ip)
	for _, name := range names {
		name += "." + z.domain
		if asksFor(q.Qtype, dns.TypePTR) && encodable(name) {
			out = append(out, &dns.PTR{Hdr: header(q.Name, dns.TypePTR), Ptr: name})
		}
	}
	return out, len(names) > 0
}

// soa returns an SOA record that forbids caching, also of negative answers.
func (z *zone) soa() dns.RR {
	name, _ := z.selfNameAndAddr()
	return &dns.SOA{
		Hdr: header(z.domain, dns.TypeSOA), Ns: name, Mbox: "hostmaster." + z.domain,
		Serial: 1, Refresh: 3600, Retry: 600, Expire: 86400, Minttl: 0,
	}
}

// selfNameAndAddr returns the domain name and the address of the local member.
func (z *zone) selfNameAndAddr() (string, netip.Addr) {
	ip, _, _ := z.Node(z.Self())
	return z.nodeName(z.Self(), ip), ip
}

// nodeName returns the domain name of the member called node. If that name cannot be encoded, it
// returns a name made from the member's address ip.
func (z *zone) nodeName(node string, ip netip.Addr) string {
	if name := node + ".node." + z.domain; encodable(name) {
		return name
	}
	return z.addrName(ip)
}

// addrName returns the name HEX.addr.DOMAIN, which resolves to ip.
func (z *zone) addrName(ip netip.Addr) string {
	return hex.EncodeToString(ip.AsSlice()) + ".addr." + z.domain
}

// encodable reports whether name can be used in a record. One invalid name would make packing the
// whole message fail. dns.IsDomainName alone accepts names that are too long for clients, and some
// names with a backslash that cannot be packed. The library treats a backslash as an escape, so
// such a name would not arrive unchanged anyway.
func encodable(name string) bool {
	_, ok := dns.IsDomainName(name)
	return ok && len(dns.Fqdn(name)) <= maxNameLen && !strings.Contains(name, `\`)
}

// asksFor reports whether a question of type qtype asks for records of type t.
func asksFor(qtype, t uint16) bool { return qtype == t || qtype == dns.TypeANY }

// appendIP appends an A or AAAA record with ip if qtype asks for it.
func appendIP(to []dns.RR, name string, qtype uint16, ip netip.Addr) []dns.RR {
	ip = ip.Unmap()
	switch {
	case ip.Is4() && asksFor(qtype, dns.TypeA):
		return append(to, &dns.A{Hdr: header(name, dns.TypeA), A: ip.AsSlice()})
	case ip.Is6() && asksFor(qtype, dns.TypeAAAA):
		return append(to, &dns.AAAA{Hdr: header(name, dns.TypeAAAA), AAAA: ip.AsSlice()})
	}
	return to
}

// header returns a header with TTL 0: clients must not cache which instances are live.
func header(name string, t uint16) dns.RR_Header {
	return dns.RR_Header{Name: name, Rrtype: t, Class: dns.ClassINET}
}
