// Package endpoint owns the listeners of an agent's HTTP API: its TCP port, its unix socket and the
// metrics port. They open early in the agent's start, so that a port in use is an error before the agent
// joins its cluster, and serve requests once all other components run.
package endpoint

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"path/filepath"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/internal/access"
	"github.com/peerhq/peer/agent/internal/config"
	"github.com/peerhq/peer/agent/internal/httpapi"
	"github.com/peerhq/peer/agent/internal/httpserver"
	"github.com/peerhq/peer/internal/base/naming"
	"github.com/peerhq/peer/internal/base/neterr"
	"github.com/peerhq/peer/internal/base/sandbox"
)

// Config says where an Endpoint listens.
type Config struct {
	Addr        string // HOST:PORT or "none"
	Socket      string // a path, SocketAuto, or "none" or "" for no socket
	Name        string // the member's
	Version     string
	ReadWaiters int
	Listen      func(ctx context.Context, network, addr string) (net.Listener, error)
	Limits      *access.LimitLog
	Logger      hclog.Logger
}

// Endpoint is the local HTTP endpoint. Call Listen, Serve and Close in that order.
type Endpoint struct {
	cfg Config

	listeners       httpserver.Config // the server's configuration, including its open listeners
	tcpAddr, socket string            // the listening address and socket path; either may be empty
	tls             atomic.Pointer[tls.Config]
	server          *httpapi.Server
	stopMaintenance func() // set together with server
}

// New returns an Endpoint that does not listen yet.
func New(cfg Config) *Endpoint { return &Endpoint{cfg: cfg} }

// TCPAddr returns the address of the TCP listener, or "".
func (e *Endpoint) TCPAddr() string { return e.tcpAddr }

// Socket returns the path of the unix socket, or "".
func (e *Endpoint) Socket() string { return e.socket }

// Addr returns TCPAddr, or else Socket.
func (e *Endpoint) Addr() string { return cmp.Or(e.tcpAddr, e.socket) }

// Conns returns the pool of connections, which the agent's other servers share.
func (e *Endpoint) Conns() *access.Pool { return e.listeners.Conns }

// Reconfigure changes the settings of a serving Endpoint. It cannot turn TLS on or off.
func (e *Endpoint) Reconfigure(policy httpserver.Policy, certs *tls.Config) {
	e.tls.Store(certs)
	e.server.SetPolicy(policy)
}

// Listen opens the listeners. certs is nil for plain HTTP. After an error none is open.
func (e *Endpoint) Listen(policy httpserver.Policy, certs *tls.Config) error {
	hc := &e.listeners
	*hc = httpserver.Config{
		Addr:        e.cfg.Addr,
		Policy:      policy,
		ReadWaiters: e.cfg.ReadWaiters,
		Conns:       httpserver.NewConnPool(),
		Limits:      e.cfg.Limits,
		Version:     e.cfg.Version,
		Logger:      e.cfg.Logger.Named("http"),
	}
	if certs != nil {
		e.tls.Store(certs)
		hc.TLS = &tls.Config{MinVersion: tls.VersionTLS13, GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return e.tls.Load(), nil }}
	}
	if e.cfg.Addr != "none" {
		l, err := e.cfg.Listen(context.Background(), "tcp", e.cfg.Addr)
		if err != nil {
			return ExplainListen("http.addr", naming.Choose("Config.HTTP.Addr", "--http"), e.cfg.Addr, err)
		}
		hc.TCP = l
		e.tcpAddr = l.Addr().String()
	} else {
		hc.Addr = ""
	}
	l, path, err := e.listenSocket()
	if err == nil && l == nil && hc.TCP == nil {
		err = errors.New(
			"http.addr is none and there is no unix socket: no client could reach this agent; choose one with " + naming.Choose("Config.HTTP.Addr", "--http") +
				" or " + naming.Socket())
	}
	if err != nil {
		closeAll(hc.TCP)
		return err
	}
	if l != nil {
		hc.Socket = e.newRecreatingListener(l, path)
		hc.SocketPath = path
		e.socket = path
	}
	return nil
}

// Serve starts the server.
func (e *Endpoint) Serve(backend httpapi.Agent) (err error) {
	e.server, err = httpapi.Start(e.listeners, backend)
	if err != nil {
		return err
	}
	e.stopMaintenance = e.maintainSocket()
	return nil
}

// Close stops the server, or closes the listeners if there is none.
func (e *Endpoint) Close(ctx context.Context) error {
	if e.server == nil {
		closeAll(e.listeners.TCP, e.listeners.Socket)
		return nil
	}
	defer e.stopMaintenance()
	return e.server.Close(ctx)
}

// closeAll closes the listeners that are not nil.
func closeAll(listeners ...net.Listener) {
	for _, l := range listeners {
		if l != nil {
			l.Close()
		}
	}
}

// ExplainListen adds a suggested fix to err, the error of listening at addr. path is the YAML key
// of the setting that addr comes from, such as http.addr, and flag is its command-line flag.
func ExplainListen(path, flag, addr string, err error) error {
	var fix string
	if path == "http.socket" {
		fix = sandbox.Hint(filepath.Dir(addr), err)
	} else {
		fix = sandbox.PortHint(addr, err)
	}
	switch {
	case fix != "":
		err = fmt.Errorf("%s: %w: %s", addr, err, fix)
	case neterr.AddrInUse(err):
		err = fmt.Errorf("%s is in use: another agent may be running; stop it or choose another address with %s: %w", addr, flag, err)
	case neterr.AddrNotAvailable(err):
		err = fmt.Errorf("%s is not an address of this host: choose another with %s: %w", addr, flag, err)
	case errors.Is(err, fs.ErrPermission):
		err = fmt.Errorf("%s: not allowed to listen on this address; choose another with %s: %w", addr, flag, err)
	default:
		err = fmt.Errorf("%s: %w", addr, err)
	}
	return config.Wrong(path, err)
}
