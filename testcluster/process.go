package testcluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// Processes runs a test scenario with real binaries on free ports of 127.0.0.1, and with a real
// redis-server if one is installed. The World that it passes to the scenario cannot switch off or
// isolate a host. The test is skipped in the default tier of package slow.
func Processes(t *testing.T, scenario func(*World)) {
	t.Helper()
	slow.Test(t)
	testenv.NeedsUnix(t, "signals and the agent's socket")
	testenv.Binary(t)
	w := &World{TB: t, Name: "processes", env: processes{t, testenv.ShortDir(t)}}
	w.shutDownAtCleanup()
	scenario(w)
}

// processes is the environment of [Processes]. It cannot inject network faults.
type processes struct {
	t   *testing.T
	dir string // removed after all processes have ended
}

func (p processes) newHost(n *Node) host {
	h := newProcessHost(p.t, p.dir, n)
	h.ip = "127.0.0.1"
	h.port = testenv.FreePort()
	return h
}

func (p processes) startRedis() testredis.Redis { return testredis.StartAny(p.t) }
func (p processes) cut([]*Node, []*Node)        { p.t.Fatal("this world has one network that cannot be cut") }

func (p processes) isolate(*Node) { p.t.Fatal("this world has one network that cannot be cut") }
func (p processes) heal()         {}

// processHost is the host of one real peer process.
type processHost struct {
	t             *testing.T
	dir           string // a short path, because it contains a unix socket
	ip, port      string
	binary        string             // path of the peer binary; empty means a build of this tree
	namespace     string             // network namespace; empty means the test's own
	veth          string             // name of the bridge port, if the host has a namespace
	setPlugged    func(plugged bool) // connects or disconnects the host; nil without a namespace
	commandPrefix []string           // wrapper command that enters the namespace
	cmd           *exec.Cmd
	ended         chan struct{} // closed when cmd has been waited for
}

// newProcessHost returns a host with a new directory under parent. A node that moves keeps the
// directory of its previous host.
func newProcessHost(t *testing.T, parent string, n *Node) *processHost {
	t.Helper()
	if old, ok := n.host.(*processHost); ok {
		return &processHost{t: t, dir: old.dir}
	}
	dir, err := os.MkdirTemp(parent, "")
	if err != nil {
		t.Fatal(err)
	}
	h := &processHost{t: t, dir: dir}
	if err := os.WriteFile(h.configFile(), []byte("{}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return h
}

func (h *processHost) socket() string     { return filepath.Join(h.dir, "peer.sock") }
func (h *processHost) configFile() string { return filepath.Join(h.dir, "peer.yaml") }
func (h *processHost) hostsFile() string  { return filepath.Join(h.dir, "hosts") } // mounted as /etc/hosts
func (h *processHost) logFile() string    { return filepath.Join(h.dir, "log") }
func (h *processHost) addr() string       { return net.JoinHostPort(h.ip, h.port) }

func (h *processHost) command(args ...string) *exec.Cmd {
	binary := h.binary
	if binary == "" {
		binary = testenv.Binary(h.t)
	}
	line := append(append(slices.Clone(h.commandPrefix), binary), args...)
	return exec.Command(line[0], line[1:]...)
}

// start runs peer agent and waits up to ten seconds until the new process answers on its socket.
func (h *processHost) start(n *Node, s Spec) (*api.Client, error) {
	if s.Config != nil || s.FS != nil || s.ClockOffset != 0 {
		h.t.Fatal("Spec.Config, Spec.FS and Spec.ClockOffset do not work with real processes")
	}
	if h.setPlugged != nil {
		h.setPlugged(true)
	}
	h.binary = s.Binary
	args := []string{
		"agent", "--config", h.configFile(), "--name", s.Name,
		"--socket", h.socket(), "--data-dir", cmp.Or(s.DataDir, filepath.Join(h.dir, "data")),
	}
	if s.KeyFile == "" {
		args = append(args, "--gossip-insecure")
	} else {
		args = append(args, "--encrypt-file", s.KeyFile)
	}
	if s.Cluster != "" {
		args = append(args, "--cluster", s.Cluster)
	}
	if s.Bind == "" {
		s.Bind = h.addr()
	}
	args = append(args, "--bind", s.Bind)
	if s.Advertise != "" {
		args = append(args, "--advertise", s.Advertise)
	}
	for _, j := range s.Join {
		args = append(args, "--join", j)
	}
	for k, v := range s.Tags {
		args = append(args, "--tag", k+"="+v)
	}
	if s.Redis {
		args = append(args, "--redis", "redis://"+n.w.StartRedis().Addr())
	}
	log, err := os.OpenFile(h.logFile(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		h.t.Fatal(err)
	}
	defer log.Close()
	cmd := h.command(args...)
	cmd.Env = append(append(testenv.CleanEnv(), "PEER_HTTP_ADDR=none"), s.Env...)
	cmd.Stdout = log
	cmd.Stderr = log
	ended, err := testenv.StartProcess(cmd)
	if err != nil {
		return nil, err
	}
	h.cmd = cmd
	h.ended = ended

	client, err := api.NewClient("unix://" + h.socket())
	if err != nil {
		return nil, err
	}
	for end := time.Now().Add(10 * time.Second); ; time.Sleep(2 * time.Millisecond) {
		s, err := client.Status(context.Background())
		if err == nil && s.Node.PID == cmd.Process.Pid {
			return client, nil
		}
		select {
		case <-ended:
			return nil, fmt.Errorf("the agent exited: %v\n%s", cmd.ProcessState, h.logs())
		default:
		}
		if time.Now().After(end) {
			h.kill()
			return nil, fmt.Errorf("the agent does not answer: %w", err)
		}
	}
}

func (h *processHost) signal(send func(*os.Process) error) {
	if h.cmd == nil {
		h.t.Fatal("the peer has not been started")
	}
	if err := send(h.cmd.Process); err != nil && !errors.Is(err, os.ErrProcessDone) {
		h.t.Errorf("signal %d: %v", h.cmd.Process.Pid, err)
	}
}

func (h *processHost) stop() error {
	h.signal(func(p *os.Process) error { return p.Signal(syscall.SIGTERM) })
	return h.waitExit()
}

func (h *processHost) waitExit() error {
	select {
	case <-h.ended:
	case <-time.After(10 * time.Second):
		h.kill()
		return errors.New("the agent did not exit within 10 s")
	}
	if code := h.cmd.ProcessState.ExitCode(); code != 0 {
		return fmt.Errorf("the agent ended with %v, want 0", h.cmd.ProcessState)
	}
	return nil
}

func (h *processHost) kill() {
	h.signal((*os.Process).Kill)
	<-h.ended
	if h.cmd.ProcessState.ExitCode() > 0 {
		h.t.Errorf("the peer had ended by itself, with %v:\n%s", h.cmd.ProcessState, h.logs())
	}
}

func (h *processHost) powerOff() {
	if h.setPlugged == nil {
		h.t.Fatal("this world has one network that cannot be cut")
	}
	h.setPlugged(false)
	h.kill()
}

func (h *processHost) pause()  { h.signal(testenv.Suspend) }
func (h *processHost) resume() { h.signal(testenv.Resume) }

func (h *processHost) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	return testenv.Inside(h.namespace, func() (net.Conn, error) { return new(net.Dialer).DialContext(ctx, network, addr) })
}

func (h *processHost) logs() string {
	b, _ := os.ReadFile(h.logFile())
	if lines := strings.SplitAfter(string(b), "\n"); len(lines) > 300 {
		return strings.Join(lines[len(lines)-300:], "")
	}
	return string(b)
}
