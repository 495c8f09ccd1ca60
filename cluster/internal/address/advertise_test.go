package address

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
)

// fakeHost is a Host with fixed interfaces and routes.
type fakeHost struct {
	ifaces []Interface
	links  []netip.Prefix
	routes []netip.Addr // source addresses of the default routes
	broken error        // returned by Addrs and Interfaces

	listed, routed int // call counts
}

// newFakeHost returns a host with the given interfaces, such as "eth0 10.0.0.5/24, lo 127.0.0.1".
// routes lists the source addresses of its default routes.
func newFakeHost(t testing.TB, ifaces, routes string) *fakeHost {
	t.Helper()
	m := &fakeHost{}
	m.set(ifaces, routes)
	return m
}

func (m *fakeHost) set(ifaces, routes string) {
	m.ifaces = nil
	m.links = nil
	m.routes = addrs(routes)
	for part := range strings.SplitSeq(ifaces, ",") {
		if name, addr, ok := strings.Cut(strings.TrimSpace(part), " "); ok {
			if link, err := netip.ParsePrefix(addr); err == nil {
				m.links = append(m.links, link)
				addr = link.Addr().String()
			}
			m.ifaces = append(m.ifaces, Interface{Name: name, Addr: netip.MustParseAddr(addr)})
		}
	}
}

func addrs(s string) (out []netip.Addr) {
	for f := range strings.FieldsSeq(s) {
		out = append(out, netip.MustParseAddr(f))
	}
	return out
}

func (m *fakeHost) Addrs() ([]netip.Addr, error) {
	var out []netip.Addr
	for _, i := range m.ifaces {
		out = append(out, i.Addr)
	}
	return out, m.broken
}

func (m *fakeHost) Interfaces() ([]Interface, error) { m.listed++; return m.ifaces, m.broken }

func (m *fakeHost) SourceAddr(to netip.Addr) netip.Addr {
	m.routed++
	for _, link := range m.links {
		if link.Contains(to) {
			return link.Addr()
		}
	}
	for _, source := range m.routes {
		if source.Is4() == to.Is4() {
			return source
		}
	}
	return netip.Addr{}
}

func TestChoosePrefersAddressThatReachesPeers(t *testing.T) {
	const two = "lo 127.0.0.1/8, eth0 192.168.1.20/24, tailscale0 100.101.0.1/24"
	const pod = "lo 127.0.0.1/8, v4if0 169.254.172.11/22, eth0 2001:db8::1/64"
	for _, tt := range []struct {
		name, ifaces, routes string
		peers                Peers
		want                 string
	}{
		{"overlay", two, "192.168.1.20", Peers{Seeds: addrs("100.101.0.2")}, "100.101.0.1"},
		{"its own name is loopback", two, "192.168.1.20", Peers{Seeds: addrs("127.0.1.1 100.101.0.2")}, "100.101.0.1"},
		{"its own name is the LAN", two, "192.168.1.20", Peers{Seeds: addrs("192.168.1.20 100.101.0.2")}, "100.101.0.1"},
		{"it is the only seed", two, "192.168.1.20", Peers{Seeds: addrs("100.101.0.1")}, "100.101.0.1"},
		{"it is the only seed, as loopback", two, "192.168.1.20", Peers{Seeds: addrs("127.0.1.1"), Alive: addrs("100.101.0.2")}, "100.101.0.1"},
		{"most seeds", two, "192.168.1.20", Peers{Seeds: addrs("10.9.9.9 100.101.0.2 100.101.0.3")}, "100.101.0.1"},
		{"dead seeds", two, "192.168.1.20", Peers{Seeds: addrs("10.9.9.8 10.9.9.9 100.101.0.2"), Answered: addrs("100.101.0.2")}, "100.101.0.1"},
		{"seeds before members", two, "192.168.1.20", Peers{Seeds: addrs("100.101.0.2"), Alive: addrs("192.168.2.20 192.168.3.20")}, "100.101.0.1"},
		{"live members before others", two, "192.168.1.20", Peers{Alive: addrs("100.101.0.2"), Members: addrs("100.101.0.2 10.9.9.8 10.9.9.9")}, "100.101.0.1"},
		{"remembered members", two, "192.168.1.20", Peers{Members: addrs("100.101.0.2")}, "100.101.0.1"},
		{"IPv6 pod", pod, "169.254.172.11 2001:db8::1", Peers{Seeds: addrs("2001:db8::1 2001:db8::2")}, "2001:db8::1"},
		{"IPv6 pod, seeds of both versions", pod, "169.254.172.11 2001:db8::1", Peers{Seeds: addrs("10.0.0.2 10.0.0.3 2001:db8::2")}, "2001:db8::1"},
		{"IPv6 seeds, private IPv4", "eth0 10.0.0.5/24, eth0 2001:db8::1/64", "10.0.0.5", Peers{Seeds: addrs("2001:db8::2")}, "2001:db8::1"},
		{"both versions", "eth0 fd00::5/64, eth0 10.0.0.5/24", "", Peers{Seeds: addrs("fd00::2 fd00::3 10.0.0.2")}, "10.0.0.5"},
		{"public seeds", "eth0 203.0.113.5, eth1 10.0.0.5/24", "203.0.113.5", Peers{Seeds: addrs("198.51.100.2")}, "203.0.113.5"},
		{"seeds in containers", "eth0 10.0.0.5, docker0 172.17.0.1/16", "10.0.0.5", Peers{Seeds: addrs("172.17.0.2")}, "172.17.0.1"},
		{"a virtual address of every host", "eth0 10.0.0.5, kube-ipvs0 10.96.0.9/32", "10.0.0.5", Peers{Seeds: addrs("10.96.0.9")}, "10.0.0.5"},
	} {
		for _, bind := range addrs("0.0.0.0 ::") {
			c := Chooser{Bind: bind, Host: newFakeHost(t, tt.ifaces, tt.routes)}
			if got, err := c.Choose(t.Context(), tt.peers); err != nil || got != (Choice{Addr: netip.MustParseAddr(tt.want)}) {
				t.Errorf("%s, bound to %s: Choose() = %+v, %v, want %s", tt.name, bind, got, err, tt.want)
			}
		}
	}
}

// IsMissing is true only for errors that may go away once the network is up.
func TestOnlyErrorsFromUnreadyNetworkCountAsMissingAddress(t *testing.T) {
	for in, want := range map[string]bool{
		`{{ GetInterfaceIP "nosuch0" }}`:                         true,
		`{{ GetAllInterfaces | offset 99999 | attr "address" }}`: true,

		`{{ "fe80::1" }}`: true,
		"not-yet":         true,

		`{{ GetAllInterfaces | include "nme" "eth0" | attr "address" }}`: false,
		`{{ "10.0.0.1 10.0.0.2" }}`:                                      false,
		`{{ NoSuch }}`:                                                   false,
		"fe80::1":                                                        false,
	} {
		c := Chooser{Bind: netip.IPv4Unspecified(), Advertise: in, Resolver: &fakeDNS{}}
		if _, err := c.Choose(t.Context(), Peers{}); err == nil || IsMissing(err) != want {
			t.Errorf("Choose with Advertise %s = %v, want an error with IsMissing = %v", in, err, want)
		}
		if _, err := ParseBind(in + ":7946"); isTemplate(in) && IsMissing(err) != want {
			t.Errorf("ParseBind(%s) = %v, want IsMissing = %v", in, err, want)
		}
	}
}

func TestAdvertiseAddressIsChosenFromBindAddressRouteAndInterfaces(t *testing.T) {
	const lo = "lo 127.0.0.1, lo ::1, "
	for _, tt := range []struct{ name, bind, ifaces, route, want, warning string }{
		{"concrete", "10.0.0.5", "", "", "10.0.0.5", ""},
		{"concrete public", "203.0.113.5", "", "", "203.0.113.5", ""},
		{"concrete loopback", "127.0.0.1", "", "", "127.0.0.1", ""},
		{"concrete IPv6", "2001:db8::5", "", "", "2001:db8::5", ""},
		{"concrete mapped", "::ffff:10.0.0.5", "", "", "10.0.0.5", ""},

		{"usual", "0.0.0.0", lo + "eth0 10.0.0.5", "10.0.0.5", "10.0.0.5", ""},
		{"route decides", "0.0.0.0", lo + "eth0 10.0.0.5, eth1 192.168.0.5, docker0 172.17.0.1", "192.168.0.5", "192.168.0.5", ""},
		{"route over a bridge", "0.0.0.0", lo + "docker0 172.17.0.1, br-lan 192.168.0.5", "192.168.0.5", "192.168.0.5", ""},
		{"IPv6 pod", "::", lo + "v4if0 169.254.172.11, eth0 2001:db8::1", "169.254.172.11 2001:db8::1", "2001:db8::1", "a guess"},
		{"any, IPv4 first", "::", lo + "eth0 fd00::5, eth0 10.0.0.5", "10.0.0.5", "10.0.0.5", ""},
		{"any, IPv4 first without a route", "::", lo + "eth0 fd00::5, eth0 10.0.0.5", "", "10.0.0.5", "a guess"},
		{"any, IPv6 only", "::", lo + "eth0 fd00::5", "fd00::5", "fd00::5", ""},
		{"carrier space", "0.0.0.0", lo + "eth0 100.64.0.5", "100.64.0.5", "100.64.0.5", ""},

		{"public and private", "0.0.0.0", lo + "eth0 203.0.113.5, eth1 10.0.0.5", "203.0.113.5", "10.0.0.5", ""},
		{"no route, private", "0.0.0.0", lo + "eth0 10.0.0.5", "", "10.0.0.5", ""},
		{"several private", "0.0.0.0", lo + "eth1 10.0.0.5, eth2 10.1.0.5, eth0 203.0.113.5", "203.0.113.5", "10.0.0.5", "a guess|eth1 10.0.0.5, eth2 10.1.0.5, eth0 203.0.113.5"},
		{"overlay beside public", "0.0.0.0", lo + "tailscale0 100.100.0.5, eth0 203.0.113.5", "203.0.113.5", "100.100.0.5", "a guess|eth0 203.0.113.5"},
		{"LAN before overlay", "0.0.0.0", lo + "tailscale0 100.100.0.5, eth1 10.0.0.5", "", "10.0.0.5", "a guess"},

		{"public", "0.0.0.0", lo + "eth0 203.0.113.5", "203.0.113.5", "203.0.113.5", "203.0.113.5, a guess|candidates: eth0 203.0.113.5"},
		{"public with Docker", "0.0.0.0", lo + "docker0 172.17.0.1, br-12ab 172.18.0.1, eth0 203.0.113.5", "203.0.113.5", "203.0.113.5", "candidates: eth0 203.0.113.5, docker0 172.17.0.1"},
		{"public IPv6", "::", lo + "eth0 2001:db8::5, eth0 fe80::1", "2001:db8::5", "2001:db8::5", "candidates: eth0 2001:db8::5"},
		{"public, interfaces unknown", "0.0.0.0", "", "203.0.113.5", "203.0.113.5", "a guess"},
		{"public, no route", "0.0.0.0", lo + "eth0 203.0.113.5", "", "203.0.113.5", "a guess"},
		{"link-local is better than nothing", "0.0.0.0", lo + "eth0 169.254.3.4", "", "169.254.3.4", "a guess"},
		{"Docker is better than nothing", "0.0.0.0", lo + "docker0 172.17.0.1", "", "172.17.0.1", "a guess"},
		{"IPv4 bind, IPv6 host", "0.0.0.0", lo + "eth0 fd00::5", "fd00::5", "fd00::5", ""},

		{"loopback only", "0.0.0.0", lo, "", "127.0.0.1", "waiting|only peers on this host"},
		{"loopback only, any", "::", lo + "eth0 fe80::1", "", "127.0.0.1", "only peers on this host"},
		{"IPv6 loopback only", "::", "lo ::1", "", "::1", "only peers on this host"},
		{"loopback route", "0.0.0.0", lo, "127.0.0.1", "127.0.0.1", "only peers on this host"},
		{"nothing at all", "0.0.0.0", "", "", "127.0.0.1", "only peers on this host"},
	} {
		c := Chooser{Bind: netip.MustParseAddr(tt.bind), Host: newFakeHost(t, tt.ifaces, tt.route)}
		got, err := c.Choose(t.Context(), Peers{})
		if err != nil || got.Addr.String() != tt.want {
			t.Errorf("%s: Choose() = %s, %v, want %s", tt.name, got.Addr, err, tt.want)
		}
		checkWarning(t, tt.name, got.Warning, tt.warning)
	}
}

func checkWarning(t testing.TB, name, got, want string) {
	t.Helper()
	if want == "" {
		if got != "" {
			t.Errorf("%s: Choose warned %q, want no warning", name, got)
		}
		return
	}
	wantErr(t, name, errors.New(got), want)
	if strings.Contains(got, "\n") {
		t.Errorf("%s: warning = %q, want a single line", name, got)
	}
}

func TestChooseFallsBackToLoopbackOnInterfaceError(t *testing.T) {
	broken := errors.New("netlink: permission denied")
	c := Chooser{Bind: netip.IPv4Unspecified(), Host: &fakeHost{broken: broken}}
	got, err := c.Choose(t.Context(), Peers{})
	if err != nil || got.Addr.String() != "127.0.0.1" || !strings.Contains(got.Warning, broken.Error()) {
		t.Errorf("Choose() = %+v, %v, want 127.0.0.1 and a warning with the host's error", got, err)
	}
}

// Binding to a link-local address requires an explicit advertised address.
func TestChooseRefusesALinkLocalBind(t *testing.T) {
	c := Chooser{Bind: netip.MustParseAddr("fe80::1%eth0")}
	_, err := c.Choose(t.Context(), Peers{})
	wantErr(t, "link-local bind", err, "bind fe80::1%eth0|Config.Advertise|Config.Bind")
	c.Advertise = "2001:db8::7"
	got, err := c.Choose(t.Context(), Peers{})
	wantErr(t, "with an advertised address", err, "")
	checkWarning(t, "with an advertised address", got.Warning, "forwarded|Config.Bind")
}

func TestExplicitAdvertiseAddressIsValidatedAndUsed(t *testing.T) {
	for _, tt := range []struct{ in, bind, want, warning, err string }{
		{"198.51.100.7", "0.0.0.0", "198.51.100.7", "", ""}, // not a local address, as with NAT
		{"198.51.100.7", "10.0.0.5", "198.51.100.7", "", ""},
		{"::ffff:10.0.0.7", "0.0.0.0", "10.0.0.7", "", ""},
		{"[2001:db8::7]", "::", "2001:db8::7", "", ""},
		{"127.0.0.1", "127.0.0.1", "127.0.0.1", "", ""},
		{`{{ "10.0.0.9" }}`, "0.0.0.0", "10.0.0.9", "", ""},
		{` {{ "10.0.0.9" }} `, "0.0.0.0", "10.0.0.9", "", ""},
		{"localhost", "127.0.0.1", "127.0.0.1", "", ""},

		{"127.0.0.1", "0.0.0.0", "127.0.0.1", "only peers on this host", ""},
		{"10.0.0.7", "127.0.0.1", "10.0.0.7", "set Config.Bind", ""},
		{"2001:db8::7", "0.0.0.0", "2001:db8::7", "", ""},
		{"10.0.0.7", "2001:db8::1", "10.0.0.7", "other IP version", ""},

		{"fe80::1%eth0", "::", "", "", `advertise "fe80::1%eth0"|zone|Config.Advertise`},
		{"2001:db8::1%eth0", "::", "", "", "zone|Config.Advertise"},
		{"fe80::1", "::", "", "", "fe80::1 is a link-local address|Config.Advertise"},
		{`{{ "fe80::1" }}`, "::", "", "", "link-local address|Config.Advertise"},
		{"0.0.0.0", "0.0.0.0", "", "", `advertise "0.0.0.0"|not a host address`},
		{"::", "::", "", "", "not a host address"},
		{"224.0.0.1", "0.0.0.0", "", "", "not a host address"},
		{"{{ GetInterfaceIP }", "0.0.0.0", "", "", "advertise|template"},
		{"{{ NoSuchFunc }}", "0.0.0.0", "", "", "NoSuchFunc"},
		{`{{ GetInterfaceIP "nosuch0" }}`, "0.0.0.0", "", "", "advertise|nosuch0"},
		{`{{ "" }}`, "0.0.0.0", "", "", "gives no address"},
		{`{{ "10.0.0.1 10.0.0.2" }}`, "0.0.0.0", "", "", "gives 2 addresses|limit 1"},
		{`{{ "eth0" }}`, "0.0.0.0", "", "", `"eth0"|not an IP address`},
	} {
		m := &fakeHost{}
		c := Chooser{Bind: netip.MustParseAddr(tt.bind), Advertise: tt.in, Host: m}
		got, err := c.Choose(t.Context(), Peers{})
		wantErr(t, tt.in, err, tt.err)
		if err == nil && got.Addr.String() != tt.want {
			t.Errorf("Choose with Advertise %s = %s, want %s", tt.in, got.Addr, tt.want)
		}
		if m.listed > 0 {
			t.Errorf("%s: Choose listed the interfaces despite an explicit address", tt.in)
		}
		checkWarning(t, tt.in, got.Warning, tt.warning)
	}
}

func TestSplitAdvertiseReturnsHostAndPort(t *testing.T) {
	for _, tt := range []struct {
		in, host string
		port     uint16
		err      string
	}{
		{"10.0.0.1", "10.0.0.1", 0, ""},
		{"10.0.0.1:7000", "10.0.0.1", 7000, ""},
		{"name", "name", 0, ""},
		{"name:7000", "name", 7000, ""},
		{"2001:db8::1", "2001:db8::1", 0, ""},
		{"[2001:db8::1]", "[2001:db8::1]", 0, ""},
		{"[2001:db8::1]:7000", "2001:db8::1", 7000, ""},
		{`{{ GetInterfaceIP "eth0" }}`, `{{ GetInterfaceIP "eth0" }}`, 0, ""},
		{`{{ GetInterfaceIP "eth0:1" }}:7000`, `{{ GetInterfaceIP "eth0:1" }}`, 7000, ""},
		{"name:0", "", 0, "1 to 65535"},
		{"name:x", "", 0, `port "x"`},
		{":7946", "", 0, "host is missing"},
		{"[fe80::1%eth0]:7946", "", 0, "zone|Config.Advertise"},
		{"fe80::1", "", 0, "link-local|Config.Advertise"},
		{"0.0.0.0:7946", "", 0, "not a host address"},
		{"10.0.0.300", "", 0, "neither an IP address nor a name"},
		{"foo bar", "", 0, "' '"},
		{"foo bar:7946", "", 0, "' '"},
		{"::::", "", 0, "':'"},
		{"{{ GetInterfaceIP }", "", 0, "advertise|template"},
		{"{{ NoSuchFunc }}:7946", "", 0, "NoSuchFunc"},
	} {
		host, port, err := SplitAdvertise(tt.in)
		wantErr(t, tt.in, err, tt.err)
		if host != tt.host || port != tt.port {
			t.Errorf("SplitAdvertise(%s) = %s, %d, want %s, %d", tt.in, host, port, tt.host, tt.port)
		}
	}
}

func TestChooseReturnsALocalAddressOnRealHost(t *testing.T) {
	all, err := (localHost{}).Interfaces()
	if err != nil {
		t.Fatal(err)
	}
	addrs, err := (localHost{}).Addrs()
	if err != nil {
		t.Fatal(err)
	}
	for _, i := range all {
		if i.Name == "" || !i.Addr.IsValid() || i.Addr.Is4In6() || !slices.Contains(addrs, i.Addr) {
			t.Errorf("interface = %+v, want a name and one of the unmapped addresses in %v", i, addrs)
		}
	}
	for _, bind := range []string{"0.0.0.0", "::"} {
		// Choose returns a local address whether or not the host has a network.
		c := Chooser{Bind: netip.MustParseAddr(bind)}
		got, err := c.Choose(t.Context(), Peers{})
		if err != nil {
			t.Fatalf("Choose with the bind address %s failed: %v", bind, err)
		}
		t.Logf("bound to %s: %s %s", bind, got.Addr, got.Warning)
		if l, err := net.Listen("tcp", netip.AddrPortFrom(got.Addr, 0).String()); err != nil {
			t.Errorf("cannot listen on the chosen address %s: %v", got.Addr, err)
		} else {
			l.Close()
		}
		if again, err := c.Choose(t.Context(), Peers{}); err != nil || again != got {
			t.Errorf("bound to %s: second Choose() = %+v, %v, want %+v", bind, again, err, got)
		}
	}
}

// BenchmarkChoose measures Choose on a host whose network does not change.
func BenchmarkChoose(b *testing.B) {
	c := Chooser{Bind: netip.IPv4Unspecified()}
	peers := Peers{Seeds: addrs("192.0.2.1 192.0.2.2 192.0.2.3")}
	b.ReportAllocs()
	for b.Loop() {
		if _, err := c.Choose(b.Context(), peers); err != nil {
			b.Fatal(err)
		}
	}
}

// SourceAddr uses the route to the given address, which may differ from the default route.
func TestSourceAddrFollowsRouteToDestination(t *testing.T) {
	addrs, err := (localHost{}).Addrs()
	if err != nil {
		t.Fatal(err)
	}
	tried := 0
	for _, a := range addrs {
		if a.IsLoopback() || !a.Is4() {
			continue
		}
		tried++
		// The route to a local address uses that same address as its source.
		if got := (localHost{}).SourceAddr(a); got != a {
			t.Errorf("SourceAddr(%v) = %v, want the same local address", a, got)
		}
	}
	if tried == 0 {
		t.Skip("this machine has only loopback addresses")
	}
}
