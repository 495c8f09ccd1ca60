package api_test

import (
	"net"
	"strings"
	"syscall"
	"testing"

	"github.com/peerhq/peer/agent/api"
)

func TestUnreachableErrorAdviceDiffersForLocalAndRemoteAgents(t *testing.T) {
	for _, tt := range []struct {
		addr string
		err  error
		want string
	}{
		{"host-b:7980", syscall.ECONNREFUSED, "only on loopback"},
		{"https://[2001:db8::1]:7980", syscall.ECONNREFUSED, "only on loopback"},
		{"localhost:7980", syscall.ECONNREFUSED, "start one"},
		{"[::1]:7980", syscall.ECONNREFUSED, "start one"},
		{"0.0.0.0:7980", syscall.ECONNREFUSED, "start one"},
		{"unix:///run/peer/peer.sock", syscall.ECONNREFUSED, "start one"},
		{"hots-b:7980", &net.DNSError{IsNotFound: true}, "check the host name"},
	} {
		err := &api.UnreachableError{Addr: tt.addr, Err: tt.err}
		if _, fix := err.Explain(); !strings.Contains(fix, tt.want) {
			t.Errorf("%s: suggested fix = %q, want it to contain %q", tt.addr, fix, tt.want)
		}
	}
}
