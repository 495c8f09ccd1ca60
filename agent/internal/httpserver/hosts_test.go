package httpserver

import (
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"testing"

	"golang.org/x/net/http/httpguts"

	"github.com/peerhq/peer/internal/testkit/seeds"
)

// FuzzHost checks that a Host header is accepted only if it is a known name or an IP address,
// however it is spelled.
func FuzzHost(f *testing.F) {
	for _, s := range []string{"localhost", "127.0.0.1:80", "[::1]", "evil", "localhost.evil", "evil:7980", "[::ffff:127.0.0.1]:1", "127.1", "0", "127.0.0.1.", "[", "]:", "localhost:80:80", "LOCALHOST.", "127.evil.com", "[2001:db8::1]"} {
		f.Add(s)
	}
	l := newHostAllowlist("10.0.0.1:7980", []string{"peer.example"})
	seeds.Add(f)
	f.Fuzz(func(t *testing.T, host string) {
		if !l.allows(host) || host == "" || !httpguts.ValidHostHeader(host) { // net/http rejects invalid headers
			return
		}
		// An accepted host must be an allowed name, or an IP address that needs no DNS lookup.
		u, err := url.Parse("http://" + host + "/")
		if err != nil {
			return // no browser sends it
		}
		name := strings.TrimSuffix(strings.ToLower(u.Hostname()), ".")
		ip, _ := netip.ParseAddr(name)
		if !ip.IsValid() && !slices.Contains([]string{"localhost", "peer.example"}, name) {
			t.Errorf("host %q was allowed, want it rejected", host)
		}
	})
}

func TestNonLoopbackListenerAllowsAnyIPAddressAsHostHeader(t *testing.T) {
	for listen, want := range map[string]bool{
		"127.0.0.1:7980": false, "[::1]:7980": false, "localhost:7980": false,
		"0.0.0.0:7980": true, ":7980": true, "[::]:7980": true, "10.0.0.1:7980": true, "host-a:7980": true,
	} {
		l := newHostAllowlist(listen, nil)
		if l.allows("192.0.2.7:80") != want || l.allows("[2001:db8::7]") != want || l.allows("other.example") {
			t.Errorf("listening at %s: the Host allowlist is wrong; want IP addresses allowed = %v, and unknown names rejected", listen, want)
		}
	}
}
