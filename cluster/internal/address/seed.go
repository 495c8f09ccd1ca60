package address

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/peerhq/peer/cluster/internal/text"
	"github.com/peerhq/peer/internal/base/naming"
)

const (
	// maxSeedAddrs bounds the addresses of one seed; one that answers is enough to join.
	maxSeedAddrs = 64
	// maxSRVLookups bounds the SRV targets that are resolved concurrently.
	maxSRVLookups = 8
)

// Resolver resolves names; *net.Resolver implements it.
type Resolver interface {
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
	LookupSRV(ctx context.Context, service, proto, name string) (cname string, addrs []*net.SRV, err error)
}

// Seed is a configured address through which to join the cluster.
type Seed struct {
	text string     // as it was configured
	addr netip.Addr // set for an IP literal; otherwise host or srv is set
	host string
	srv  string
	port uint16
}

// String returns s as it was configured.
func (s Seed) String() string { return s.text }

// ParseSeed parses a seed: HOST, HOST:PORT, an IP address with or without a port (IPv6
// with a port in brackets), dns+HOST, dns+HOST:PORT or dnssrv+_SERVICE._PROTO.NAME.
// Without a port it uses defaultPort. It does not use DNS.
func ParseSeed(s string, defaultPort uint16) (Seed, error) {
	out := Seed{text: s, port: defaultPort}
	rest := s
	scheme := ""
	if before, after, ok := strings.Cut(s, "+"); ok {
		scheme = before
		rest = after
	}
	switch {
	case s == "":
		return Seed{}, errors.New("seed is empty: use HOST, HOST:PORT, dns+HOST or dnssrv+NAME")
	case strings.Contains(s, "://"):
		return Seed{}, seedError(s, "it is a URL: give HOST:PORT")
	case scheme == "dnssrv":
		if strings.Contains(rest, ":") {
			return Seed{}, seedError(s, "the port comes from the SRV records: remove it from the seed")
		}
		if why := whyInvalidHost(rest); why != "" {
			return Seed{}, seedError(s, why)
		}
		out.srv = rest
		return out, nil
	case scheme != "" && scheme != "dns":
		return Seed{}, seedError(s, fmt.Sprintf("%s+ is not known: use dns+HOST or dnssrv+NAME", text.Quote(scheme)))
	}

	if ip, err := netip.ParseAddr(rest); err == nil {
		return out.withAddr(ip)
	}
	host := rest
	if strings.HasPrefix(rest, "[") && strings.HasSuffix(rest, "]") {
		host = rest[1 : len(rest)-1]
	} else if h, p, err := net.SplitHostPort(rest); err == nil {
		port, err := strconv.ParseUint(p, 10, 16)
		if err != nil || port == 0 {
			return Seed{}, seedError(s, fmt.Sprintf("port %s: use a port from 1 to 65535", text.Quote(p)))
		}
		host = h
		out.port = uint16(port)
	} else if strings.Contains(rest, ":") {
		return Seed{}, seedError(s, "it does not parse: use HOST:PORT, and an IPv6 address with a port as [ADDRESS]:PORT")
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		return out.withAddr(ip)
	}
	if strings.HasPrefix(rest, "[") {
		return Seed{}, seedError(s, "the text in the brackets is not an IPv6 address")
	}
	if why := whyInvalidHost(host); why != "" {
		return Seed{}, seedError(s, why)
	}
	out.host = host
	return out, nil
}

// withAddr returns s with the address ip, or an error if ip is not a unicast address that all hosts
// can dial.
func (s Seed) withAddr(ip netip.Addr) (Seed, error) {
	ip = ip.Unmap()
	if ip.IsUnspecified() || ip.IsMulticast() {
		return Seed{}, seedError(s.text, fmt.Sprintf("%s is not a host address: use the address of a peer", ip))
	}
	if text.Unprintable(ip.Zone()) >= 0 {
		return Seed{}, seedError(s.text,
			"its zone cannot be printed, and a seed must not have a zone: set "+naming.Seeds()+" to an address that all hosts can reach")
	}
	if isLinkLocal6(ip) || ip.Zone() != "" {
		return Seed{}, seedError(s.text,
			fmt.Sprintf("%s is valid only on one link of one host: set %s to a name or an address that all hosts can reach", ip, naming.Seeds()))
	}
	s.addr = ip
	return s, nil
}

// Resolve returns the current addresses of s, at most 64, without duplicates. Nothing is cached,
// so that changed DNS records take effect at the next call.
func (s Seed) Resolve(ctx context.Context, r Resolver) ([]netip.AddrPort, error) {
	var addrs []netip.AddrPort
	var err error
	switch {
	case s.addr.IsValid():
		return []netip.AddrPort{netip.AddrPortFrom(s.addr, s.port)}, nil
	case s.srv != "":
		addrs, err = lookupSRV(ctx, r, s.srv)
	default:
		addrs, err = lookupHost(ctx, r, s.host, s.port)
	}
	if err != nil {
		return nil, fmt.Errorf("resolve seed %s: %w%s", text.Quote(s.text), err, dnsErrorAdvice(err))
	}
	if len(addrs) == 0 {
		return nil, fmt.Errorf("resolve seed %s: the name has no usable address: check its DNS records", text.Quote(s.text))
	}
	if len(addrs) > maxSeedAddrs {
		// DNS may answer in the same order each time. Choose another 64 each time, so
		// that 64 dead ones do not hide the others for ever.
		if s.srv == "" {
			rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
		}
		addrs = addrs[:maxSeedAddrs]
	}
	return addrs, nil
}

// lookupHost resolves host to its distinct dialable addresses, each with port.
func lookupHost(ctx context.Context, r Resolver, host string, port uint16) ([]netip.AddrPort, error) {
	ips, err := r.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return nil, err
	}
	seen := make(map[netip.Addr]bool, len(ips))
	addrs := make([]netip.AddrPort, 0, len(ips))
	for _, ip := range ips {
		ip = ip.Unmap()
		if !ip.IsValid() || ip.IsUnspecified() || ip.IsMulticast() || isLinkLocal6(ip) || seen[ip] {
			continue
		}
		seen[ip] = true
		addrs = append(addrs, netip.AddrPortFrom(ip, port))
	}
	return addrs, nil
}

// lookupSRV returns the addresses of the targets of name, ordered by their priorities and
// weights. It skips targets without an address, and fails if none has one.
func lookupSRV(ctx context.Context, r Resolver, name string) ([]netip.AddrPort, error) {
	_, records, err := r.LookupSRV(ctx, "", "", name)
	if err != nil && len(records) == 0 {
		return nil, err
	}
	records = records[:min(len(records), maxSeedAddrs)]

	found := make([][]netip.AddrPort, len(records))
	errs := make([]error, len(records))
	var wg sync.WaitGroup
	slots := make(chan struct{}, maxSRVLookups)
	for i, rec := range records {
		if rec.Port == 0 || rec.Target == "" || rec.Target == "." { // RFC 2782: "." means that the service does not exist
			continue
		}
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			found[i], errs[i] = lookupHost(ctx, r, rec.Target, rec.Port)
		})
	}
	wg.Wait()

	seen := make(map[netip.AddrPort]bool)
	var addrs []netip.AddrPort
	for _, targetAddrs := range found {
		for _, a := range targetAddrs {
			if !seen[a] {
				seen[a] = true
				addrs = append(addrs, a)
			}
		}
	}
	if len(addrs) == 0 {
		return nil, cmp.Or(JoinErrors("SRV targets, none resolves", errs), err)
	}
	return addrs, nil
}

// dnsErrorAdvice returns advice to append to the error of a DNS query, or "" if there is none.
func dnsErrorAdvice(err error) string {
	var dns *net.DNSError
	switch {
	case errors.As(err, &dns) && dns.IsNotFound:
		return ": check its spelling and its DNS records, or use an IP address"
	case errors.As(err, &dns), errors.Is(err, context.DeadlineExceeded):
		return ": check that this host's DNS server answers, or use an IP address"
	}
	return ""
}

func seedError(s, why string) error { return fmt.Errorf("seed %s: %s", text.Quote(s), why) }

// whyInvalidHost returns why h cannot be a host name, "" if it can.
func whyInvalidHost(h string) string {
	if h == "" {
		return "the host is missing: use HOST or HOST:PORT"
	}
	h = strings.TrimSuffix(h, ".")
	if len(h) > 253 {
		return fmt.Sprintf("the name has %d bytes, but DNS allows only 253", len(h))
	}
	last := ""
	for label := range strings.SplitSeq(h, ".") {
		if label == "" || len(label) > 63 {
			return "a part of the name between dots is empty or longer than 63 bytes"
		}
		for _, r := range label {
			if text.IsAlphanumeric(r) || r == '-' || r == '_' {
				continue
			}
			if r >= utf8.RuneSelf {
				return fmt.Sprintf("the name has the character %q: write it in its xn-- form", r)
			}
			return fmt.Sprintf("the name has the character %q: use a single HOST or HOST:PORT", r)
		}
		last = label
	}
	if strings.Trim(last, "0123456789") == "" {
		return "it is neither an IP address nor a name: an IPv4 address has four numbers from 0 to 255"
	}
	return ""
}
