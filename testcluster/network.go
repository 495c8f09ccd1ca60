package testcluster

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"

	"github.com/peerhq/peer/internal/testkit/memnet"
)

// BlockUDP drops all UDP packets between hosts, until Heal. TCP still works.
func (w *World) BlockUDP() {
	switch m := w.env.(type) {
	case *virtual:
		m.net.ChangeLinks(func(l *memnet.Link) { l.BlockUDP = true })
	case *namespaces:
		m.blockUDP()
	default:
		w.Fatal("this world's network cannot be changed")
	}
}

// LoseLong simulates an MTU black hole: until Heal, it silently drops every packet between hosts
// that is longer than size bytes. Under [Virtual] it applies to datagrams only.
func (w *World) LoseLong(size int) {
	switch m := w.env.(type) {
	case *virtual:
		m.net.ChangeLinks(func(l *memnet.Link) { l.MTU = size })
	case *namespaces:
		m.changeRules(func() { m.dropRules = append(m.dropRules, fmt.Sprintf("ether type ip ip length > %d drop", size)) })
	default:
		w.Fatal("this world's network cannot be changed")
	}
}

// Lose drops the fraction share, from 0 to 1, of the packets that the nodes in from send to the
// nodes in to, until Heal.
func (w *World) Lose(from, to []*Node, share float64) {
	switch m := w.env.(type) {
	case *virtual:
		m.dropFraction(from, to, share)
	case *namespaces:
		m.dropFraction(from, to, share)
	default:
		w.Fatal("this world's network cannot be changed")
	}
}

// Reject makes the firewalls of a and b refuse TCP connections between them, until Heal.
// UDP still works.
func (w *World) Reject(a, b *Node) {
	switch m := w.env.(type) {
	case *virtual:
		refuse := func(l *memnet.Link) { l.Refuse = true }
		m.changeLink(a.Host(), b.Host(), refuse)
		m.changeLink(b.Host(), a.Host(), refuse)
	case *namespaces:
		m.reject(a, b)
		m.reject(b, a)
	default:
		w.Fatal("this world's network cannot be changed")
	}
}

// ResetStreams ends all TCP connections of n's host with RST. In a namespace this needs a
// kernel with CONFIG_INET_DIAG_DESTROY.
func (n *Node) ResetStreams() {
	if h := n.Host(); h != nil {
		h.ResetStreams()
		return
	}
	ns, h := n.namespaceHost()
	ns.check(run("ip netns exec " + h.namespace + " ss --kill --tcp state established"))
}

// TakeAddress removes the IP address of n's host while n runs. Like GiveAddress, GiveLAN,
// StaticARP and LinkDown, it needs a real kernel and so works only under [Namespaces].
func (n *Node) TakeAddress() {
	ns, h := n.namespaceHost()
	ns.check(run(fmt.Sprintf("ip -n %s addr del %s/16 dev eth0", h.namespace, h.ip)))
}

// GiveAddress gives n's host a new address, as DHCP may do while n runs.
func (n *Node) GiveAddress() {
	ns, h := n.namespaceHost()
	h.ip = ns.nextAddress()
	ns.check(run(fmt.Sprintf("ip -n %s addr add %s/16 dev eth0", h.namespace, h.ip)))
}

// GiveLAN adds a second network interface to n's host, and points the default route at it. No other
// host can be reached through that interface.
func (n *Node) GiveLAN() {
	ns, h := n.namespaceHost()
	for _, args := range []string{
		"link add lan0 type veth peer name lan1", "addr add 192.168.1.20/24 dev lan0",
		"link set lan0 up", "link set lan1 up", "route add default via 192.168.1.1",
	} {
		ns.check(run("ip -n " + h.namespace + " " + args))
	}
}

// StaticARP tells each host the Ethernet addresses of all hosts that exist now. Otherwise the
// bridge floods each ARP request to every host, which takes a fifth of the machine's CPU with 300
// hosts, and Linux's default ARP cache is large enough for only 32 hosts.
func (w *World) StaticARP() {
	var batch strings.Builder
	for _, n := range w.nodes {
		_, h := n.namespaceHost()
		fmt.Fprintf(&batch, "neighbour replace %s lladdr %s dev eth0\n", h.ip, mac(h.ip))
	}
	for _, n := range w.nodes {
		_, h := n.namespaceHost()
		cmd := exec.Command("ip", "-n", h.namespace, "-batch", "-")
		cmd.Stdin = strings.NewReader(batch.String())
		if out, err := cmd.CombinedOutput(); err != nil {
			w.Fatalf("add ARP entries: %v: %s", err, out)
		}
	}
}

// LinkDown takes n's network interface down, so that sending returns errors.
func (n *Node) LinkDown() { n.setLinkState("down") }

// LinkUp undoes LinkDown.
func (n *Node) LinkUp() { n.setLinkState("up") }

func (n *Node) setLinkState(state string) {
	ns, h := n.namespaceHost()
	ns.check(run(fmt.Sprintf("ip -n %s link set eth0 %s", h.namespace, state)))
}

// Resolve makes the DNS name resolve to the addresses of nodes, for every agent. Under [Virtual] it
// sets an in-memory resolver. Under [Namespaces] it edits /etc/hosts of every host that exists now.
func (w *World) Resolve(name string, nodes ...*Node) {
	w.Helper()
	var addrs []netip.Addr
	for _, n := range nodes {
		addrs = append(addrs, netip.MustParseAddrPort(n.Addr()).Addr())
	}
	switch m := w.env.(type) {
	case *virtual:
		m.resolver.set(name, addrs)
	case *namespaces:
		for _, n := range w.nodes {
			if err := setHosts(n.host.(*processHost).hostsFile(), name, addrs); err != nil {
				w.Fatal(err)
			}
		}
	default:
		w.Fatal("this world has no names")
	}
}

// nameServer is a resolver in memory.
type nameServer struct {
	mu    sync.Mutex
	addrs map[string][]netip.Addr
}

func (s *nameServer) set(name string, addrs []netip.Addr) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.addrs == nil {
		s.addrs = map[string][]netip.Addr{}
	}
	s.addrs[name] = addrs
}

func (s *nameServer) LookupNetIP(_ context.Context, _, host string) ([]netip.Addr, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if addrs := s.addrs[host]; len(addrs) > 0 {
		return slices.Clone(addrs), nil
	}
	return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
}

func (*nameServer) LookupSRV(_ context.Context, _, _, name string) (string, []*net.SRV, error) {
	return "", nil, &net.DNSError{Err: "no such host", Name: name, IsNotFound: true}
}

// setHosts makes name resolve to addrs in a hosts file. It writes the file in place, because the
// file is bind-mounted as /etc/hosts, and the mount would not follow a rename.
func setHosts(path, name string, addrs []netip.Addr) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var out strings.Builder
	for line := range strings.Lines(string(b)) {
		if !strings.HasSuffix(line, " "+name+"\n") {
			out.WriteString(line)
		}
	}
	for _, a := range addrs {
		fmt.Fprintf(&out, "%s %s\n", a, name)
	}
	return os.WriteFile(path, []byte(out.String()), 0o600)
}

// namespaceHost returns n's environment and host. It fails the test in any world other than
// [Namespaces].
func (n *Node) namespaceHost() (*namespaces, *processHost) {
	n.w.Helper()
	ns, ok := n.w.env.(*namespaces)
	if !ok {
		n.w.Fatal("only hosts in namespaces can do that")
	}
	return ns, n.host.(*processHost)
}
