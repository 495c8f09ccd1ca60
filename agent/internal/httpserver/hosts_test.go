package httpserver

import (
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"testing"

	"golang.org/x/net/http/httpguts"

	"github.com/peerhq/peer/testcluster/seeds"
)

// FuzzHost checks that no Host header but a known name or a loopback address is
// let in, however it is written.
func FuzzHost(f *testing.F) {
	for _, s := range []string{"localhost", "127.0.0.1:80", "[::1]", "evil", "localhost.evil", "evil:7980", "[::ffff:127.0.0.1]:1", "127.1", "0", "127.0.0.1.", "[", "]:", "localhost:80:80", "LOCALHOST.", "127.evil.com", "[2001:db8::1]"} {
		f.Add(s)
	}
	l := newHostAllowlist("10.0.0.1:7980", []string{"peer.example"})
	seeds.Add(f)
	f.Fuzz(func(t *testing.T, host string) {
		if !l.allows(host, nil) || host == "" || !httpguts.ValidHostHeader(host) { // net/http refuses the last
			return
		}
		// A browser that resolves this name must end up at ourselves.
		u, err := url.Parse("http://" + host + "/")
		if err != nil {
			return // no browser sends it
		}
		name := strings.TrimSuffix(strings.ToLower(u.Hostname()), ".")
		ip, _ := netip.ParseAddr(name)
		if !ip.IsLoopback() && !slices.Contains([]string{"localhost", "10.0.0.1", "peer.example"}, name) {
			t.Errorf("host %q was let in", host)
		}
	})
}
