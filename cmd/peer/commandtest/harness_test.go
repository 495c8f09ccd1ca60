//go:build linux

package commandtest

import (
	"bytes"
	"io"
	"net"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/testredis"
)

// A process is a child process of the test, usually a peer command, with its captured output.
type process struct {
	*exec.Cmd
	t           testing.TB
	out, errOut syncBuffer
	ended       chan struct{}
}

// A syncBuffer collects the output of a process. It may be read while the process runs.
type syncBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (p *syncBuffer) Write(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.text.Write(b)
}

func (p *syncBuffer) String() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.text.String()
}

func (p *syncBuffer) Len() int { return len(p.String()) }

// peerLock prepares `peer lock ARGS`, using the Redis server r, to run in the test's directory.
func peerLock(t testing.TB, r *testredis.Server, args ...string) *process {
	t.Helper()
	p := &process{Cmd: exec.Command("peer", append([]string{"lock"}, args...)...), t: t, ended: make(chan struct{})}
	p.Env = []string{
		"PATH=" + os.Getenv("PATH"), "GORACE=" + os.Getenv("GORACE"), "HOME=" + os.Getenv("HOME"),
		"PEER_CONFIG=" + emptyFile(t), "PEER_HTTP_ADDR=" + noAgent(), "PEER_NAME=here",
		exitTimeoutVar + "=" + longExitTimeout, "XDG_STATE_HOME=" + os.Getenv("XDG_STATE_HOME"),
	}
	if r != nil {
		p.Env = append(p.Env, "PEER_REDIS_URL=redis://"+r.Addr())
	}
	p.Stdout = &p.out
	p.Stderr = &p.errOut
	p.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	p.WaitDelay = 5 * time.Second
	return p
}

// peerElect prepares `peer elect ARGS`, using the Redis server r.
func peerElect(t testing.TB, r *testredis.Server, args ...string) *process {
	t.Helper()
	p := peerLock(t, r)
	p.Args = append([]string{"peer", "elect"}, args...)
	return p
}

// realTimeouts makes p use the production exit timeouts. Use it in tests in which Redis fails.
func (p *process) realTimeouts() *process {
	p.Env = append(p.Env, exitTimeoutVar+"=")
	return p
}

func (p *process) start() *process {
	p.t.Helper()
	if err := p.Start(); err != nil {
		p.t.Fatal(err)
	}
	go func() { _ = p.Wait(); close(p.ended) }()
	p.t.Cleanup(func() {
		_ = p.Process.Kill()
		<-p.ended
	})
	return p
}

// code waits for p to exit and returns its exit status, or 128 plus the signal number.
func (p *process) code() int {
	p.t.Helper()
	select {
	case <-p.ended:
	case <-time.After(30 * time.Second):
		p.t.Fatalf("%v did not exit within 30s; stderr: %s", p.Args, &p.errOut)
	}
	if ws := p.ProcessState.Sys().(syscall.WaitStatus); ws.Signaled() {
		return 128 + int(ws.Signal())
	}
	return p.ProcessState.ExitCode()
}

func (p *process) run() int { p.t.Helper(); return p.start().code() }

// A tcpProxy forwards connections to one address, so that a test can cut off a single process.
type tcpProxy struct {
	addr string
	l    net.Listener

	mu    sync.Mutex
	conns []net.Conn
	isCut bool
}

func newTCPProxy(t testing.TB, to string) *tcpProxy {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	w := &tcpProxy{addr: l.Addr().String(), l: l}
	t.Cleanup(w.cut)
	go func() {
		for {
			a, err := l.Accept()
			if err != nil {
				return
			}
			b, err := net.Dial("tcp", to)
			if err != nil {
				a.Close()
				continue
			}
			if !w.add(a, b) {
				return
			}
			go func() { _, _ = io.Copy(a, b); a.Close() }()
			go func() { _, _ = io.Copy(b, a); b.Close() }()
		}
	}()
	return w
}

func (w *tcpProxy) add(conns ...net.Conn) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.conns = append(w.conns, conns...)
	if w.isCut {
		for _, c := range conns {
			c.Close()
		}
	}
	return !w.isCut
}

// cut closes the listener and all connections, permanently.
func (w *tcpProxy) cut() {
	w.l.Close()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.isCut = true
	for _, c := range w.conns {
		c.Close()
	}
}
