//go:build linux

package main

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
)

// splitNetwork is a network for hundreds of agents that can be partitioned into two halves. Each
// half is one host (a network namespace) with an address for each of its agents, so that a packet
// costs the kernel little. The last agent belongs to the second half, but runs on a third host, so
// that it can be disconnected alone.
type splitNetwork struct {
	specs []spec
	half  map[string]int // 0 or 1, by the agent's name
	hosts []*host
}

// newSplitNetwork creates the network for an even number n of agents, which alternate between the
// halves.
func newSplitNetwork(l *lab, n int) (*splitNetwork, error) {
	hosts, err := l.hostSpecs(3)
	if err != nil {
		return nil, err
	}
	h := &splitNetwork{half: map[string]int{}}
	for _, s := range hosts {
		h.hosts = append(h.hosts, l.hosts[s.Host])
	}
	for k, host := range h.hosts[:2] {
		network := fmt.Sprintf("10.%d.0.0/16", 78+k)
		if err := host.inside(func() error { return ip("route add local " + network + " dev lo") }); err != nil {
			return nil, err
		}
		if err := ip("route add " + network + " via " + host.addr); err != nil {
			return nil, err
		}
	}
	for i := range n {
		s := spec{Name: agentName(i), Host: h.hosts[2].addr}
		if i < n-1 {
			s.Host = fmt.Sprintf("10.%d.%d.%d", 78+i%2, i/250, i%250+1)
			l.hosts[s.Host] = h.hosts[i%2]
		}
		if i > 0 {
			s.Seed = h.specs[0].Host
		}
		h.specs = append(h.specs, s)
		h.half[s.Name] = i % 2
	}
	return h, nil
}

// cut drops all packets between the halves, until lab.mend flushes the firewall rules.
func (h *splitNetwork) cut() error {
	return nft("add rule ip versus forward iifname host1 drop\nadd rule ip versus forward oifname host1 drop")
}

// unplugLast drops everything from and to the last agent, and counts the dials to it. A
// repeated SYN has the port and sequence number of the first, and is not counted.
func (h *splitNetwork) unplugLast() error {
	return nft(`add counter ip versus dials
add set ip versus syns { typeof tcp sport . tcp sequence; flags dynamic; size 1000000; }
add rule ip versus forward oifname host3 tcp flags syn tcp sport . tcp sequence != @syns add @syns { tcp sport . tcp sequence } counter name dials
add rule ip versus forward oifname host3 drop
add rule ip versus forward iifname host3 drop`)
}

// dialsToLast returns the number of dials since unplugLast.
func (h *splitNetwork) dialsToLast() (int, error) {
	out, err := exec.Command("nft", "--json", "list", "counter", "ip", "versus", "dials").Output()
	if err != nil {
		return 0, fmt.Errorf("read dials: %w", err)
	}
	var doc struct {
		Nftables []struct{ Counter *struct{ Packets int } }
	}
	if err := json.Unmarshal(out, &doc); err != nil {
		return 0, fmt.Errorf("read dials: %w", err)
	}
	for _, o := range doc.Nftables {
		if o.Counter != nil {
			return o.Counter.Packets, nil
		}
	}
	return 0, fmt.Errorf("read dials: no counter in %s", out)
}

// sent returns the datagrams and TCP dials of all hosts so far, as the kernel counts them.
func (h *splitNetwork) sent() (datagrams, dials int, err error) {
	for _, host := range h.hosts {
		snmp, err := os.ReadFile("/proc/" + strconv.Itoa(host.holder.Process.Pid) + "/net/snmp")
		if err != nil {
			return 0, 0, fmt.Errorf("read traffic: %w", err)
		}
		udp, err := snmpCounter(string(snmp), "Udp:", "OutDatagrams")
		if err != nil {
			return 0, 0, err
		}
		tcp, err := snmpCounter(string(snmp), "Tcp:", "ActiveOpens")
		if err != nil {
			return 0, 0, err
		}
		datagrams += udp
		dials += tcp
	}
	return datagrams, dials, nil
}

// snmpCounter returns a counter of /proc/net/snmp, which has a line of names and then a
// line of values for each protocol.
func snmpCounter(snmp, protocol, name string) (int, error) {
	column := -1
	for line := range strings.Lines(snmp) {
		f := strings.Fields(line)
		switch {
		case len(f) == 0 || f[0] != protocol:
		case column < 0:
			column = slices.Index(f, name)
		case column < len(f):
			return strconv.Atoi(f[column])
		}
	}
	return 0, fmt.Errorf("read traffic: no counter %s %s", protocol, name)
}
