package dns

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"slices"

	"github.com/miekg/dns"
)

const (
	minUDPSize = 512  // bytes that every client accepts (RFC 1035)
	maxUDPSize = 1232 // bytes that almost never get fragmented (DNS flag day 2020)
	// maxAliases limits the length of a CNAME chain. The Unbound resolver follows at most 11 CNAMEs
	// for one query, including those outside this zone.
	maxAliases = 8
)

// answer returns the answer to req. client is the IP address of the client.
func (s *Server) answer(req *dns.Msg, udp bool, client string) *dns.Msg {
	m := new(dns.Msg).SetReply(req)
	m.Compress = true
	size := minUDPSize
	opt := req.IsEdns0()
	if opt != nil {
		size = min(max(int(opt.UDPSize()), minUDPSize), maxUDPSize)
		m.SetEdns0(maxUDPSize, opt.Do())
	}
	if !udp {
		size = dns.MaxMsgSize
	}
	z := s.zone.Load()
	switch {
	case opt != nil && opt.Version() != 0:
		m.Rcode = dns.RcodeBadVers
	case req.Opcode != dns.OpcodeQuery:
		m.Rcode = dns.RcodeNotImplemented
	case len(req.Question) != 1:
		m.Rcode = dns.RcodeFormatError
	default:
		z.answer(m, answerKey{req.Question[0], client, size, opt != nil})
	}
	return m
}

// answer fills m with as much of the answer to a question as fits.
func (z *zone) answer(m *dns.Msg, key answerKey) {
	version := z.Version()
	if records := z.truncated.get(key, version); records != nil && z.Ready() == nil {
		m.Answer = records
		m.Authoritative = true
		m.Truncated = true
		return
	}
	extra := z.resolve(m, key.question)
	// The last argument selects the records that a truncated answer keeps, and should differ
	// between clients. On most hosts the client is 127.0.0.1, so the name of the local cluster
	// member is included.
	fitToSize(m, extra, key.size, z.Self()+" "+key.client)
	if !m.Truncated || len(m.Answer) == 0 || key.size > maxUDPSize {
		return
	}
	// An alias, and the addresses within the limit, are chosen by the rotation.
	_, isAlias := m.Answer[0].(*dns.CNAME)
	isLimited := z.limit > 0 && key.question.Qtype != dns.TypeSRV
	if !isAlias && !isLimited {
		z.truncated.put(key, version, m.Answer)
	}
}

// resolve sets the response code and the answer and authority sections of m for q. It returns
// the records for the additional section.
func (z *zone) resolve(m *dns.Msg, q dns.Question) (extra []dns.RR) {
	ip, reverse := parseReverseName(dns.CanonicalName(q.Name))
	outsideZone := !reverse && !z.contains(q.Name)
	wrongClass := q.Qclass != dns.ClassINET && q.Qclass != dns.ClassANY
	zoneTransfer := q.Qtype == dns.TypeAXFR || q.Qtype == dns.TypeIXFR
	if outsideZone || wrongClass || zoneTransfer {
		m.Rcode = dns.RcodeRefused
		return nil
	}
	if err := z.Ready(); err != nil {
		setServFail(m, dns.ExtendedErrorCodeNotReady, err.Error())
		return nil
	}
	if reverse {
		m.Answer, m.Authoritative = z.ptrRecords(q, ip)
		if !m.Authoritative {
			// Refuse an unknown address: NXDOMAIN would keep the client from asking other servers.
			m.Rcode = dns.RcodeRefused
		}
		return nil
	}
	// Follow CNAMEs inside the zone (RFC 1034, 4.3.2). The last name decides the response code
	// (RFC 6604).
	for range maxAliases + 1 {
		r, exists := z.lookup(q)
		m.Answer = append(m.Answer, r.answer...)
		if len(r.answer) == 0 {
			m.Ns = []dns.RR{z.soa()}
		} else if alias, ok := r.answer[0].(*dns.CNAME); ok && q.Qtype != dns.TypeCNAME && z.contains(alias.Target) {
			q.Name = alias.Target
			continue
		}
		m.Authoritative = true
		if !exists {
			m.Rcode = dns.RcodeNameError
		}
		return r.extra
	}
	setServFail(m, dns.ExtendedErrorCodeOther, "the addresses of services form a loop of aliases at "+q.Name)
	return nil
}

// setServFail makes m a SERVFAIL, with a reason for clients that speak EDNS (RFC 8914).
func setServFail(m *dns.Msg, code uint16, reason string) {
	m.Rcode = dns.RcodeServerFailure
	m.Answer = nil
	if opt := m.IsEdns0(); opt != nil {
		opt.Option = append(opt.Option, &dns.EDNS0_EDE{InfoCode: code, ExtraText: reason})
	}
}

// fitToSize makes m at most size bytes long. It adds the additional records in extra only if all
// of them fit, since clients can query them separately. If the answer section itself is too
// long, it keeps a subset that is always the same for the same value of client. Otherwise a load
// balancer that takes its backends from DNS would see a different set in every answer.
func fitToSize(m *dns.Msg, extra []dns.RR, size int, client string) {
	opt := m.Extra
	m.Extra = append(extra, opt...) // OPT is last: HAProxy 2.6 reads no addresses after it
	if fits(m, size) {
		return
	}
	m.Extra = opt
	if fits(m, size) {
		return
	}
	// Rendezvous hashing: a record that comes or goes does not change the order of the others.
	rank := map[dns.RR]uint64{}
	for _, rr := range m.Answer {
		h := fnv.New64a()
		switch rr := rr.(type) {
		case *dns.CNAME:
			continue // rank 0 keeps it first
		case *dns.SRV:
			fmt.Fprint(h, rr.Target, rr.Port, client) // omit the weight: it is scaled relative to the other records
		default:
			fmt.Fprint(h, rr, client)
		}
		rank[rr] = h.Sum64()
	}
	slices.SortStableFunc(m.Answer, func(a, b dns.RR) int { return cmp.Compare(rank[a], rank[b]) })
	m.Truncate(size)
}

// fits reports whether m is at most size bytes long. It tries the length without compression first,
// which is much cheaper to compute.
func fits(m *dns.Msg, size int) bool {
	uncompressed := *m
	uncompressed.Compress = false
	return uncompressed.Len() <= size || m.Len() <= size
}
