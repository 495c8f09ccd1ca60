package endpoint

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/config"
	"github.com/peerhq/peer/agent/internal/text"
	"github.com/peerhq/peer/internal/base/naming"
	"github.com/peerhq/peer/internal/base/neterr"
	"github.com/peerhq/peer/internal/base/restart"
	"github.com/peerhq/peer/internal/base/retry"
)

// SocketAuto lets the Endpoint choose the path of its socket.
const SocketAuto = "auto"

// listenSocket opens the configured unix socket. If SocketAuto finds no path, it logs a
// warning and returns nil: the agent starts without a socket.
func (e *Endpoint) listenSocket() (net.Listener, string, error) {
	path := e.cfg.Socket
	switch path {
	case "", "none":
		return nil, "", nil
	case SocketAuto:
	default:
		l, err := e.listenAt(path)
		return l, path, err
	}
	var errs []error
	for _, dir := range api.SocketDirs() {
		if err := makeSocketDir(dir); err != nil {
			errs = append(errs, err)
			continue
		}
		for _, name := range []string{"peer", url.PathEscape(e.cfg.Name)} {
			path := filepath.Join(dir, name+".sock")
			l, err := e.listenAt(path)
			if err == nil {
				if name != "peer" {
					e.cfg.Logger.Warn("another agent on this host uses the default socket; connect to this agent with "+
						naming.Choose("the address from Agent.Socket", "--addr"), "socket", path)
				}
				return l, path, nil
			}
			errs = append(errs, err)
		}
	}
	if errs == nil {
		return nil, "", nil // this system has no default directory
	}
	e.cfg.Logger.Warn("failed to open a unix socket; operators need a token",
		"err", text.OneLine(errors.Join(errs...)), "fix", "choose a path with "+naming.Socket())
	return nil, "", nil
}

// makeSocketDir creates dir, one of api.SocketDirs. It fails if another user has
// created it first.
func makeSocketDir(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if !slices.Contains(api.SocketDirs(), dir) {
		return fmt.Errorf("another user controls %s", dir)
	}
	return nil
}

// listenAt opens the unix socket at path, and replaces one that a crashed agent has left.
// Every user may connect, because each request is authorized by the uid that the kernel
// reports.
func (e *Endpoint) listenAt(path string) (net.Listener, error) {
	l, err := e.cfg.Listen(context.Background(), "unix", path)
	if neterr.AddrInUse(err) {
		if c, dialErr := net.DialTimeout("unix", path, time.Second); dialErr == nil {
			c.Close()
			return nil, ExplainListen("http.socket", naming.Socket(), path, err)
		}
		if fi, statErr := os.Lstat(path); statErr == nil {
			if fi.Mode().Type() != fs.ModeSocket {
				return nil, config.Wrong("http.socket",
					fmt.Errorf("%s exists and is not a socket: remove it, or choose another path with %s", path, naming.Socket()))
			}
			if err := os.Remove(path); err != nil {
				return nil, fmt.Errorf("remove the socket that an earlier agent left: %w", err)
			}
		}
		l, err = e.cfg.Listen(context.Background(), "unix", path)
	}
	if err != nil {
		return nil, ExplainListen("http.socket", naming.Socket(), path, err)
	}
	if err := os.Chmod(path, 0o666); err != nil {
		l.Close()
		return nil, fmt.Errorf("make the socket %s accessible to all users: %w", path, err)
	}
	return l, nil
}

const (
	// socketCheckInterval is how often the agent checks that its unix socket still exists, and
	// records that it is alive. After a crash, new clients lose up to this much of their allowance.
	socketCheckInterval = time.Second
	// markTimeout keeps a hung disk from using up the time for leaving the cluster.
	markTimeout = 250 * time.Millisecond
)

// maintainSocket keeps the unix socket in place, and tells new clients that an agent is running
// (see package restart), until stop is called.
func (e *Endpoint) maintainSocket() (stop func()) {
	rl, ok := e.listeners.Socket.(*recreatingListener)
	if !ok {
		return func() {}
	}
	err := restart.MarkAlive(rl.path)
	if err != nil {
		e.cfg.Logger.Warn("failed to create a file next to the unix socket; new clients will not wait for a restart",
			"err", err, "fix", "let the agent's user create that file")
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		for retry.Sleep(ctx, socketCheckInterval) {
			if _, err := os.Lstat(rl.path); errors.Is(err, fs.ErrNotExist) {
				rl.recreate()
			}
			_ = restart.MarkAlive(rl.path)
		}
		_ = restart.MarkAlive(rl.path)
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// MarkStopping tells new clients that the refusals which follow may be part of a restart.
func (e *Endpoint) MarkStopping() {
	if e.socket != "" {
		retry.WaitAtMost(markTimeout, func() { _ = restart.MarkStopping(e.socket) })
	}
}

// recreatingListener listens on a unix socket, and recreates the socket file if it is
// deleted, for example by a job that cleans /run or /tmp. Otherwise no client could
// connect until a restart.
type recreatingListener struct {
	path   string
	listen func() (net.Listener, error) // creates the directory too
	logger hclog.Logger

	mu      sync.Mutex
	current *net.UnixListener // replaced by recreate
	lastErr error             // the error of the last attempt to recreate the socket
	closed  bool
}

// newRecreatingListener wraps l in a recreatingListener. Other kinds of listeners, which tests
// use, are returned unchanged.
func (e *Endpoint) newRecreatingListener(l net.Listener, path string) net.Listener {
	u, ok := l.(*net.UnixListener)
	if !ok {
		return l
	}
	return &recreatingListener{path: path, logger: e.cfg.Logger, current: u, listen: func() (net.Listener, error) {
		if err := makeSocketDir(filepath.Dir(path)); err != nil && e.cfg.Socket == SocketAuto {
			return nil, err
		}
		return e.listenAt(path) // fails if the directory could not be created
	}}
}

// Accept returns the next connection, even if the socket is recreated in the meantime.
func (rl *recreatingListener) Accept() (net.Conn, error) {
	for {
		l := rl.listener()
		c, err := l.Accept()
		if err == nil || l == rl.listener() {
			return c, err
		}
	}
}

func (rl *recreatingListener) listener() *net.UnixListener {
	rl.mu.Lock()
	defer rl.mu.Unlock()
	return rl.current
}

// recreate creates the socket again, and its directory. If that fails, the next check tries
// again.
func (rl *recreatingListener) recreate() {
	rl.mu.Lock()
	defer rl.mu.Unlock()
	if rl.closed {
		return
	}
	l, err := rl.listen()
	if err != nil {
		if rl.lastErr == nil {
			rl.logger.Warn("failed to recreate the deleted unix socket; retrying", "socket", rl.path, "err", err, "fix", "restart this agent")
		}
		rl.lastErr = err
		return
	}
	rl.lastErr = nil
	rl.current.SetUnlinkOnClose(false) // the path now belongs to the new listener
	rl.current.Close()
	rl.current = l.(*net.UnixListener)
	rl.logger.Warn("the unix socket was deleted; recreated it", "socket", rl.path)
}

func (rl *recreatingListener) Close() error {
	rl.mu.Lock()
	defer rl.mu.Unlock()
	rl.closed = true
	return rl.current.Close()
}

func (rl *recreatingListener) Addr() net.Addr { return &net.UnixAddr{Name: rl.path, Net: "unix"} }
