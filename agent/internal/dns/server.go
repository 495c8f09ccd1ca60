// Package dns answers DNS queries for peers and their services with those that are live:
//
//	NAME.node.peer          A, AAAA        a member
//	web.service.peer        A, AAAA, SRV   the healthy instances of web
//	canary.web.service.peer                those with the tag canary
//	_web._tcp.service.peer  SRV            the form of RFC 2782
//
// As in Consul, the datacenter may follow: web.service.dc1.peer or web.service.dc1.dc.peer.
// Names in another datacenter do not exist.
//
// Instances are in rotated order, with TTL 0. An answer that is too large, mostly over
// UDP, is truncated, with the TC bit set; the same client then gets the same instances
// each time. Over TCP about 1,000 instances fit. If no instance has an IP address, the
// answer is a CNAME with the host name of one.
//
// The zone has SOA and NS records, which name the peer that answers. PTR records name the
// members and services at an address. A name that does not exist is NXDOMAIN. A service
// without healthy instances, or a name without records of the requested type, is an empty
// answer. Queries for other domains are refused. Until the Source is settled, queries get
// SERVFAIL.
//
// The target of an SRV record is NAME.node.peer, or HEX.addr.peer if the instance has another
// address than its member, or the member's name cannot be part of a domain name.
//
// The weights of SRV records have the proportions of those of the services. The largest in an
// answer is 65535.
//
// The package knows nothing about gossip: a Source says what is live. Goroutines: one per
// listener, and those of the dns library for each query. Close waits for them.
package dns

import (
	"context"
	"errors"
	"fmt"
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
	IP     netip.Addr // of the member
	Addr   string     // of the service: an IP address or a host name; empty means IP
	Port   uint16
	Weight int // relative to the other instances; less than 1 means 1
}

// Source has the data for the answers. Its methods are called concurrently.
type Source interface {
	// Settled returns nil, or why the Source does not know the cluster yet. Until then
	// queries get SERVFAIL, which makes a resolver ask another server.
	Settled() error
	// Service returns the usable instances of the service called name, in the order in
	// which to try them. With a tag it returns only those that have it. known reports
	// whether the service exists at all. The order must rotate separately for each tag and
	// kind, which is "A", "AAAA", "SRV" or "": a resolver asks for several kinds at once.
	Service(name, tag, kind string) (live []Target, known bool)
	// Node returns the address of the member called name, ignoring case, whether it is
	// live, and whether it is known.
	Node(name string) (ip netip.Addr, live, known bool)
	// Self returns the name of the member that answers.
	Self() string
	// Datacenter returns the datacenter that names may have, ignoring case.
	Datacenter() string
	// Names returns the names at the address ip, such as NAME.node and web.service.
	Names(ip netip.Addr) []string
}

// Config says where a Server listens and what it answers.
type Config struct {
	// UDP and TCP are the sockets to serve. The Server closes them.
	UDP net.PacketConn
	TCP net.Listener
	// Domain is the zone. Default: DefaultDomain.
	Domain string
	// Logger gets errors. Default: none.
	Logger hclog.Logger
}

// Served counts queries by result: answered with records, answered without one, and
// refused or failed.
type Served struct{ OK, None, Failed atomic.Uint64 }

// Served returns the counts so far.
func (s *Server) Served() *Served { return &s.served }

// Server is a running DNS server.
type Server struct {
	zone    atomic.Pointer[string] // with a final dot
	source  Source
	log     hclog.Logger
	served  Served
	servers []*dns.Server
	wg      sync.WaitGroup
	once    sync.Once
	closing context.CancelFunc // tells the TCP connections
}

// ValidateDomain returns an error if s cannot be Config.Domain.
func ValidateDomain(s string) error {
	labels, ok := dns.IsDomainName(s)
	if !ok || labels == 0 || len(s) > 100 || strings.ContainsAny(s, " \t_\\") {
		return fmt.Errorf("%q is not a domain; write one such as %s or peer.example.net", s, DefaultDomain)
	}
	return nil
}

// SetDomain changes the zone. The domain must be valid (ValidateDomain).
func (s *Server) SetDomain(domain string) {
	domain = dns.CanonicalName(domain)
	s.zone.Store(&domain)
}

func (s *Server) domain() string { return *s.zone.Load() }

// Start answers queries until Close.
func Start(cfg Config, source Source) (*Server, error) {
	if cfg.Domain == "" {
		cfg.Domain = DefaultDomain
	}
	if err := ValidateDomain(cfg.Domain); err != nil {
		return nil, fmt.Errorf("start dns: %w", err)
	}
	if cfg.UDP == nil || cfg.TCP == nil {
		return nil, errors.New("start dns: it needs a UDP and a TCP listener")
	}
	if cfg.Logger == nil {
		cfg.Logger = hclog.NewNullLogger()
	}
	ctx, cancel := context.WithCancel(context.Background())
	s := &Server{source: source, log: cfg.Logger, closing: cancel}
	s.SetDomain(cfg.Domain)
	s.run(&dns.Server{PacketConn: cfg.UDP, Handler: s.handler(true), UDPSize: maxUDP})
	tcp := listener{netutil.LimitListener(cfg.TCP, maxConns), ctx}
	s.run(&dns.Server{Listener: tcp, Handler: s.handler(false), ReadTimeout: 5 * time.Second, IdleTimeout: func() time.Duration { return 8 * time.Second }})
	return s, nil
}

func (s *Server) run(srv *dns.Server) {
	up := make(chan struct{})
	srv.NotifyStartedFunc = func() { close(up) }
	s.servers = append(s.servers, srv)
	s.wg.Go(func() {
		if err := srv.ActivateAndServe(); err != nil {
			s.log.Error("dns server stopped", "err", err)
		}
	})
	<-up
}

// Close stops the server and returns when the last answer is sent or ctx is done.
func (s *Server) Close(ctx context.Context) error {
	var errs []error
	s.once.Do(func() {
		s.closing()
		for _, srv := range s.servers {
			errs = append(errs, srv.ShutdownContext(ctx))
		}
		s.wg.Wait()
	})
	return errors.Join(errs...)
}

func (s *Server) handler(udp bool) dns.Handler {
	return dns.HandlerFunc(func(w dns.ResponseWriter, req *dns.Msg) {
		client, _, _ := net.SplitHostPort(w.RemoteAddr().String()) // without the port, which changes
		m := s.answer(req, udp, client)
		switch {
		case m.Rcode != dns.RcodeSuccess && m.Rcode != dns.RcodeNameError:
			s.served.Failed.Add(1)
		case len(m.Answer) == 0:
			s.served.None.Add(1)
		default:
			s.served.OK.Add(1)
		}
		if err := w.WriteMsg(m); err != nil {
			s.log.Debug("write dns answer", "err", err)
		}
	})
}
