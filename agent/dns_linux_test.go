package agent_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	mdns "github.com/miekg/dns"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// upstreamDNSAddr is the name server for names outside the agent's zone. The manual uses the same
// address.
const upstreamDNSAddr = "10.0.0.53"

// runInNamespaces reports whether the test is running in its own network and mount namespaces,
// where it can bind port 53 and replace /etc/resolv.conf. If not, runInNamespaces reruns the test
// in a new process that has such namespaces.
func runInNamespaces(t *testing.T, tools ...string) bool {
	t.Helper()
	slow.Full(t)
	if os.Getenv("PEER_TEST_ISOLATED") == t.Name() {
		mustRun(t, "ip", "link", "set", "lo", "up")
		mustRun(t, "ip", "addr", "add", upstreamDNSAddr, "dev", "lo")
		return true
	}
	t.Parallel()
	for _, name := range append(tools, "getent", "ip") {
		if _, err := exec.LookPath(findProgram(name)); err != nil {
			testenv.Unavailable(t, name, "no "+name+" on this machine")
		}
	}
	cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v", "-test.timeout=3m")
	cmd.Env = append(os.Environ(), "PEER_TEST_ISOLATED="+t.Name())
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS}
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		testenv.Unavailable(t, "netns", fmt.Sprintf("namespaces do not work here: %v", err))
	}
	if err != nil || !strings.Contains(string(out), "--- PASS: "+t.Name()) {
		t.Errorf("the test failed inside its namespaces: %v\n%s", err, out)
	}
	return false
}

// findProgram returns the path of a program that may be in /usr/sbin.
func findProgram(name string) string {
	if path, err := exec.LookPath(name); err == nil {
		return path
	}
	return "/usr/sbin/" + name
}

func mustRun(t *testing.T, name string, args ...string) {
	t.Helper()
	if out, err := exec.Command(findProgram(name), args...).CombinedOutput(); err != nil {
		t.Fatalf("running %s %q failed: %v; output: %s", name, args, err, out)
	}
}

// startNameServer runs a name server until the test ends. It writes conf to a file and appends the
// file's path to args.
func startNameServer(t *testing.T, conf, name string, args ...string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), name+".conf")
	writeFile(t, path, conf)
	cmd := exec.CommandContext(t.Context(), findProgram(name), append(args, path)...)
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stdout
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })
}

func startDnsmasq(t *testing.T, addr, conf string) {
	t.Helper()
	startNameServer(t, "no-resolv\nno-hosts\nbind-interfaces\nlisten-address="+addr+"\n"+conf, "dnsmasq", "--no-daemon", "-C")
}

// manualSnippet returns the indented lines in a section of the manual's page on DNS.
func manualSnippet(t *testing.T, section string) string {
	t.Helper()
	page, err := os.ReadFile("../cmd/peer/manual/dns.md")
	_, text, found := strings.Cut(string(page), "\n## "+section+"\n")
	if !found {
		t.Fatalf("the manual has no section %q: %v", section, err)
	}
	text, _, _ = strings.Cut(text, "\n## ")
	var out strings.Builder
	for _, m := range regexp.MustCompile(`(?m)^    (.*\n)`).FindAllStringSubmatch(text, -1) {
		out.WriteString(m[1])
	}
	return out.String()
}

// startDNSSetup starts the upstream name server and an agent that serves DNS on addr. It also
// installs resolvConf as /etc/resolv.conf.
func startDNSSetup(t *testing.T, addr, resolvConf string, limit int) *agent.Agent {
	t.Helper()
	path := filepath.Join(t.TempDir(), "resolv.conf")
	writeFile(t, path, resolvConf+"options timeout:20\n")
	if err := syscall.Mount(path, "/etc/resolv.conf", "", syscall.MS_BIND, ""); err != nil {
		t.Fatal(err)
	}
	startDnsmasq(t, upstreamDNSAddr, "host-record=files.example.net,192.0.2.9\nlocal=/example.net/\n")
	return start(t, func(c *agent.Config) {
		c.Name = "a.rack1"
		c.DNS = agent.DNSConfig{Addr: addr, ARecordLimit: limit}
		c.Services = []agent.ServiceConfig{
			{Name: "web", Port: 80, Addr: "10.1.0.1", Tags: []string{"v1.2", "blue"}},
			{Name: "shop", Port: 81, Addr: "web.service.peer"},
			{Name: "files", Port: 82, Addr: "files.example.net"},
			{Name: "six", Port: 83, Addr: "fd00::6"},
		}
		for i := range 40 {
			c.Services = append(c.Services, agent.ServiceConfig{Name: "many", ID: fmt.Sprint(i), Port: 80, Addr: fmt.Sprint("10.2.0.", 1+i)})
		}
	})
}

// getent looks up keys in DNS through glibc, and returns the output split into words.
func getent(database string, keys ...string) []string {
	out, _ := exec.Command("getent", append([]string{"-s", "dns", database}, keys...)...).Output()
	return strings.Fields(string(out))
}

// checkResolution checks the lookups that must work through any resolver at 127.0.0.1:53.
func checkResolution(t *testing.T, a *agent.Agent) {
	t.Helper()
	for _, name := range []string{"web.service.peer", "files.example.net"} {
		testenv.Eventually(t, name+" resolves", func() bool { return len(getent("ahosts", name)) > 0 })
	}
	for name, want := range map[string]string{
		"web.service.peer": "10.1.0.1", "WEB.service.peer.peer": "10.1.0.1", "v1.2.web.service.peer": "10.1.0.1", "shop.service.peer": "10.1.0.1",
		"a.rack1.node.peer": "127.0.0.1", "six.service.peer": "fd00::6", "files.example.net": "192.0.2.9",
		"web.next.peer": "10.1.0.1", "v1.2.web.next.peer": "10.1.0.1", "six.next.peer": "fd00::6",
	} {
		if got := getent("hosts", name); !slices.Contains(got, want) {
			t.Errorf("getent hosts %s = %q, want the address %s", name, got, want)
		}
	}
	for name, want := range map[string]uint16{
		"_web._tcp.service.peer.": 80, "_web._blue.service.peer.": 80, "_web._tcp.peer.": 80, "_shop._tcp.peer.": 81, "_files._tcp.service.peer.": 82, "blue.web.service.peer.": 80,
	} {
		m, _, err := (&mdns.Client{Timeout: 20 * time.Second}).Exchange(new(mdns.Msg).SetQuestion(name, mdns.TypeSRV), "127.0.0.1:53")
		if err != nil || len(m.Answer) != 1 || !strings.Contains(m.Answer[0].String(), fmt.Sprint(" 256 ", want, " ")) {
			t.Errorf("SRV query for %s = %v, %v; want 1 record with port %d", name, m, err, want)
		}
	}
	// Nothing is cached, not even NXDOMAIN responses.
	for _, addr := range []string{"10.1.0.2", "10.1.0.3"} {
		getent("ahosts", "new.service.peer")
		if err := client(t, a).Register(t.Context(), "new", api.Registration{Port: 80, Addr: addr}); err != nil {
			t.Fatal(err)
		}
		testenv.Eventually(t, "new is at "+addr, func() bool { return slices.Contains(getent("ahosts", "new.service.peer"), addr) })
	}
}

// countFirstAddresses resolves name n times, and counts the distinct first addresses.
func countFirstAddresses(name string, n int) int {
	seen := map[string]bool{}
	words := getent("ahosts", slices.Repeat([]string{name}, n)...)
	for i, word := range words {
		if word == name { // in the first line: ADDRESS STREAM NAME
			seen[words[i-2]] = true
		}
	}
	return len(seen)
}

// resolveInNode returns the addresses or the error code that Node's dns.resolve gives for name.
func resolveInNode(name string) string {
	const program = `require("dns").resolve(process.argv[1], (error, addresses) => console.log(error?.code ?? addresses.join()))`
	out, _ := exec.Command("node", "-e", program, name).CombinedOutput()
	return strings.TrimSpace(string(out))
}

func TestDNSNamesResolveThroughGlibc(t *testing.T) {
	if !runInNamespaces(t, "dnsmasq", "node") {
		return
	}
	checkResolution(t, startDNSSetup(t, "127.0.0.1:53", manualSnippet(t, "glibc alone"), 0))
	for addr, want := range map[string]string{"10.1.0.1": "web.service.peer", "192.0.2.9": "files.example.net"} {
		if got := getent("hosts", addr); !slices.Contains(got, want) {
			t.Errorf("reverse lookup of %s = %q, want %s", addr, got, want)
		}
	}
	if got := resolveInNode("files.example.net"); got != "EREFUSED" {
		t.Errorf("Node's lookup of an outside name = %q, want EREFUSED, of which the manual warns", got)
	}
	// If each lookup advanced the rotation by an even number, at most 20 addresses could come
	// first.
	if n := countFirstAddresses("many.service.peer", 300); n <= 20 {
		t.Errorf("%d of 40 instances were ever the first address of a lookup, want more than 20", n)
	}
	// glibc sorts the addresses of its own subnet, but cannot reorder an answer that has only one.
	mustRun(t, "ip", "addr", "add", "10.2.0.1/24", "dev", "lo")
	if n := countFirstAddresses("many.next.peer", 40); n != 40 {
		t.Errorf("40 lookups of many.next.peer from the instances' subnet gave %d addresses, want all 40", n)
	}
}

func TestDNSNamesResolveThroughDnsmasq(t *testing.T) {
	if !runInNamespaces(t, "dnsmasq", "node") {
		return
	}
	a := startDNSSetup(t, "127.0.0.1:8600", "nameserver 127.0.0.1\n", 1)
	startDnsmasq(t, "127.0.0.1", "server="+upstreamDNSAddr+"\nstop-dns-rebind\nrebind-domain-ok=/example.net/\n"+manualSnippet(t, "dnsmasq"))
	checkResolution(t, a)
	if got := resolveInNode("files.example.net"); got != "192.0.2.9" {
		t.Errorf("Node's lookup of an outside name = %q, want 192.0.2.9", got)
	}
	// With a limit of one record, glibc cannot reorder addresses in its own subnet, and no response
	// is truncated.
	mustRun(t, "ip", "addr", "add", "10.2.0.1/24", "dev", "lo")
	if n := countFirstAddresses("many.service.peer", 80); n != 40 {
		t.Errorf("%d of 40 instances were ever the first address of a lookup, want all 40", n)
	}
	m, _, err := (&mdns.Client{Timeout: 20 * time.Second}).Exchange(new(mdns.Msg).SetQuestion("many.service.peer.", mdns.TypeA), "127.0.0.1:53")
	if err != nil || len(m.Answer) != 1 || m.Truncated {
		t.Errorf("A query over UDP without EDNS = %v, %v; want 1 record and no truncation", m, err)
	}
}

// unboundServer lets unbound run in a test's namespaces.
const unboundServer = `server:
    username: ""
    chroot: ""
    pidfile: ""
    use-syslog: no
    interface: 127.0.0.1`

func TestDNSNamesResolveThroughUnbound(t *testing.T) {
	if !runInNamespaces(t, "dnsmasq", "unbound") {
		return
	}
	a := startDNSSetup(t, "127.0.0.1:8600", "nameserver 127.0.0.1\n", 0)
	// These strict settings expose mistakes in the server or in the manual's recipe. The trust
	// anchor deliberately matches nothing.
	startNameServer(t, unboundServer+`
    qname-minimisation-strict: yes
    harden-below-nxdomain: yes
    use-caps-for-id: yes
    cache-min-ttl: 3600
    serve-expired: yes
    private-address: 10.0.0.0/8
    trust-anchor: ". DS 1 8 2 `+strings.Repeat("0", 64)+`"
    domain-insecure: "example.net"
forward-zone:
    name: "example.net"
    forward-addr: `+upstreamDNSAddr+"\n"+manualSnippet(t, "unbound"), "unbound", "-d", "-c")
	checkResolution(t, a)
	if got := getent("ahosts", "files.service.peer"); !slices.Contains(got, "192.0.2.9") {
		t.Errorf("lookup of an alias for an external name = %q, want 192.0.2.9", got)
	}
}

// unbound doubles its timeout for a silent server, and blocks the server for 15 minutes when the
// timeout reaches infra-cache-max-rtt. The test lowers that limit, so that this takes seconds
// instead of four minutes.
func TestUnboundResolvesAgainAfterTheAgentReturns(t *testing.T) {
	if !runInNamespaces(t, "dnsmasq", "unbound") {
		return
	}
	a := startDNSSetup(t, "127.0.0.1:8600", "nameserver 127.0.0.1\n", 0)
	startNameServer(t, unboundServer+"\n    infra-cache-max-rtt: 3000\n"+manualSnippet(t, "unbound"), "unbound", "-d", "-c")
	resolves := func() bool {
		m, _, err := (&mdns.Client{Timeout: time.Second}).Exchange(new(mdns.Msg).SetQuestion("web.service.peer.", mdns.TypeA), "127.0.0.1:53")
		return err == nil && len(m.Answer) == 1
	}
	testenv.Eventually(t, "web resolves", resolves)
	if err := a.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	if testenv.Poll(20*time.Second, 100*time.Millisecond, resolves) {
		t.Fatal("web resolves while the agent is stopped, want no answer")
	}
	start(t, func(c *agent.Config) {
		c.DNS.Addr = "127.0.0.1:8600"
		c.Services = []agent.ServiceConfig{{Name: "web", Port: 80, Addr: "10.1.0.1"}}
	})
	testenv.Eventually(t, "web resolves again", resolves)
}
