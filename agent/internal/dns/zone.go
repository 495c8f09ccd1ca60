package dns

import (
	"encoding/hex"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"
)

// zone knows which names exist, and their records. It is never changed.
type zone struct {
	Source
	domain string // in lower case, with a final dot
	limit  int    // of addresses in an answer; 0: none
}

// records are those that a question asks for, and the addresses of the hosts that they name.
type records struct{ answer, extra []dns.RR }

// contains reports whether name is at or below the domain.
func (z *zone) contains(name string) bool { return dns.IsSubDomain(z.domain, name) }

// lookup returns the records for q, whose name is in the zone, and whether that name exists.
func (z *zone) lookup(q dns.Question) (r records, exists bool) {
	rel := strings.TrimSuffix(strings.TrimSuffix(dns.CanonicalName(q.Name), z.domain), ".")
	if rel == "" {
		return z.apexRecords(q), true
	}
	// As in Consul, the datacenter may follow a name, as .DC or .DC.dc.
	dc := strings.ToLower(z.Datacenter())
	candidates := []string{rel}
	for _, end := range []string{"." + dc + ".dc", "." + dc} {
		if local, ok := strings.CutSuffix(rel, end); ok {
			candidates = append(candidates, local)
		}
	}
	for _, rel := range candidates {
		if r, exists = z.lookupLeaf(q, rel); exists {
			return r, true
		}
	}
	return records{}, isAtOrBelow(dc, rel) || isAtOrBelow(dc+".dc", rel) || slices.ContainsFunc(candidates, z.isNonTerminal)
}

// lookupLeaf is lookup for rel, a name without domain and datacenter, if it stands for a member, a
// service or an address.
func (z *zone) lookupLeaf(q dns.Question, rel string) (r records, exists bool) {
	switch head, kind := cutLastLabel(rel); {
	case head == "":
	case kind == "node":
		ip, live, known := z.Node(head)
		if live {
			r.answer = appendIP(nil, q.Name, q.Qtype, ip)
		}
		return r, known
	case kind == "addr":
		raw, err := hex.DecodeString(head)
		if ip, ok := netip.AddrFromSlice(raw); ok && err == nil {
			return records{answer: appendIP(nil, q.Name, q.Qtype, ip)}, true
		}
	case kind == "service":
		return z.serviceRecords(q, append(parseRFC2782Name(head), parseTaggedName(head)...))
	case strings.HasPrefix(kind, "_"): // _web._tcp, without the label "service"
		return z.serviceRecords(q, parseRFC2782Name(rel))
	}
	return r, false
}

// A instanceSelector is the instances of a service that have a tag, or all of them if tag is empty.
type instanceSelector struct {
	service, tag string
	srv          bool // named as in RFC 2782
}

// parseRFC2782Name returns what _SERVICE._TAG may mean. The tag tcp means all instances, and so does udp
// if none has it.
func parseRFC2782Name(name string) []instanceSelector {
	service, tag, ok := strings.Cut(name, "._")
	service, prefixed := strings.CutPrefix(service, "_")
	switch {
	case !ok || !prefixed || service == "" || tag == "":
		return nil
	case tag == "tcp":
		return []instanceSelector{{service, "", true}}
	case tag == "udp":
		return []instanceSelector{{service, tag, true}, {service, "", true}}
	}
	return []instanceSelector{{service, tag, true}}
}

// parseTaggedName returns what [TAG.]SERVICE may mean, since both may have dots: the shortest name of a
// service comes first.
func parseTaggedName(name string) (out []instanceSelector) {
	for i := len(name) - 2; i > 0; i-- {
		if name[i] == '.' {
			out = append(out, instanceSelector{service: name[i+1:], tag: name[:i]})
		}
	}
	return append(out, instanceSelector{service: name})
}

// isNonTerminal reports whether there are names below rel, a name without domain and datacenter.
// Then it exists, though without records: NXDOMAIN would deny all below it (RFC 8020), and
// resolvers that minimise their questions (RFC 9156) ask for each ancestor of a name.
func (z *zone) isNonTerminal(rel string) bool {
	head, kind := cutLastLabel(rel)
	switch {
	case head == "" && (kind == "node" || kind == "service" || kind == "addr"):
		return true
	case kind == "node":
		return slices.ContainsFunc(z.Nodes(), func(node string) bool { return isAtOrBelow(node, head) })
	case kind == "service":
	case strings.HasPrefix(kind, "_"):
		head = rel
	default:
		return false
	}
	if head == "_tcp" || head == "_udp" {
		return true
	}
	for service, tag := range z.Tags() {
		if isAtOrBelow("_"+tag, head) && tag != "" || kind == "service" && isAtOrBelow(tag+"."+service, head) {
			return true
		}
	}
	return false
}

// isAtOrBelow reports whether name is parent or below it, ignoring case.
func isAtOrBelow(name, parent string) bool {
	i := len(name) - len(parent)
	return (i == 0 || i > 0 && name[i-1] == '.') && strings.EqualFold(name[i:], parent)
}

// cutLastLabel splits a name before its last label.
func cutLastLabel(name string) (head, last string) {
	i := strings.LastIndexByte(name, '.')
	return name[:max(i, 0)], name[i+1:]
}

// parseReverseName returns the IP address of a name in in-addr.arpa or ip6.arpa.
func parseReverseName(name string) (netip.Addr, bool) {
	labels := dns.SplitDomainName(name)
	slices.Reverse(labels)
	switch {
	case len(labels) == 34 && strings.HasSuffix(name, ".ip6.arpa."):
		if raw, err := hex.DecodeString(strings.Join(labels[2:], "")); err == nil && len(raw) == 16 {
			return netip.AddrFromSlice(raw)
		}
	case len(labels) == 6 && strings.HasSuffix(name, ".in-addr.arpa."):
		ip, err := netip.ParseAddr(strings.Join(labels[2:], "."))
		return ip, err == nil
	}
	return netip.Addr{}, false
}
