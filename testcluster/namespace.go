package testcluster

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// Namespaces runs a scenario with real binaries. Each has its own network namespace,
// address and /etc/hosts. A bridge with nft rules joins them. It needs root, ip and nft;
// without them the scenario is skipped, or fails if PEER_TEST_REQUIRE names netns. Its
// Redis is on a host of its own. It is a slow test, see package slow.
func Namespaces(t *testing.T, scenario func(*World)) {
	t.Helper()
	w := &World{TB: t, Name: "namespaces", env: newNamespaces(t)}
	w.shutDownAtCleanup()
	scenario(w)
}

func newNamespaces(t *testing.T) *namespaces {
	t.Helper()
	slow.Test(t)
	if os.Geteuid() != 0 {
		testenv.Unavailable(t, "netns", "network namespaces need root")
	}
	for _, tool := range []string{"ip", "nft"} {
		if _, err := exec.LookPath(tool); err != nil {
			testenv.Unavailable(t, "netns", "no "+tool+" on the PATH: install iproute2 and nftables")
		}
	}
	testenv.Binary(t)
	ns := &namespaces{t: t, dir: testenv.ShortDir(t), name: fmt.Sprintf("peer%d-%d", os.Getpid(), worldCount.Add(1))}
	t.Cleanup(ns.remove)
	if err := ns.createBridge(); err != nil {
		testenv.Unavailable(t, "netns", fmt.Sprintf("network namespaces do not work here: %v", err))
	}
	return ns
}

// worldCount counts the calls of [Namespaces] in this process, to make namespace names unique.
var worldCount atomic.Int64

// namespaces is the environment of [Namespaces]: a bridge in a network namespace of its own, and
// one namespace for each host that is connected to it.
type namespaces struct {
	t            *testing.T
	dir          string   // parent of the hosts' directories
	name         string   // name of the bridge's namespace, and the prefix of the hosts' namespaces
	addressCount int      // number of IP addresses allocated so far
	firewalled   []string // namespaces in which reject has installed a firewall

	mu           sync.Mutex            // guards the fields below: hosts may start concurrently
	unplugged    map[*processHost]bool // true for hosts that are disconnected from the bridge
	dropRules    []string              // nft rules that drop packets until heal
	isolateRules []string              // nft rules that isolate hosts until heal
}

func (ns *namespaces) createBridge() error {
	ns.unplugged = map[*processHost]bool{}
	for _, line := range []string{
		"ip netns add NS",
		"ip -n NS link add br0 type bridge forward_delay 0",
		"ip -n NS link set br0 up",
	} {
		if err := run(strings.ReplaceAll(line, "NS", ns.name)); err != nil {
			return err
		}
	}
	// Keep bridged packets out of iptables, which only costs CPU. Not every kernel has the setting.
	_ = run("ip netns exec " + ns.name + " sysctl net.bridge.bridge-nf-call-iptables=0")
	return ns.applyRules()
}

// nextAddress returns a new address: 10.77.0.1 and so on.
func (ns *namespaces) nextAddress() string {
	ns.addressCount++
	return fmt.Sprintf("10.77.%d.%d", ns.addressCount/250, 1+ns.addressCount%250)
}

// mac returns the Ethernet address of the host whose first address is ip.
func mac(ip string) string {
	return append(net.HardwareAddr{2, 0}, net.ParseIP(ip).To4()...).String()
}

// addNamespace creates a namespace with a new address, and connects it to a new port of the
// bridge. The namespace is named ns.name+port.
func (ns *namespaces) addNamespace() (ip, port string) {
	ip = ns.nextAddress()
	port = "p" + strings.ReplaceAll(ip[6:], ".", "x")
	if err := ns.connect(ip, port); err != nil {
		ns.t.Fatal(err)
	}
	return ip, port
}

// connect creates the namespace for a port of the bridge.
func (ns *namespaces) connect(ip, port string) error {
	r := strings.NewReplacer("HOST", ns.name+port, "NS", ns.name, "VETH", port, "ADDR", ip, "MAC", mac(ip))
	for _, line := range []string{
		"ip netns add HOST",
		"ip -n NS link add VETH type veth peer name eth0 address MAC netns HOST",
		"ip -n NS link set VETH master br0 up",
		"ip -n HOST addr add ADDR/16 dev eth0",
		"ip -n HOST link set eth0 up",
		"ip -n HOST link set lo up",
	} {
		if err := run(r.Replace(line)); err != nil {
			return err
		}
	}
	return nil
}

// newHost makes a namespace for n.
func (ns *namespaces) newHost(n *Node) host {
	h := newProcessHost(ns.t, ns.dir, n)
	h.ip, h.veth = ns.addNamespace()
	h.port = "7946"
	h.namespace = ns.name + h.veth
	if err := os.WriteFile(h.hostsFile(), []byte("127.0.0.1 localhost\n"), 0o600); err != nil {
		ns.t.Fatal(err)
	}
	// ip netns exec also creates a mount namespace, so the bind mount affects only this process.
	// The timer slack matches the setting in peer's systemd unit.
	const prepare = `mount --bind "$0" /etc/hosts && echo 1000000 >/proc/self/timerslack_ns && exec "$@"`
	h.commandPrefix = []string{"ip", "netns", "exec", h.namespace, "sh", "-c", prepare, h.hostsFile()}
	h.setPlugged = func(plugged bool) {
		ns.changeRules(func() { ns.unplugged[h] = !plugged })
	}
	return h
}

func (ns *namespaces) startRedis() testredis.Redis {
	ip, port := ns.addNamespace()
	r := testredis.StartAny(ns.t)
	r.Move(ns.name+port, net.JoinHostPort(ip, "6379"))
	return r
}

// cut drops the IP packets in one direction. It lets ARP pass, because traffic in the other
// direction needs the ARP replies.
func (ns *namespaces) cut(from, to []*Node) {
	ns.changeRules(func() { ns.dropRules = append(ns.dropRules, matchPackets(from, to)+" drop") })
}

// dropFraction drops a fraction, from 0 to 1, of the IP packets in one direction.
func (ns *namespaces) dropFraction(from, to []*Node, share float64) {
	ns.changeRules(func() {
		ns.dropRules = append(ns.dropRules, fmt.Sprintf("%s numgen random mod 100 < %.0f drop", matchPackets(from, to), 100*share))
	})
}

// matchPackets returns an nft expression that matches IP packets from any sender to any receiver.
func matchPackets(senders, receivers []*Node) string {
	ports := func(nodes []*Node) string {
		var out []string
		for _, n := range nodes {
			out = append(out, n.host.(*processHost).veth)
		}
		return strings.Join(out, ", ")
	}
	return fmt.Sprintf("iifname { %s } oifname { %s } ether type ip", ports(senders), ports(receivers))
}

// reject installs a firewall on the host "to" that answers TCP packets from "from" with RST.
func (ns *namespaces) reject(from, to *Node) {
	namespace := to.host.(*processHost).namespace
	ns.firewalled = append(ns.firewalled, namespace)
	ns.check(nft(namespace, fmt.Sprintf(`table ip wall {
 chain in {
  type filter hook input priority 0;
  ip saddr %s ip protocol tcp reject with tcp reset
 }
}`, from.host.(*processHost).ip)))
}

// blockUDP drops every UDP packet on the bridge.
func (ns *namespaces) blockUDP() {
	ns.changeRules(func() { ns.dropRules = append(ns.dropRules, "ether type ip ip protocol udp drop") })
}

func (ns *namespaces) isolate(n *Node) {
	ns.changeRules(func() { ns.isolateRules = append(ns.isolateRules, ns.rulesToIsolate(n.host.(*processHost))...) })
}

// rulesToIsolate returns the nft rules that drop all frames from and to h.
func (ns *namespaces) rulesToIsolate(h *processHost) []string {
	return []string{fmt.Sprintf("iifname %q drop", h.veth), fmt.Sprintf("oifname %q drop", h.veth)}
}

func (ns *namespaces) heal() {
	ns.changeRules(func() {
		ns.dropRules = nil
		ns.isolateRules = nil
	})
	for _, namespace := range ns.firewalled {
		ns.check(nft(namespace, "flush ruleset"))
	}
	ns.firewalled = nil
}

// changeRules calls f, which changes the rules, and applies them.
func (ns *namespaces) changeRules(f func()) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	f()
	ns.check(ns.applyRules())
}

// applyRules applies all rules in one transaction.
func (ns *namespaces) applyRules() error {
	all := append(append([]string{}, ns.dropRules...), ns.isolateRules...)
	for h, unplugged := range ns.unplugged {
		if unplugged {
			all = append(all, ns.rulesToIsolate(h)...)
		}
	}
	var script strings.Builder
	script.WriteString("add table bridge peer\ndelete table bridge peer\ntable bridge peer {\n chain between {\n  type filter hook forward priority 0; policy accept;\n")
	for _, rule := range all {
		script.WriteString("  " + rule + "\n")
	}
	return nft(ns.name, script.String()+" }\n}")
}

// nft runs a script of nftables in a namespace.
func nft(namespace, script string) error {
	cmd := exec.Command("ip", "netns", "exec", namespace, "nft", "-f", "-")
	cmd.Stdin = strings.NewReader(script + "\n")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("nft: %w: %s", err, out)
	}
	return nil
}

// check marks the test as failed if err is not nil.
func (ns *namespaces) check(err error) {
	if err != nil {
		ns.t.Error(err)
	}
}

// remove deletes all namespaces. Their processes must have ended.
func (ns *namespaces) remove() {
	out, _ := exec.Command("ip", "netns", "list").Output()
	for line := range strings.Lines(string(out)) {
		name, _, _ := strings.Cut(strings.TrimSpace(line), " ")
		if name == ns.name || strings.HasPrefix(name, ns.name+"p") {
			ns.check(run("ip netns delete " + name))
		}
	}
}

// run runs a command line, which it splits at spaces.
func run(line string) error {
	f := strings.Fields(line)
	out, err := exec.Command(f[0], f[1:]...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w: %s", line, err, out)
	}
	return nil
}
