package testcluster

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/memfs"
	"github.com/peerhq/peer/internal/testkit/memnet"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// Virtual runs a scenario in virtual time: real agents in a testing/synctest bubble, each on a
// host of its own on a simulated network. Hours pass in seconds, and measured durations are exact.
func Virtual(t *testing.T, scenario func(*World)) {
	t.Helper()
	testenv.Bubble(t, func(t *testing.T) {
		v := &virtual{t: t, net: memnet.New(slow.Seed(), memnet.Wire)}
		w := &World{TB: t, Name: "virtual", env: v}
		// memberlist's probes and go-redis's dials outlive the agents that started them.
		// synctest fails if a goroutine is left, so give them time to end.
		t.Cleanup(func() { time.Sleep(2 * time.Minute) })
		t.Cleanup(w.shutdown)
		scenario(w)
	})
}

// virtual is the environment of [Virtual].
type virtual struct {
	t            testing.TB
	net          *memnet.Net
	hostCount    int
	changedLinks [][2]*memnet.Host // {from, to} pairs that heal must reset
	resolver     nameServer
}

// Net returns the simulated network, or nil if the world is not [Virtual].
func (w *World) Net() *memnet.Net {
	if v, ok := w.env.(*virtual); ok {
		return v.net
	}
	return nil
}

// Host returns n's simulated host, or nil if the world is not [Virtual].
func (n *Node) Host() *memnet.Host {
	if h, ok := n.host.(*virtualHost); ok {
		return h.Host
	}
	return nil
}

// Intruder returns a simulated host without an agent, from which a test can send its own packets.
func (w *World) Intruder() *memnet.Host { return w.Net().Host("10.66.66.66") }

func (v *virtual) newHost(n *Node) host {
	v.hostCount++
	h := &virtualHost{Host: v.net.Host(fmt.Sprintf("10.0.%d.%d", v.hostCount/250, 1+v.hostCount%250))}
	h.files = n.spec.FS
	if old, ok := n.host.(*virtualHost); ok {
		h.files = old.files
		h.log = old.log
	}
	if h.files == nil {
		h.files = new(memfs.FS)
	}
	if h.log == nil {
		h.log = new(logBuffer)
	}
	return h
}

func (v *virtual) startRedis() testredis.Redis {
	return testredis.StartSimulated(v.t, v.net.Host("10.1.0.1"))
}

func (v *virtual) cut(from, to []*Node) { v.net.CutOneWay(hostsOf(from), hostsOf(to)) }
func (v *virtual) isolate(n *Node)      { v.net.Isolate(n.Host()) }

func (v *virtual) heal() {
	v.net.Heal()
	for _, p := range v.changedLinks {
		v.net.ResetLink(p[0], p[1])
	}
	v.changedLinks = nil
}

// changeLink changes the link from one host to another until heal.
func (v *virtual) changeLink(from, to *memnet.Host, f func(*memnet.Link)) {
	v.net.ChangeLink(from, to, f)
	v.changedLinks = append(v.changedLinks, [2]*memnet.Host{from, to})
}

// dropFraction drops the fraction share, from 0 to 1, of the packets in one direction, until heal.
func (v *virtual) dropFraction(from, to []*Node, share float64) {
	for _, f := range hostsOf(from) {
		for _, t := range hostsOf(to) {
			v.changeLink(f, t, func(l *memnet.Link) { l.Loss = share })
		}
	}
}

func hostsOf(nodes []*Node) []*memnet.Host {
	var out []*memnet.Host
	for _, n := range nodes {
		out = append(out, n.Host())
	}
	return out
}

// virtualHost is a simulated host with an agent on it.
type virtualHost struct {
	*memnet.Host
	files *memfs.FS      // survives restarts of the agent
	disk  *memfs.Process // the current agent's handle on files
	log   *logBuffer
	agent *agent.Agent
}

const virtualHTTP = "127.0.0.1:7980"

func (h *virtualHost) addr() string { return h.Host.String() + ":7946" }

func (h *virtualHost) start(n *Node, s Spec) (*api.Client, error) {
	h.Restart() // the simulated host may have crashed or been powered off
	h.files = cmp.Or(s.FS, h.files)
	cfg := s.config(n.w)
	cfg.Bind = cmp.Or(s.Bind, h.addr())
	cfg.Insecure = s.KeyFile == ""
	cfg.HTTP.Addr = virtualHTTP
	cfg.DataDir = "/var/lib/peer"
	// Seams are the agent's injectable dependencies; these replace the real network and disk.
	cfg.Seams.Network = h.Host
	cfg.Seams.Rand = n.w.Net().Rand()
	cfg.Seams.Listen = h.ListenContext
	cfg.Seams.RedisDial = h.DialContext
	cfg.Seams.CheckDial = h.DialContext
	h.disk = &memfs.Process{FS: h.files}
	cfg.Seams.FS = h.disk
	cfg.Seams.Resolver = &n.w.env.(*virtual).resolver
	cfg.Seams.Logger = h.log.logger(s.Name)
	if s.Config != nil {
		s.Config(&cfg)
	}
	a, err := agent.Start(cfg)
	if err != nil {
		h.Crash()
		return nil, err
	}
	h.agent = a
	return api.NewClient(virtualHTTP, api.WithDialer(h.DialContext))
}

// config returns the agent configuration that [Virtual] and [Loopback] have in common.
func (s Spec) config(w *World) agent.Config {
	cfg := agent.DefaultConfig()
	cfg.Name = s.Name
	cfg.Join = s.Join
	cfg.Tags = s.Tags
	cfg.Version = "test"
	cfg.Advertise = s.Advertise
	cfg.EncryptFile = s.KeyFile
	cfg.Cluster = cmp.Or(s.Cluster, cfg.Cluster)
	if s.Redis {
		cfg.Redis.URL = "redis://" + w.StartRedis().Addr()
	}
	if s.ClockOffset != 0 {
		cfg.Seams.Now = func() time.Time { return time.Now().Add(s.ClockOffset) }
	}
	return cfg
}

func (h *virtualHost) stop() error {
	err := h.agent.Stop(context.Background())
	h.Crash() // closes everything that the process had open
	return err
}

func (h *virtualHost) waitExit() error {
	<-h.agent.Done()
	h.Crash()
	return nil
}

func (h *virtualHost) kill() {
	h.Crash()
	h.killAgent()
}

func (h *virtualHost) powerOff() {
	h.PowerOff()
	h.killAgent()
}

// killAgent blocks disk writes first, so that the dying agent cannot save any state.
func (h *virtualHost) killAgent() {
	h.disk.End()
	h.agent.Kill()
}

func (h *virtualHost) pause()  { h.Pause() }
func (h *virtualHost) resume() { h.Resume() }

func (h *virtualHost) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	return h.DialContext(ctx, network, addr)
}

func (h *virtualHost) logs() string { return h.log.String() }

// logBuffer keeps the last lines that one peer has logged.
type logBuffer struct {
	mu    sync.Mutex
	lines []string
}

func (l *logBuffer) logger(name string) hclog.Logger {
	return hclog.New(&hclog.LoggerOptions{Name: name, Output: l, Level: hclog.Info, TimeFormat: "15:04:05.000", TimeFn: time.Now})
}

func (l *logBuffer) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.lines) == 500 {
		l.lines = append(l.lines[:0], l.lines[100:]...)
	}
	l.lines = append(l.lines, string(b))
	return len(b), nil
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Join(l.lines, "")
}

var _ io.Writer = (*logBuffer)(nil)
