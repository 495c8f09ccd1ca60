//go:build linux

package main

import (
	"slices"
	"strings"
	"testing"
)

func TestRemovedMembersAreParsedFromAgentLogs(t *testing.T) {
	changed := func(name, state string) string {
		return "[INFO]  peer.cluster: member changed: member=" + name + " addr=10.78.0.1:7946 state=" + state + " cause=\"\"\n"
	}
	for _, c := range []struct {
		name          string
		product       product
		counted, rest string
		want          []string
	}{
		{"suspect and then failed", peerAgent{}, "", changed("a", "suspect") + changed("a", "failed"), []string{"a"}},
		{"twice", peerAgent{}, "", changed("a", "suspect") + changed("a", "alive") + changed("a", "failed"), []string{"a", "a"}},
		{"out since the last count", peerAgent{}, changed("a", "suspect"), changed("b", "suspect") + changed("a", "failed"), []string{"b"}},
		{"serf", serfAgent{}, "", "serf: EventMemberJoin: a 10.78.0.1\nserf: EventMemberFailed: b 10.79.0.2\n", []string{"b"}},
	} {
		if got := removed(c.product, c.counted+c.rest, len(c.counted)); !slices.Equal(got, c.want) {
			t.Errorf("%s: removed members parsed from the log = %v, want %v", c.name, got, c.want)
		}
	}
}

func TestSNMPCounterReturnsTheNamedValueOrAnError(t *testing.T) {
	snmp := strings.Join([]string{
		"UdpLite: InDatagrams OutDatagrams", "UdpLite: 1 2",
		"Udp: InDatagrams OutDatagrams", "Udp: 3 4",
	}, "\n")
	if got, err := snmpCounter(snmp, "Udp:", "OutDatagrams"); got != 4 || err != nil {
		t.Errorf("snmpCounter = %d, %v, want 4", got, err)
	}
	if got, err := snmpCounter(snmp, "Udp:", "NoPorts"); err == nil {
		t.Errorf("snmpCounter of a missing counter = %d, want an error", got)
	}
}
