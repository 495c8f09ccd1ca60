package httpserver

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strconv"
	"strings"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/text"
)

// A hostAllowlist contains the hosts that a request's Host header may name. It protects against
// DNS rebinding: an attacker's web page may point its domain name at this agent, but the browser
// then sends that name as Host, and the request is rejected. Rebinding needs a name, so an
// agent that listens beyond loopback allows each IP address: behind a published port or a load
// balancer it cannot know its own. Loopback addresses are always allowed.
type hostAllowlist struct {
	anyIP   bool            // the agent listens beyond loopback
	listen  string          // the host part of the setting http.addr, normalized
	allowed map[string]bool // the setting http.allowed_hosts, normalized
}

func newHostAllowlist(addr string, allowed []string) hostAllowlist {
	l := hostAllowlist{listen: normalizeHost(hostOnly(addr)), allowed: map[string]bool{}}
	ip, _ := netip.ParseAddr(l.listen)
	l.anyIP = addr != "" && l.listen != "localhost" && !ip.Unmap().IsLoopback()
	for _, h := range allowed {
		l.allowed[strings.Trim(normalizeHost(h), "[]")] = true
	}
	return l
}

// allows reports whether a request may have the Host header host.
func (l hostAllowlist) allows(host string) bool {
	if host == "" {
		return true // an HTTP/1.0 client; browsers always send Host
	}
	h := normalizeHost(hostOnly(host))
	if h == "" {
		return false
	}
	if h == "localhost" || h == l.listen || l.allowed[h] {
		return true
	}
	ip, err := netip.ParseAddr(h)
	return err == nil && (l.anyIP || ip.Unmap().IsLoopback())
}

// allowsOrigin reports whether origin, the Origin header, is the host of this request or one of
// http.allowed_hosts.
func (l hostAllowlist) allowsOrigin(origin, host string) bool {
	u, err := url.Parse(origin)
	if err != nil || u.Host == "" {
		return false // this also rejects the origin "null"
	}
	if u.Scheme != "http" && u.Scheme != "https" {
		return false
	}
	return strings.EqualFold(u.Host, host) || l.allowed[normalizeHost(hostOnly(u.Host))]
}

// hostOnly strips a numeric port, and the brackets around an IPv6 address, from s.
func hostOnly(s string) string {
	if host, port, err := net.SplitHostPort(s); err == nil && strings.Trim(port, "0123456789") == "" {
		return host
	}
	if strings.HasPrefix(s, "[") && strings.HasSuffix(s, "]") {
		return s[1 : len(s)-1]
	}
	return s
}

// normalizeHost returns the host name in lower case and without a final dot.
func normalizeHost(s string) string { return strings.TrimSuffix(strings.ToLower(s), ".") }

// checkHost refuses a request whose Host header is not allowed.
func (s *Server) checkHost(r *http.Request) error {
	if s.policy.Load().hosts.allows(r.Host) {
		return nil
	}
	name := hostOnly(r.Host)
	s.hostLog.Warn(s.log, "refused a request for an unknown host name", "host", text.Clip(normalizeHost(name)),
		"fix", "if your clients use this name for the agent, add it to http.allowed_hosts")
	return api.KindMisdirected.Problem(
		fmt.Sprintf("the request is for host %q, which is not one of this agent's names", r.Host),
		fmt.Sprintf("use localhost or the listen address, or add %q to http.allowed_hosts", name))
}

// checkSocketHost rejects a request on the unix socket whose Host header names the TCP address
// of another agent. This keeps a request that was meant for the other agent from changing this one.
// A Host without a port is accepted by any agent.
func (s *Server) checkSocketHost(r *http.Request) error {
	host, port, err := net.SplitHostPort(r.Host)
	if err != nil {
		return nil
	}
	tcpAddr := "no TCP address"
	if s.cfg.TCP != nil {
		addr := s.cfg.TCP.Addr().String()
		tcpAddr = "the TCP address " + addr
		if sameEndpoint(addr, normalizeHost(host), port) {
			return nil
		}
	}
	return api.KindMisdirected.Problem(
		fmt.Sprintf("the request is for the agent at %s, but the agent at this socket has %s", r.Host, tcpAddr),
		"connect to the other agent, or leave the port out of the Host header")
}

// sameEndpoint reports whether host:port reaches the listener at listenAddr.
func sameEndpoint(listenAddr, host, port string) bool {
	ap, err := netip.ParseAddrPort(listenAddr)
	if err != nil || strconv.Itoa(int(ap.Port())) != port {
		return false
	}
	if host == "localhost" {
		return ap.Addr().IsUnspecified() || ap.Addr().IsLoopback()
	}
	ip, err := netip.ParseAddr(host)
	if err != nil {
		return false
	}
	return ap.Addr().IsUnspecified() || ip.Unmap() == ap.Addr().Unmap()
}

// checkOrigin rejects cross-origin requests from browsers. Other clients pass, because only
// browsers send the headers Origin and Sec-Fetch-Site.
func (s *Server) checkOrigin(r *http.Request) error {
	origin := r.Header.Get("Origin")
	site := r.Header.Get("Sec-Fetch-Site")
	switch {
	case origin != "" && !s.policy.Load().hosts.allowsOrigin(origin, r.Host):
		return crossOriginError(fmt.Sprintf("the request came from a web page with the origin %q", origin))
	case origin != "", site == "", site == "same-origin", site == "none":
		return nil
	case IsSafeMethod(r.Method) && r.Header.Get("Sec-Fetch-Mode") == "navigate" && r.Header.Get("Sec-Fetch-Dest") == "document":
		return nil // a person followed a link; the page with the link cannot read the answer
	}
	return crossOriginError(fmt.Sprintf("the request came from a %s web page", site))
}

func crossOriginError(detail string) error {
	return api.KindForbidden.Problem(detail,
		"use the agent's own page or the command line; behind a proxy, add its host name to http.allowed_hosts")
}

// IsSafeMethod reports whether a method only reads (RFC 9110, section 9.2.1).
func IsSafeMethod(method string) bool { return method == http.MethodGet || method == http.MethodHead }
