package address

import (
	"net/netip"
	"strings"
	"testing"
)

// wantErr checks that err is nil if want is empty. Otherwise, err must be a single line that
// contains every "|"-separated part of want.
func wantErr(t testing.TB, what string, err error, want string) {
	t.Helper()
	if want == "" {
		if err != nil {
			t.Errorf("%s: got error %v, want none", what, err)
		}
		return
	}
	if err == nil {
		t.Errorf("%s: got no error, want one containing %q", what, want)
		return
	}
	if strings.Contains(err.Error(), "\n") {
		t.Errorf("%s: error = %q, want a single line", what, err)
	}
	for part := range strings.SplitSeq(want, "|") {
		if !strings.Contains(err.Error(), part) {
			t.Errorf("%s: error = %v, want it to contain %q", what, err, part)
		}
	}
}

func TestCheckAnnouncedRejectsAddressesThatPeersCannotReach(t *testing.T) {
	const lan, lan6, lo, lo6 = "10.0.0.1:7946", "[2001:db8::1]:7946", "127.0.0.1:7946", "[::1]:7946"
	for _, tt := range []struct{ announced, own, want string }{
		{"10.0.0.2:7946", lan, ""},
		{"[2001:db8::2]:7946", lan, ""},
		{"169.254.3.4:7946", lan, ""},
		{"10.0.0.2:7946", lo, ""}, // a peer on loopback may still reach it
		{"127.0.0.2:7946", lo, ""},
		{"127.0.0.2:7946", lo6, ""},
		{"[::1]:7947", lo, ""},
		{"[::ffff:127.0.0.2]:7946", "[::ffff:127.0.0.1]:7946", ""},

		{"127.0.0.1:7946", lan, "127.0.0.1:7946 is a loopback address|Config.Advertise"},
		{"127.9.9.9:7946", lan6, "loopback address"},
		{"[::1]:7946", lan, "[::1]:7946 is a loopback address"},
		{"[::ffff:127.0.0.1]:7946", lan, "loopback address"},
		{"0.0.0.0:7946", lo, "not a host address|Config.Advertise"},
		{"[::]:7946", lan, "not a host address"},
		{"224.0.0.1:7946", lan, "not a host address"},
		{"10.0.0.2:0", lan, "has no port|Config.Advertise ADDR:PORT"},
		{"[fe80::1]:7946", lan6, "link-local|Config.Advertise"},
		{"[fe80::1%eth0]:7946", lan6, "link-local"},
		{"[2001:db8::1%eth0]:7946", lan6, "link-local"},
	} {
		wantErr(t, tt.announced+" at "+tt.own, CheckAnnounced(netip.MustParseAddrPort(tt.announced), netip.MustParseAddrPort(tt.own)), tt.want)
	}
	wantErr(t, "nothing", CheckAnnounced(netip.AddrPort{}, netip.MustParseAddrPort(lan)), "not a host address")
}
