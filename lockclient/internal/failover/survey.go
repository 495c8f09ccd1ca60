// Package failover answers one question: if the host of the Redis primary died now, would locks return?
// It applies Sentinel's own rules to what the Sentinels and servers have reported, and does no I/O.
//
// Locks return if all of the following hold without that host:
//
//  1. A Sentinel wins an election (votes.go).
//  2. That Sentinel has a replica to promote, and the remaining servers are a majority (replicas.go).
//  3. A client on this host finds the new primary, and can use it (client.go).
//
// What could not be read is unknown: it causes no problem, but neither does it let a Verdict say that
// locks survive. The package does not see whether a replica obeys Sentinel's commands, or whether the
// replicas can log in to one another.
package failover

import (
	"net"
	"net/netip"
	"slices"

	"github.com/peerhq/peer/internal/base/sentinelview"
)

// A Survey is what one client has learned. Each address has the form HOST:PORT.
type Survey struct {
	Name      string // under which the Sentinels monitor the primary
	Primary   string // the server that the client uses; empty if it has found none
	Sentinels []Sentinel
	// NeedsManualSetup is true with TLS or ACL users, which `peer redis setup` does not support.
	NeedsManualSetup bool

	Servers   int // the client's Config.Servers
	Connected int // the replicas that respond to the primary; set only with Servers

	Trials []Trial  // empty unless the replicas were tested
	Strays []string // those of Unaccounted that run as a primary of their own; empty unless they were tested
}

// A Sentinel is one Sentinel's answer. Only Addr and Listed are set if it gave none.
type Sentinel struct {
	Addr   string
	Listed bool // it is in the client's URL

	Primary     string // the server that it monitors under Survey.Name
	Unmonitored bool   // it knows no such name

	Master   Instance   // SENTINEL MASTER; nil if that is denied
	Others   []Instance // SENTINEL SENTINELS; nil if that is denied
	Replicas []Instance // SENTINEL REPLICAS; nil if that is denied

	IPs map[string]string // the address of each host name above that has only one
}

// Hosts returns the hosts that s mentions.
func (s Sentinel) Hosts() []string {
	hosts := []string{hostOf(s.Addr), hostOf(s.Primary)}
	for _, i := range slices.Concat(s.Others, s.Replicas) {
		hosts = append(hosts, i["ip"])
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// machineOf returns the IP address of the host in addr if that is known, and otherwise its name.
func (s Survey) machineOf(addr string) string {
	host := hostOf(addr)
	for _, sentinel := range s.Sentinels {
		if ip := sentinel.IPs[host]; ip != "" {
			return ip
		}
	}
	return host
}

// Same reports whether two addresses are known to lead to the same place.
func (s Survey) Same(a, b string) bool {
	_, portA, _ := net.SplitHostPort(a)
	_, portB, _ := net.SplitHostPort(b)
	return portA == portB && s.machineOf(a) == s.machineOf(b)
}

// An Instance is a Sentinel's description of a server or of another Sentinel.
type Instance = sentinelview.Instance

// A Trial is the result of using a replica from the client's host, as after its promotion.
type Trial struct {
	Addr         string
	Refusal, Fix string // why locks would not work there; empty if no reason was found
	MinReplicas  int    // how many replicas it needs to accept writes; 0 if none or unknown
}

func hostOf(addr string) string {
	host, _, _ := net.SplitHostPort(addr)
	return host
}

// IsLoopback reports whether addr, a HOST:PORT, means another server on each host.
func IsLoopback(addr string) bool { return isLoopbackHost(hostOf(addr)) }

func isLoopbackHost(host string) bool {
	ip, _ := netip.ParseAddr(host)
	return ip.IsLoopback() || host == "localhost"
}
