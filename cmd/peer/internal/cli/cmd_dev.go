package cli

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/signal"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/devcluster"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/lifecycle"
	"github.com/peerhq/peer/cmd/peer/internal/locate"
	"github.com/peerhq/peer/cmd/peer/internal/runner"
	"github.com/peerhq/peer/internal/base/hint"
	"github.com/peerhq/peer/internal/base/neterr"
)

const maxDevNodes = 100

func devCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:     "dev",
		Synopsis: "[--nodes N] [--http 127.0.0.1:7980] [--log-level LEVEL]",
		Summary:  "a test cluster in one process, with nothing to install",
		Description: `
Runs several agents in one process, on loopback, with an embedded Redis in memory. Use
it to try the commands and the status page, and to develop programs against. Do not use
it in production: it stores nothing, and it is a single process. It refuses to listen
beyond loopback. To use it in your own tests, see ` + "`peer help testing`" + `.

The agents are called dev-1, dev-2 and so on. The first one listens at --http, where the
other commands find it; ` + "`peer lock`" + ` uses its Redis. If an agent is already running on this
host, or Redis is configured, the commands use those instead. To reach the test cluster in
that case, add the --addr flag that peer dev prints. Ctrl-C stops everything.

The first agent also has a unix socket in a temporary directory. On Linux, a program that
uses it loses its locks as soon as it is killed. Python and Node find the socket through the
default port. For Go, or with another port, set PEER_HTTP_ADDR to the printed socket.

A demo workload runs alongside the agents: 12 shards (the service dev-shards), a leader (the
service dev-leader), and the job dev-job, which runs every 10 s and fails one time in five.
Both services respond to HTTP requests. Drain or stop a member, and watch the work move on
the status page, with ` + "`peer shards`" + ` or with ` + "`peer history`" + `.`,
		Examples: `
			peer dev
			# and in another terminal; the first command needs a clone of peer
			go run ./cmd/peer/examples/dispatcher
			peer members
			peer next
			peer shards
			addr=$(peer next --policy owner --key alice dev-shards) && curl -f "http://$addr/"
			peer history dev-job
			peer lock demo -- sleep 5   # not on Windows`,
		ExitCodes: []int{exit.Config, exit.Signal},
		Page:      "start",
		Flags: []cmdline.Flag{
			{Name: "nodes", Kind: cmdline.Int, Usage: "run `N` agents (default 3)", Default: 3},
			{Name: "http", Usage: "serve the first agent's HTTP API at `HOST:PORT` (default 127.0.0.1:7980)", EnvVar: "PEER_HTTP_ADDR"},
			{Name: "log-level", Usage: "log at `LEVEL`: trace, debug, info, warn or error (default warn)", Default: "warn", Complete: completeLogLevels},
		},
		Run: action(runDev),
	}
}

// devReadyTimeout bounds the wait for a new development cluster to converge.
const devReadyTimeout = 3 * time.Second

func runDev(inv *invocation) error {
	sigs := make(chan os.Signal, 4)
	signal.Notify(sigs, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	defer signal.Stop(sigs)
	// A test fixture may close the pipe as soon as it has read the address.
	sigpipe := make(chan os.Signal, 1)
	signal.Notify(sigpipe, syscall.SIGPIPE)
	defer signal.Stop(sigpipe)

	nodes := inv.Int("nodes")
	addr := inv.Flag("http")
	level := inv.Flag("log-level")
	if nodes < 1 || nodes > maxDevNodes {
		return exit.Usagef("--nodes %d: want 1 to %d", nodes, maxDevNodes)
	}
	if hclog.LevelFromString(level) == hclog.NoLevel {
		return exit.Usagef("--log-level %q: want trace, debug, info, warn or error", level)
	}
	if addr == "" {
		env, _ := agent.ReadConfig(agent.Sources{Environ: inv.Environ}) // errors are ignored: only the address is used
		// Ignore a non-loopback address in the environment: it is meant for a production agent.
		if checkLoopback(env.HTTP.Addr) == nil {
			addr = env.HTTP.Addr
		}
	}
	if addr == "" {
		addr = api.DefaultAddr
	}
	if err := checkLoopback(addr); err != nil {
		return exit.WithCode(exit.Config, err)
	}
	socket, cleanUp := devSocket(addr)
	defer cleanUp()
	noteIgnoredAddr(inv, addr, socket)
	dev, err := devcluster.Start(nodes, addr, socket, readBuildInfo().Version, inv.Logger(level, false))
	if neterr.AddrInUse(err) {
		return fmt.Errorf("dev: %s is in use, probably by another `peer dev` or `peer agent`; stop that one, or choose another port: %s",
			addr, hint.Line("peer dev --http %v", nextPort(addr)))
	}
	if err != nil {
		return fmt.Errorf("dev: %w", err)
	}
	if !dev.WaitConverged(devReadyTimeout) {
		inv.Note("not all members see one another and Redis yet")
	}
	dev.StartDemo(func(err error) { inv.Note("%v", err) })
	printWelcome(inv, dev)
	running := slices.Clone(dev.Agents)
	departures := dev.Departures()
	for {
		select {
		case s := <-sigs:
			if s == syscall.SIGHUP {
				s = syscall.SIGTERM // the terminal was closed
			}
			inv.Note("ending")
			return lifecycle.Stop(inv, dev, sigs, inv.Printer)
		case departed := <-departures:
			running = slices.DeleteFunc(running, func(a *agent.Agent) bool { return a == departed })
			if len(running) == 0 {
				return lifecycle.Stop(inv, dev, sigs, inv.Printer)
			}
			inv.Note("a member has left; ask one of the others with --addr %s", running[0].HTTPAddr())
		}
	}
}

// devSocket returns the first agent's socket. It is a default socket only if clients would otherwise
// miss the cluster, so that they never stumble upon the cluster of a test.
func devSocket(addr string) (path string, cleanUp func()) {
	if addr == api.DefaultAddr {
		if path := devcluster.DefaultSocket(); path != "" {
			return path, func() {}
		}
	}
	return devcluster.PrivateSocket(addr)
}

// noteIgnoredAddr says so if PEER_HTTP_ADDR leads clients to neither addr nor socket.
func noteIgnoredAddr(inv *invocation, addr, socket string) {
	named := strings.TrimSpace(inv.Environ.Get("PEER_HTTP_ADDR"))
	reachesCluster := []string{"", "none", addr, "http://" + addr, socket, "unix://" + socket}
	if inv.Flag("http") == "" && addr == api.DefaultAddr && !slices.Contains(reachesCluster, strings.TrimSuffix(named, "/")) {
		inv.Note("ignoring PEER_HTTP_ADDR, which is not a loopback HOST:PORT, and listening at %s; to listen elsewhere, pass --http 127.0.0.1:PORT", addr)
	}
}

// checkLoopback returns an error for an address that other hosts can reach, because a development
// cluster has no access control.
func checkLoopback(addr string) error {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return fmt.Errorf("dev: --http %q: want HOST:PORT, for example %s", addr, api.DefaultAddr)
	}
	ip, err := netip.ParseAddr(host)
	if strings.EqualFold(host, "localhost") || (err == nil && ip.IsLoopback()) {
		return nil
	}
	return fmt.Errorf(
		"dev: --http %s is beyond loopback, and a development cluster has no access control: use 127.0.0.1, or run `peer agent` for a real cluster", addr)
}

// nextPort returns addr with its port increased by one, or with port 0 if that is not possible.
func nextPort(addr string) string {
	host, port, _ := net.SplitHostPort(addr)
	n, err := net.LookupPort("tcp", port)
	if err != nil || n >= 65535 {
		return net.JoinHostPort(host, "0")
	}
	return net.JoinHostPort(host, fmt.Sprint(n+1))
}

// printWelcome prints the addresses of the development cluster, and commands to try.
func printWelcome(inv *invocation, dev *devcluster.Cluster) {
	addr := dev.Agents[0].HTTPAddr()
	addrFlag := ""
	example := "go run ./cmd/peer/examples/dispatcher"
	isDefault := isDefaultAgent(inv, addr)
	if settings, err := inv.locator.LockSettings(); err != nil || settings.Redis.URL != "" || !isDefault {
		addrFlag = " " + hint.Line("--addr %v", addr)
	}
	if !isDefault {
		example = withAgentAddr(example, addr)
	}
	program := "peer"
	if exe, err := os.Executable(); err == nil {
		program = locate.ShellCommand(exe)
	}
	w := inv.Stdout
	fmt.Fprintf(w, "DEVELOPMENT CLUSTER: %d peers (agents) in one process, with an embedded Redis in memory.\n", len(dev.Agents))
	fmt.Fprintf(w, "It stores nothing and every user may do everything: use it to try peer, not in production.\n\n")
	fmt.Fprintf(w, "  page   http://%s/\n", addr) // the fixtures in `peer help testing` read this line
	fmt.Fprintf(w, "  redis  redis://%s\n", dev.Redis.Addr())
	printDevSocket(w, dev.Agents[0].Socket())
	fmt.Fprintf(w, "Try this in another terminal, in a clone of peer. It spreads tasks across three workers, and kills one:\n\n  %s\n\n", example)
	fmt.Fprintf(w, "Then look around:\n\n")
	for _, try := range []struct{ command, args string }{
		{"members", ""},
		{"next", ""},
		{"next", " --policy owner --key alice " + devcluster.ShardElection},
	} {
		fmt.Fprintf(w, "  %s %s%s%s\n", program, try.command, addrFlag, try.args)
	}
	if runner.CheckSystem("lock") == nil {
		fmt.Fprintf(w, "  %s lock%s demo -- sleep 5\n", program, addrFlag)
	}
	fmt.Fprintln(w)
	if n := len(dev.Agents); n > 1 {
		fmt.Fprintf(w, "Stop dev-%d, and see its shards move:\n\n  %s %s\n  %s shards%s\n\n",
			n, program, hint.Line("leave --addr %v", dev.Agents[n-1].HTTPAddr()), program, addrFlag)
	}
	fmt.Fprintf(w, "Press Ctrl-C to stop the cluster.\n")
}

// withAgentAddr returns a shell line that runs command with PEER_HTTP_ADDR set to addr.
func withAgentAddr(command, addr string) string {
	if runtime.GOOS == "windows" {
		return fmt.Sprintf("$env:PEER_HTTP_ADDR='%s'; %s", addr, command) // PowerShell
	}
	return "PEER_HTTP_ADDR=" + hint.Line("%v", addr) + " " + command
}

// printDevSocket prints the socket, if there is one, and what happens to a killed program's locks.
func printDevSocket(w io.Writer, socket string) {
	if socket != "" {
		fmt.Fprintf(w, "  socket unix://%s\n", socket)
	}
	if socket == "" || runtime.GOOS != "linux" {
		fmt.Fprintf(w, "\nOn this system, a killed program keeps its locks until they expire.\n\n")
		return
	}
	fmt.Fprintf(w, "\nFor a Go program, set PEER_HTTP_ADDR to the socket, so that its locks are freed if it is killed.\n\n")
}

// isDefaultAgent reports whether commands without --addr reach the agent at addr. Another agent on
// this host may take precedence.
func isDefaultAgent(inv *invocation, addr string) bool {
	if strings.HasSuffix(inv.Flag("http"), ":0") {
		return false // nothing can name a random port, and a test must not contact the real agent
	}
	c, err := inv.locator.Client(api.WithTimeout(completionTimeout))
	if err != nil {
		return false
	}
	defer c.Close()
	s, err := c.Status(inv)
	return err == nil && s.Node.HTTPAddr == addr
}
