package port

import (
	"errors"
	"strings"
	"syscall"
	"testing"
)

// firewalld rejects a connection with an ICMP message that Linux reports as "no route to host".
func TestNoRouteMentionsTheOtherHostsFirewall(t *testing.T) {
	err := explainDial(syscall.EHOSTUNREACH)
	if !strings.Contains(err.Error(), "its firewall") || !errors.Is(err, syscall.EHOSTUNREACH) {
		t.Errorf("explainDial = %q, want it to mention the firewall and keep its cause", err)
	}
}
