package testcluster

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/peerhq/peer/internal/testkit/testenv"
)

// A LAN is the network of [Namespaces] without its agents and its Redis, for a test that starts all
// programs itself. It has the same requirements.
type LAN struct{ ns *namespaces }

// NewLAN returns a LAN without machines, which is removed when the test ends.
func NewLAN(t *testing.T) *LAN {
	t.Helper()
	return &LAN{newNamespaces(t)}
}

// A Machine is a network namespace on a [LAN].
type Machine struct {
	IP string

	ns              *namespaces
	veth, namespace string
}

// AddMachine returns a new machine. Its processes are killed when the test ends.
func (l *LAN) AddMachine() *Machine {
	ip, veth := l.ns.addNamespace()
	m := &Machine{IP: ip, ns: l.ns, veth: veth, namespace: l.ns.name + veth}
	l.ns.t.Cleanup(m.KillAll)
	return m
}

// Drop drops the packets from one machine to another until undo is called. match is an nft expression
// that selects them, or empty for all. Rules may overlap, and be undone in any order.
func (l *LAN) Drop(from, to *Machine, match string) (undo func()) {
	ns := l.ns
	rule := fmt.Sprintf("iifname %q oifname %q ether type ip %s drop", from.veth, to.veth, match)
	ns.changeRules(func() { ns.dropRules = append(ns.dropRules, rule) })
	return func() {
		ns.changeRules(func() {
			i := slices.Index(ns.dropRules, rule)
			ns.dropRules = slices.Delete(ns.dropRules, i, i+1)
		})
	}
}

// Command returns a command that runs on m. Its process ID is that of the program itself.
func (m *Machine) Command(args ...string) *exec.Cmd {
	return exec.Command("nsenter", append([]string{"--net=/run/netns/" + m.namespace}, args...)...)
}

// Dial opens a connection from m. addr must have an IP address.
func (m *Machine) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	return testenv.Inside(m.namespace, func() (net.Conn, error) { return new(net.Dialer).DialContext(ctx, network, addr) })
}

// PowerOff ends m so that no connection says goodbye. It unplugs m, calls unplugged, kills the remaining
// processes and discards the network stack.
func (m *Machine) PowerOff(unplugged func()) {
	m.ns.check(run("ip -n " + m.ns.name + " link del " + m.veth))
	unplugged()
	m.KillAll()
	m.ns.check(run("ip netns delete " + m.namespace))
}

// PowerOn follows PowerOff, and gives m a new network stack with its old address.
func (m *Machine) PowerOn() { m.ns.check(m.ns.connect(m.IP, m.veth)) }

// KillAll kills every process on m, including those that start meanwhile.
func (m *Machine) KillAll() {
	for found := true; found; {
		found = false
		pids, _ := exec.Command("ip", "netns", "pids", m.namespace).Output()
		for field := range strings.FieldsSeq(string(pids)) {
			pid, _ := strconv.Atoi(field)
			if pid == os.Getpid() { // Dial has lent its main thread to m
				continue
			}
			if process, err := os.FindProcess(pid); err == nil {
				_ = process.Kill() // it may have ended
				_ = process.Release()
				found = true
			}
		}
	}
}
