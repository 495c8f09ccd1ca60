package dns

import (
	"encoding/hex"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"
)

// A zone resolves names under one domain from a Source.
type zone struct {
	Source
	domain string // the zone's name in lower case, with a final dot
	limit  int    // maximum number of addresses in an answer; 0 means no limit

	truncated truncatedAnswers
}

// records holds the records for the answer section and for the additional section, which has the
// addresses of the hosts that the answer names.
type records struct{ answer, extra []dns.RR }

// contains reports whether name is at or below the domain.
func (z *zone) contains(name string) bool { return dns.IsSubDomain(z.domain, name) }

// lookup returns the records for q, whose name is in the zone, and whether that name exists.
func (z *zone) lookup(q dns.Question) (r records, exists bool) {
	rel := strings.TrimSuffix(strings.TrimSuffix(dns.CanonicalName(q.Name), z.domain), ".")
	if rel == "" {
		return z.apexRecords(q), true
	}
	// As in Consul, a name may end in the datacenter, as .DC or .DC.dc. Try it with and without
	// that suffix.
	dc := strings.ToLower(z.Datacenter())
	candidates := []string{rel}
	for _, end := range []string{"." + dc + ".dc", "." + dc} {
		if local, ok := strings.CutSuffix(rel, end); ok {
			candidates = append(candidates, local)
		}
	}
	for _, rel := range candidates {
		r, exists = z.lookupLeaf(q, rel)
		if exists {
			return r, true
		}
	}
	return records{}, isAtOrBelow(dc, rel) || isAtOrBelow(dc+".dc", rel) || slices.ContainsFunc(candidates, z.isNonTerminal)
}

// lookupLeaf returns the records for rel, a name without the domain and datacenter, and whether
// rel names a member, a service or an address.
func (z *zone) lookupLeaf(q dns.Question, rel string) (r records, exists bool) {
	head, lastLabel := cutLastLabel(rel)
	switch {
	case head == "":
	case lastLabel == "node":
		ip, live, known := z.Node(head)
		if live {
			r.answer = appendIP(nil, q.Name, q.Qtype, ip)
		}
		return r, known
	case lastLabel == "addr":
		raw, err := hex.DecodeString(head)
		if ip, ok := netip.AddrFromSlice(raw); ok && err == nil {
			return records{answer: appendIP(nil, q.Name, q.Qtype, ip)}, true
		}
	case lastLabel == "service":
		return z.serviceRecords(q, append(parseRFC2782Name(head), parseTaggedName(head)...))
	case lastLabel == "next":
		selectors := parseTaggedName(head)
		for i := range selectors {
			selectors[i].next = true
		}
		return z.serviceRecords(q, selectors)
	case strings.HasPrefix(lastLabel, "_"): // _web._tcp, without the label "service"
		return z.serviceRecords(q, parseRFC2782Name(rel))
	}
	return r, false
}

// An instanceSelector selects the instances of a service that have a tag, or all its instances
// if tag is empty.
type instanceSelector struct {
	service, tag string
	rfc2782      bool // the query used the RFC 2782 form _SERVICE._TAG
	next         bool // the query asks for one instance, by round robin
}

// parseRFC2782Name returns the possible meanings of _SERVICE._TAG, in order of preference. The
// tag tcp selects all instances, and so does udp if no instance has that tag.
func parseRFC2782Name(name string) []instanceSelector {
	service, tag, ok := strings.Cut(name, "._")
	service, prefixed := strings.CutPrefix(service, "_")
	switch {
	case !ok || !prefixed || service == "" || tag == "":
		return nil
	case tag == "tcp":
		return []instanceSelector{{service: service, rfc2782: true}}
	case tag == "udp":
		return []instanceSelector{{service: service, tag: tag, rfc2782: true}, {service: service, rfc2782: true}}
	}
	return []instanceSelector{{service: service, tag: tag, rfc2782: true}}
}

// parseTaggedName returns the possible meanings of [TAG.]SERVICE, shortest service name first.
// There can be several, because both tags and service names may contain dots.
func parseTaggedName(name string) (out []instanceSelector) {
	for i := len(name) - 2; i > 0; i-- {
		if name[i] == '.' {
			out = append(out, instanceSelector{service: name[i+1:], tag: name[:i]})
		}
	}
	return append(out, instanceSelector{service: name})
}

// isNonTerminal reports whether there are names below rel, a name without the domain and
// datacenter. Such a name, an empty non-terminal, must get an empty answer instead of NXDOMAIN.
// NXDOMAIN would deny all names below it (RFC 8020), and resolvers that minimise their queries (RFC
// 9156) ask for each ancestor of a name.
func (z *zone) isNonTerminal(rel string) bool {
	head, lastLabel := cutLastLabel(rel)
	switch {
	case head == "" && slices.Contains([]string{"node", "service", "next", "addr"}, lastLabel):
		return true
	case lastLabel == "node":
		return slices.ContainsFunc(z.Nodes(), func(node string) bool { return isAtOrBelow(node, head) })
	case lastLabel == "service":
		return z.hasRFC2782NameBelow(head) || z.hasTaggedNameBelow(head)
	case lastLabel == "next":
		return z.hasTaggedNameBelow(head)
	case strings.HasPrefix(lastLabel, "_"):
		return z.hasRFC2782NameBelow(rel)
	}
	return false
}

// hasRFC2782NameBelow reports whether some name _SERVICE._TAG is below parent.
func (z *zone) hasRFC2782NameBelow(parent string) bool {
	if parent == "_tcp" || parent == "_udp" {
		return true
	}
	for _, tag := range z.ServiceTags() {
		if tag != "" && isAtOrBelow("_"+tag, parent) {
			return true
		}
	}
	return false
}

// hasTaggedNameBelow reports whether some name [TAG.]SERVICE is at or below parent.
func (z *zone) hasTaggedNameBelow(parent string) bool {
	for service, tag := range z.ServiceTags() {
		if isAtOrBelow(tag+"."+service, parent) {
			return true
		}
	}
	return false
}

// isAtOrBelow reports whether name is parent or below it, ignoring case.
func isAtOrBelow(name, parent string) bool {
	start := len(name) - len(parent)
	if start < 0 {
		return false
	}
	atLabelBoundary := start == 0 || name[start-1] == '.'
	return atLabelBoundary && strings.EqualFold(name[start:], parent)
}

// cutLastLabel splits a name before its last label.
func cutLastLabel(name string) (head, last string) {
	i := strings.LastIndexByte(name, '.')
	return name[:max(i, 0)], name[i+1:]
}

// parseReverseName returns the IP address of a name in in-addr.arpa or ip6.arpa.
func parseReverseName(name string) (netip.Addr, bool) {
	if !strings.HasSuffix(name, ".arpa.") {
		return netip.Addr{}, false
	}
	labels := dns.SplitDomainName(name)
	slices.Reverse(labels)
	switch {
	case len(labels) == 34 && strings.HasSuffix(name, ".ip6.arpa."): // 32 nibbles and the suffix
		if raw, err := hex.DecodeString(strings.Join(labels[2:], "")); err == nil && len(raw) == 16 {
			return netip.AddrFromSlice(raw)
		}
	case len(labels) == 6 && strings.HasSuffix(name, ".in-addr.arpa."): // 4 octets and the suffix
		ip, err := netip.ParseAddr(strings.Join(labels[2:], "."))
		return ip, err == nil
	}
	return netip.Addr{}, false
}
