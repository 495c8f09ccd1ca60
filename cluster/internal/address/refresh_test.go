package address

import (
	"errors"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// The advertised address follows changes in the host's network, but survives a temporary outage.
func TestChooseFollowsNetworkChanges(t *testing.T) {
	seed := Peers{Seeds: addrs("10.0.0.1")}
	member := Peers{Members: addrs("10.0.0.1")}
	for _, tt := range []struct {
		name  string
		peers Peers
		steps string // each "interfaces > default route -> what is advertised"
	}{
		{"DHCP comes late", seed, "> -> 127.0.0.1; eth0 10.0.0.5 > 10.0.0.5 -> 10.0.0.5"},
		{"the route comes after the address", Peers{}, "> -> 127.0.0.1; eth0 203.0.113.5 > -> 203.0.113.5; eth0 203.0.113.5 > 203.0.113.5 -> 203.0.113.5"},
		{"Docker is up before DHCP", member, "docker0 172.17.0.1 > -> 172.17.0.1; docker0 172.17.0.1, eth0 10.0.0.5 > 10.0.0.5 -> 10.0.0.5"},
		{"zeroconf before DHCP", Peers{}, "eth0 169.254.3.4 > -> 169.254.3.4; eth0 10.0.0.5 > 10.0.0.5 -> 10.0.0.5"},
		{"a tunnel is up before the LAN", seed, "wg0 10.8.0.2/24 > -> 10.8.0.2; wg0 10.8.0.2/24, eth0 10.0.0.5/24 > -> 10.0.0.5"},
		{"the LAN is up before the tunnel", seed, "eth0 192.168.1.20 > 192.168.1.20 -> 192.168.1.20; eth0 192.168.1.20, wg0 10.0.0.5 > 192.168.1.20 -> 192.168.1.20; eth0 192.168.1.20, wg0 10.0.0.5/24 > 192.168.1.20 -> 10.0.0.5"},
		{"a new lease", seed, "eth0 10.0.0.5/24 > -> 10.0.0.5; eth0 10.0.0.6/24 > -> 10.0.0.6"},
		{"the private network comes late", Peers{}, "eth0 203.0.113.5 > 203.0.113.5 -> 203.0.113.5; eth0 203.0.113.5, eth1 10.0.0.5 > 203.0.113.5 -> 10.0.0.5"},
		{"a VPN takes the default route", member, "eth0 10.0.0.5/24 > 10.0.0.5 -> 10.0.0.5; eth0 10.0.0.5/24, tun0 10.8.0.2 > 10.8.0.2 -> 10.0.0.5"},
		{"a second network with as many seeds", Peers{Seeds: addrs("10.0.0.1 10.1.0.1")}, "eth1 10.1.0.5/24 > -> 10.1.0.5; eth0 10.0.0.5/24, eth1 10.1.0.5/24 > -> 10.1.0.5"},
		{"the cable is out for a while", member, "eth0 10.0.0.5/24, wg0 10.8.0.2 > -> 10.0.0.5; wg0 10.8.0.2 > -> 10.0.0.5; > -> 10.0.0.5; eth0 10.0.0.5/24 > -> 10.0.0.5"},
		{"a tunnel has the route meanwhile", member, "eth0 10.0.0.5/24, wg0 10.8.0.2 > -> 10.0.0.5; wg0 10.8.0.2 > 10.8.0.2 -> 10.8.0.2; eth0 10.0.0.5/24, wg0 10.8.0.2 > -> 10.0.0.5"},
		{"the cable is out and the next lease is another", member, "eth0 10.0.0.5/24 > -> 10.0.0.5; > -> 10.0.0.5; eth0 10.0.0.7/24 > -> 10.0.0.7"},
	} {
		m := &fakeHost{}
		c := Chooser{Bind: netip.IPv4Unspecified(), Host: m}
		for i, step := range strings.Split(tt.steps, ";") {
			host, want, _ := strings.Cut(step, "-> ")
			ifaces, route, _ := strings.Cut(host, ">")
			m.set("lo 127.0.0.1,"+ifaces, route)
			for range 2 {
				if got, err := c.Choose(t.Context(), tt.peers); err != nil || got.Addr.String() != want {
					t.Errorf("%s, step %d: Choose() = %s, %v, want %s", tt.name, i, got.Addr, err, want)
				}
			}
		}
	}
}

// Repeated calls to Choose look up no routes for a fixed address, and do not list unchanged
// interfaces again.
func TestRepeatedChooseLimitsHostLookups(t *testing.T) {
	var many Peers
	for i := range 1000 {
		many.Alive = append(many.Alive, netip.AddrFrom4([4]byte{10, 1, byte(i >> 8), byte(i)}))
	}
	for _, tt := range []struct {
		bind, advertise string
		routed          int
	}{
		{"10.0.0.5", "", 0},
		{"0.0.0.0", "10.0.0.9", 0},
		{"127.0.0.1", "", 0},
		{"0.0.0.0", "", 10 * maxRouteLookups},
	} {
		m := newFakeHost(t, "eth0 10.0.0.5", "10.0.0.5")
		c := Chooser{Bind: netip.MustParseAddr(tt.bind), Advertise: tt.advertise, Host: m}
		if _, err := c.Choose(t.Context(), Peers{}); err != nil {
			t.Fatal(err)
		}
		m.listed = 0
		m.routed = 0
		for range 10 {
			if _, err := c.Choose(t.Context(), many); err != nil {
				t.Errorf("case %+v: Choose failed: %v", tt, err)
			}
		}
		if m.listed > 0 || m.routed != tt.routed {
			t.Errorf("case %+v: ten Choose calls made %d interface listings and %d route lookups, want 0 listings and %d lookups", tt, m.listed, m.routed, tt.routed)
		}
	}
}

// An advertised hostname is resolved once a minute. Reordered records and failed lookups do not
// change the address.
func TestChooseResolvesHostnameOnceAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dns := &fakeDNS{hosts: map[string]string{"me": "198.51.100.7 198.51.100.8"}}
		c := Chooser{Bind: netip.IPv4Unspecified(), Advertise: "me", Resolver: dns, Host: newFakeHost(t, "eth0 10.0.0.5", "10.0.0.5")}
		if got, err := c.Choose(t.Context(), Peers{}); err != nil || got.Addr.String() != "198.51.100.7" {
			t.Fatalf("Choose() = %+v, %v, want 198.51.100.7", got, err)
		}
		again := func(want string, wantChange bool, lookups int) {
			t.Helper()
			dns.asked = nil
			for range 20 {
				time.Sleep(3 * time.Second)
				got, err := c.Choose(t.Context(), Peers{})
				if dns.err != nil && len(dns.asked) > 0 && err == nil {
					t.Error("Choose succeeded after a failed DNS lookup, want an error")
				}
				if dns.err == nil && err != nil {
					t.Error(err)
				}
				if got.Addr.String() != want && (len(dns.asked) > 0 || !wantChange) {
					t.Errorf("Choose() = %s, want %s", got.Addr, want)
				}
			}
			if len(dns.asked) != lookups {
				t.Errorf("Choose made %d DNS lookups in a minute, want %d", len(dns.asked), lookups)
			}
		}
		dns.hosts["me"] = "198.51.100.8 198.51.100.7"
		again("198.51.100.7", false, 1)
		dns.hosts["me"] = "198.51.100.8 198.51.100.9"
		again("198.51.100.8", true, 1)
		dns.err = errors.New("server misbehaving")
		again("198.51.100.8", false, 1)
		dns.err = nil
		again("198.51.100.8", false, 1)

		// A change in the interfaces triggers an immediate lookup.
		dns.asked = nil
		dns.hosts["me"] = "198.51.100.10"
		c.Host.(*fakeHost).set("eth0 10.0.0.6", "10.0.0.6")
		if got, err := c.Choose(t.Context(), Peers{}); err != nil || got.Addr.String() != "198.51.100.10" {
			t.Errorf("Choose() after an interface change = %+v, %v, want 198.51.100.10", got, err)
		}
	})
}
