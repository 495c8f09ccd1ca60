package testcluster

import (
	"context"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/memfs"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// A World is the test environment in which a scenario starts agents and injects faults. It observes
// the agents only from outside, through their HTTP endpoints and event streams. "Peer" in this
// package is another word for an agent.
//
// A scenario is a func(*World); [Virtual], [Loopback], [Processes] and [Namespaces] run it. Only
// the goroutine of the scenario may use the World. When the scenario ends, the World stops all
// agents, and after a failure it prints all events and the agents' logs.
type World struct {
	testing.TB
	Name     string          // "virtual", "loopback", "processes" or "namespaces"
	Redis    testredis.Redis // set by StartRedis
	recorder recorder        // collects the agents' events
	env      environment
	nodes    []*Node
}

// environment provides the hosts of a world, and the network between them.
type environment interface {
	// newHost returns a new host for n.
	newHost(n *Node) host
	startRedis() testredis.Redis
	// cut drops the packets that the nodes in from send to the nodes in to.
	cut(from, to []*Node)
	// isolate drops all packets from and to n.
	isolate(n *Node)
	// heal undoes all network faults.
	heal()
}

// host is a real or simulated machine that runs one agent.
type host interface {
	// addr is the gossip address, HOST:PORT.
	addr() string
	// start starts the peer and returns a client for it.
	start(n *Node, s Spec) (*api.Client, error)
	// stop stops the peer gracefully and returns when its process has ended.
	stop() error
	// waitExit returns when the process has ended after a request to leave over HTTP.
	waitExit() error
	kill()
	powerOff()
	pause()
	resume()
	// dial connects from the same host, like another program on it.
	dial(ctx context.Context, network, addr string) (net.Conn, error)
	logs() string
}

// Spec configures how an agent is started.
type Spec struct {
	Name  string
	Join  []string // seed addresses
	Tags  map[string]string
	Redis bool // whether the agent uses the world's Redis

	Bind      string // gossip address; empty means the host's address
	Advertise string
	Cluster   string // cluster label; empty means the default
	KeyFile   string // file with the gossip key; empty means no encryption
	DataDir   string // overrides the host's data directory; ignored in virtual time

	// Binary is the path of the peer binary; empty means a build of this tree. Only for real
	// processes.
	Binary string
	// Env contains additional environment variables, as NAME=VALUE. Only for real processes.
	Env []string

	// ClockOffset is how far the host's clock is ahead. Not for real processes.
	ClockOffset time.Duration
	// FS replaces the file system. Not for real processes.
	FS *memfs.FS
	// Config may change the agent's configuration. Not for real processes.
	Config func(*agent.Config)
}

// Node is one agent of a world. It remains valid across restarts of the agent.
type Node struct {
	Name string

	w             *World
	spec          Spec
	host          host
	client        *api.Client
	stopRecording context.CancelFunc
	running       bool
}

// StartRedis starts the world's Redis, once.
func (w *World) StartRedis() testredis.Redis {
	w.Helper()
	if w.Redis == nil {
		w.Redis = w.env.startRedis()
	}
	return w.Redis
}

// Start starts a peer. The test fails if that returns an error.
func (w *World) Start(s Spec) *Node {
	w.Helper()
	n := w.Place(s)
	if err := n.TryStart(); err != nil {
		w.Fatalf("start %s: %v", s.Name, err)
	}
	return n
}

// Place creates a peer's host without starting the peer.
func (w *World) Place(s Spec) *Node {
	n := &Node{Name: s.Name, w: w, spec: s}
	n.host = w.env.newHost(n)
	w.nodes = append(w.nodes, n)
	return n
}

// StartMany starts n peers named p0, p1 and so on. All others join through p0.
func (w *World) StartMany(n int) []*Node {
	w.Helper()
	out := make([]*Node, n)
	for i := range out {
		s := Spec{Name: fmt.Sprintf("p%d", i)}
		if i > 0 {
			s.Join = []string{out[0].Addr()}
		}
		out[i] = w.Start(s)
	}
	return out
}

// TryStart starts n's agent. Unlike World.Start, it returns an error instead of failing the test.
func (n *Node) TryStart() error {
	client, err := n.host.start(n, n.spec)
	if err != nil {
		return err
	}
	n.client = client
	n.running = true
	ctx, cancel := context.WithCancel(n.w.Context())
	n.stopRecording = n.w.recorder.follow(ctx, cancel, n)
	return nil
}

// Restart starts n again after it has ended, with its spec changed by change.
func (n *Node) Restart(change func(*Spec)) {
	n.w.Helper()
	if change != nil {
		change(&n.spec)
	}
	if err := n.TryStart(); err != nil {
		n.w.Fatalf("restart %s: %v", n.Name, err)
	}
}

// Move gives n another host and address, but the same data directory. n must not be running.
func (n *Node) Move() { n.host = n.w.env.newHost(n) }

// Addr is the gossip address, HOST:PORT.
func (n *Node) Addr() string { return n.host.addr() }

// Client returns a client for n.
func (n *Node) Client() *api.Client { return n.client }

// Dial connects from n's host, like another program on it.
func (n *Node) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	return n.host.dial(ctx, network, addr)
}

// Log returns the most recent lines of n's log.
func (n *Node) Log() string { return n.host.logs() }

// Kill kills n's process, like kill -9.
func (n *Node) Kill() { n.terminate(n.host.kill) }

// PowerOff switches n's host off.
func (n *Node) PowerOff() { n.terminate(n.host.powerOff) }

// Stop stops n gracefully, like SIGTERM, and returns when its process has ended.
func (n *Node) Stop() {
	n.w.Helper()
	n.terminate(func() {
		if err := n.host.stop(); err != nil {
			n.w.Errorf("stop %s: %v", n.Name, err)
		}
	})
}

// Leave asks n over HTTP to leave, and returns when the process has ended.
func (n *Node) Leave() {
	n.w.Helper()
	if err := n.client.Leave(n.w.Context()); err != nil {
		n.w.Fatalf("ask %s to leave: %v", n.Name, err)
	}
	n.terminate(func() {
		if err := n.host.waitExit(); err != nil {
			n.w.Errorf("leave of %s: %v", n.Name, err)
		}
	})
}

// Pause stops n's process, like SIGSTOP.
func (n *Node) Pause() { n.host.pause() }

// Resume continues n's process, like SIGCONT.
func (n *Node) Resume() { n.host.resume() }

// terminate calls end to end n's process, and then releases n's event stream and client. It does
// nothing if n is not running.
func (n *Node) terminate(end func()) {
	if !n.running {
		return
	}
	n.running = false
	end()
	n.stopRecording()
	n.client.Close()
}

// Cut drops all packets between a and b.
func (w *World) Cut(a, b []*Node) {
	w.env.cut(a, b)
	w.env.cut(b, a)
}

// CutOneWay drops the packets that from sends to to.
func (w *World) CutOneWay(from, to []*Node) { w.env.cut(from, to) }

// Isolate drops all packets from and to n.
func (w *World) Isolate(n *Node) { w.env.isolate(n) }

// Heal undoes all injected network faults.
func (w *World) Heal() { w.env.heal() }

// Sleep lets time pass.
func (w *World) Sleep(d time.Duration) { time.Sleep(d) }

// Context is done when the scenario has ended.
func (w *World) Context() context.Context { return w.TB.Context() }

// shutdown stops all peers.
func (w *World) shutdown() {
	if w.Failed() {
		w.logHistory()
	}
	for _, n := range slices.Backward(w.nodes) {
		n.Kill()
	}
	w.recorder.wait()
}

// shutDownAtCleanup makes the end of the test stop the agents, before it removes the directories of
// TempDir. An agent that still ran could write into one meanwhile.
func (w *World) shutDownAtCleanup() {
	w.TempDir() // the first call registers the removal, and cleanups run in reverse order
	w.Cleanup(w.shutdown)
}

// logHistory writes the recorded events and all agents' logs to the test log.
func (w *World) logHistory() {
	w.Log(w.recorder.String())
	for _, n := range w.nodes {
		if l := n.Log(); l != "" {
			w.Logf("log of %s:\n%s", n.Name, l)
		}
	}
}

// Without returns a copy of nodes that omits the excluded ones.
func Without(nodes []*Node, excluded ...*Node) []*Node {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *Node) bool { return slices.Contains(excluded, n) })
}

// Names returns the names of nodes.
func Names(nodes []*Node) []string {
	var out []string
	for _, n := range nodes {
		out = append(out, n.Name)
	}
	return out
}
