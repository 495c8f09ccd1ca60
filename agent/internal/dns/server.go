// Package dns is an authoritative DNS server for the cluster's members and healthy service
// instances:
//
//	NAME.node.peer           A, AAAA        a member
//	[TAG.]web.service.peer   A, AAAA, SRV   the instances of web, or those with the tag
//	[TAG.]web.next.peer      A, AAAA, SRV   one of those instances, by round robin
//	_web._TAG[.service].peer A, AAAA, SRV   the instances, as in RFC 2782; _tcp matches any tag
//	HEX.addr.peer            A, AAAA        an SRV target whose address is not a member's
//
// The manual's page "dns" specifies the answers. The server does not recurse: it refuses names
// outside its domain, and reverse lookups of addresses outside the cluster.
//
// The package knows nothing about gossip: a Source provides the live members and instances.
// Goroutines: one per listener, and the dns library's for each query. Close waits for them.
package dns

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"net"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/miekg/dns"
	"golang.org/x/net/netutil"
)

// DefaultDomain is used when Config.Domain is empty.
const DefaultDomain = "peer"

// Target is one instance of a service.
type Target struct {
	Node   string     // the member's name
	NodeIP netip.Addr // the member's address
	Addr   string     // the service's own IP address or host name; if empty, NodeIP is used
	Port   uint16
	Weight int // relative to the other instances; less than 1 means 1
}

// ServiceIP returns the IP address of t. The result is invalid if t has a host name instead.
func (t Target) ServiceIP() netip.Addr {
	if t.Addr == "" {
		return t.NodeIP.Unmap()
	}
	ip, _ := netip.ParseAddr(t.Addr)
	return ip.Unmap()
}

// A ServiceQuery asks for the instances of a service.
type ServiceQuery struct {
	Name string
	Tag  string // if it is not empty, only instances with this tag match
	Kind string // the record type: "A", "AAAA", "SRV", or "" for any other
	Next bool   // the name is below next.DOMAIN, so the answer has only one instance
}

// Source provides the members and services. Its methods are called concurrently.
type Source interface {
	// Ready returns an error as long as the Source does not know the cluster yet. Until then
	// queries get SERVFAIL, which makes a resolver ask another server.
	Ready() error
	// Version returns a number that changes whenever a member or an instance does.
	Version() uint64
	// Service returns all healthy instances that match q, in the order in which clients should
	// try them. known reports whether the service exists at all. The order must rotate separately
	// for each distinct q: a resolver asks for several kinds at once, and a proxy that polls for
	// all instances must not take turns from the callers of one.
	Service(q ServiceQuery) (live []Target, known bool)
	// ServiceTags yields (service, tag) pairs: each service once with an empty tag, and once with each
	// tag of its instances.
	ServiceTags() iter.Seq2[string, string]
	// Nodes returns the names of the known members.
	Nodes() []string
	// Node returns the address of the member called name, ignoring case, whether it is
	// live, and whether it is known.
	Node(name string) (ip netip.Addr, live, known bool)
	// Self returns the name of the local member.
	Self() string
	// Datacenter returns the datacenter label that a query name may contain, as in Consul. It is
	// compared ignoring case.
	Datacenter() string
	// ReverseNames returns the names that resolve to ip, without the domain, such as NAME.node and
	// web.service.
	ReverseNames(ip netip.Addr) []string
}

// Config configures a Server.
type Config struct {
	// UDP and TCP are the sockets to serve. The Server closes them.
	UDP net.PacketConn
	TCP net.Listener
	// Domain is the zone. Default: DefaultDomain.
	Domain string
	// Limit is the maximum number of addresses in an answer. Default: no limit.
	Limit int
	// Logger logs errors. Default: no logging.
	Logger hclog.Logger
}

// QueryCounts counts queries by result: answered with records (OK), answered without records (Empty),
// and refused or failed (Failed).
type QueryCounts struct{ OK, Empty, Failed atomic.Uint64 }

// QueryCounts returns the counts so far.
func (s *Server) QueryCounts() *QueryCounts { return &s.counts }

// Server is a running DNS server.
type Server struct {
	zone        atomic.Pointer[zone]
	source      Source
	log         hclog.Logger
	counts      QueryCounts
	servers     []*dns.Server
	wg          sync.WaitGroup
	closeOnce   sync.Once
	signalClose context.CancelFunc // shortens the write deadlines of TCP connections
}

// ValidateDomain returns an error if s cannot be Config.Domain.
func ValidateDomain(s string) error {
	labels, ok := dns.IsDomainName(s)
	if !ok || labels == 0 || len(s) > 100 || strings.ContainsAny(s, " \t_\\") {
		return fmt.Errorf("%q is not a domain; use a name such as %s or peer.example.net", s, DefaultDomain)
	}
	return nil
}

// Configure changes Config.Domain, which must be valid (ValidateDomain), and Config.Limit.
func (s *Server) Configure(domain string, limit int) {
	s.zone.Store(&zone{Source: s.source, domain: dns.CanonicalName(cmp.Or(domain, DefaultDomain)), limit: limit})
}

// Start answers queries until Close.
func Start(cfg Config, source Source) (*Server, error) {
	if err := ValidateDomain(cmp.Or(cfg.Domain, DefaultDomain)); err != nil {
		return nil, fmt.Errorf("start dns: %w", err)
	}
	if cfg.UDP == nil || cfg.TCP == nil {
		return nil, errors.New("start dns: it needs a UDP and a TCP listener")
	}
	if cfg.Logger == nil {
		cfg.Logger = hclog.NewNullLogger()
	}
	ctx, cancel := context.WithCancel(context.Background())
	s := &Server{source: source, log: cfg.Logger, signalClose: cancel}
	s.Configure(cfg.Domain, cfg.Limit)
	s.run(&dns.Server{PacketConn: cfg.UDP, Handler: s.handler(true), UDPSize: maxUDPSize})
	tcp := deadlineListener{netutil.LimitListener(cfg.TCP, maxConns), ctx}
	s.run(&dns.Server{Listener: tcp, Handler: s.handler(false), ReadTimeout: 5 * time.Second, IdleTimeout: func() time.Duration { return 8 * time.Second }})
	return s, nil
}

// run starts srv in a goroutine, and returns once it is serving.
func (s *Server) run(srv *dns.Server) {
	up := make(chan struct{})
	srv.NotifyStartedFunc = func() { close(up) }
	s.servers = append(s.servers, srv)
	s.wg.Go(func() {
		if err := srv.ActivateAndServe(); err != nil {
			s.log.Error("failed to serve dns; this listener has stopped", "err", err)
		}
	})
	<-up
}

// Close stops the server and returns when the last answer is sent or ctx is done.
func (s *Server) Close(ctx context.Context) error {
	var errs []error
	s.closeOnce.Do(func() {
		s.signalClose()
		for _, srv := range s.servers {
			errs = append(errs, srv.ShutdownContext(ctx))
		}
		s.wg.Wait()
	})
	return errors.Join(errs...)
}

// handler returns the query handler for the UDP socket or, if udp is false, the TCP listener.
func (s *Server) handler(udp bool) dns.Handler {
	return dns.HandlerFunc(func(w dns.ResponseWriter, req *dns.Msg) {
		client, _, _ := net.SplitHostPort(w.RemoteAddr().String()) // without the port, which changes
		m := s.answer(req, udp, client)
		switch {
		case m.Rcode != dns.RcodeSuccess && m.Rcode != dns.RcodeNameError:
			s.counts.Failed.Add(1)
		case len(m.Answer) == 0:
			s.counts.Empty.Add(1)
		default:
			s.counts.OK.Add(1)
		}
		if err := w.WriteMsg(m); err != nil {
			s.log.Debug("failed to send a dns answer", "err", err)
		}
	})
}
