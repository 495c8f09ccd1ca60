package testcluster

import (
	"cmp"
	"context"
	"errors"
	"net"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// Loopback runs a test scenario in real time in this process: real agents on free ports of
// 127.0.0.1, and a real redis-server if one is installed. The World that it passes to the scenario
// cannot switch off, pause or isolate a host.
func Loopback(t *testing.T, scenario func(*World)) {
	t.Helper()
	w := &World{TB: t, Name: "loopback", env: &loopback{t: t, dir: t.TempDir()}}
	t.Cleanup(w.shutdown)
	scenario(w)
}

var errUnsupported = errors.New("this world cannot do that: its peers are in one process")

// loopback is the environment of [Loopback]. It cannot inject network faults.
type loopback struct {
	t         *testing.T
	dir       string // removed after all agents have ended
	hostCount int
}

// newHost allocates a new port for n. A node that moves keeps its data directory and its log.
func (l *loopback) newHost(n *Node) host {
	h := &loopbackHost{t: l.t, port: testenv.FreePort()}
	if old, ok := n.host.(*loopbackHost); ok {
		h.dir = old.dir
		h.log = old.log
	} else {
		l.hostCount++
		h.dir = filepath.Join(l.dir, strconv.Itoa(l.hostCount))
		h.log = new(logBuffer)
	}
	return h
}

func (l *loopback) startRedis() testredis.Redis { return testredis.StartAny(l.t) }
func (l *loopback) cut([]*Node, []*Node)        { l.t.Fatal(errUnsupported) }
func (l *loopback) isolate(*Node)               { l.t.Fatal(errUnsupported) }
func (l *loopback) heal()                       { l.t.Fatal(errUnsupported) }

// loopbackHost is a gossip port of 127.0.0.1 with an agent on it.
type loopbackHost struct {
	t     *testing.T
	port  string
	dir   string
	log   *logBuffer
	agent *agent.Agent
}

func (h *loopbackHost) addr() string { return "127.0.0.1:" + h.port }

func (h *loopbackHost) start(n *Node, s Spec) (*api.Client, error) {
	cfg := s.config(n.w)
	cfg.Bind = cmp.Or(s.Bind, h.addr())
	cfg.HTTP.Addr = "127.0.0.1:0"
	cfg.HTTP.Socket = testenv.Socket(h.t)
	cfg.DataDir = cmp.Or(s.DataDir, h.dir)
	// Seams are the agent's injectable dependencies.
	cfg.Seams.Logger = h.log.logger(s.Name)
	if s.FS != nil {
		cfg.Seams.FS = s.FS
	}
	if s.Config != nil {
		s.Config(&cfg)
	}
	a, err := testenv.OnFreedPort(func() (*agent.Agent, error) { return agent.Start(cfg) })
	if err != nil {
		return nil, err
	}
	h.agent = a
	return api.NewClient(a.HTTPAddr())
}

func (h *loopbackHost) stop() error { return h.agent.Stop(context.Background()) }

func (h *loopbackHost) waitExit() error {
	<-h.agent.Done()
	return nil
}

func (h *loopbackHost) kill()     { h.agent.Kill() }
func (h *loopbackHost) powerOff() { h.t.Fatal(errUnsupported) }
func (h *loopbackHost) pause()    { h.t.Fatal(errUnsupported) }
func (h *loopbackHost) resume()   { h.t.Fatal(errUnsupported) }

func (h *loopbackHost) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, network, addr)
}

func (h *loopbackHost) logs() string { return h.log.String() }
