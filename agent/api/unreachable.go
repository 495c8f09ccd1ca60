package api

import (
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/url"
	"os"
	"strings"

	"github.com/peerhq/peer/internal/base/naming"
	"github.com/peerhq/peer/internal/base/neterr"
)

// UnreachableError means that no agent answers at Addr, or that something else does. Its
// text contains a fix.
type UnreachableError struct {
	Addr string
	Err  error
}

// Error returns what is wrong and a fix, in one line.
func (e *UnreachableError) Error() string {
	cause, fix := e.Explain()
	return cause + "; " + fix
}

// Explain returns the two parts of Error.
func (e *UnreachableError) Explain() (cause, fix string) {
	elsewhere := naming.Choose("give the client another address (from the environment: PEER_HTTP_ADDR)", "set --addr / PEER_HTTP_ADDR")
	start := "start one with `peer agent` or `peer dev`, or " + elsewhere
	var ne net.Error
	var lookup *net.DNSError
	var untrusted *untrustedError
	var foreign *foreignError
	var denied *neterr.DeniedSocketError
	var stopped *stoppedError
	var ca x509.UnknownAuthorityError
	var alert *net.OpError // crypto/tls has no exported type for an alert over TCP
	switch {
	case errors.As(e.Err, &untrusted):
		return fmt.Sprintf("the token was not sent to %s: %v", e.Addr, untrusted), untrusted.fix()
	case errors.As(e.Err, &ca):
		return fmt.Sprintf("the certificate of the agent at %s is signed by an unknown CA", e.Addr), "pass the CA's certificate with " + naming.Choose("Credentials.CAFile", "--ca-file") + " / " + EnvCAFile
	case errors.As(e.Err, &alert) && alert.Op == "remote error":
		return fmt.Sprintf("the agent at %s refuses the connection (%v)", e.Addr, alert.Err), fmt.Sprintf("if it requires a client certificate, pass one with %s / %s and %s",
			naming.Choose("Credentials.CertFile and KeyFile", "--cert-file and --key-file"), EnvCertFile, EnvKeyFile)
	case errors.As(e.Err, &foreign):
		return fmt.Sprintf("the server at %s is not a peer agent (%v)", e.Addr, foreign), elsewhere
	case errors.As(e.Err, &stopped):
		return fmt.Sprintf("no agent answers at %s (this host's agent is stopped)", stopped.socket), "start it, or " + elsewhere
	case errors.As(e.Err, &denied):
		return fmt.Sprintf("not allowed to open %s (permission denied), and no agent answers at %s", denied.Path, e.Addr), neterr.DeniedSocketFix
	case errors.Is(e.Err, fs.ErrPermission):
		return fmt.Sprintf("not allowed to open %s (permission denied)", e.Addr), neterr.DeniedSocketFix + ", or " + elsewhere
	case errors.As(e.Err, &lookup) && lookup.IsNotFound:
		return fmt.Sprintf("no agent answers at %s (%v)", e.Addr, e.Err), "check the host name, or " + elsewhere
	case neterr.Refused(e.Err) && isRemoteAddr(e.Addr):
		return fmt.Sprintf("no agent answers at %s (connection refused)", e.Addr),
			"agents listen only on loopback by default: check that the agent is running and that its http.addr covers this address (see `peer help security`), or " + elsewhere
	case neterr.Refused(e.Err):
		return fmt.Sprintf("no agent answers at %s (connection refused)", e.Addr), start
	case errors.Is(e.Err, fs.ErrNotExist):
		return fmt.Sprintf("no agent answers at %s (no such socket)", e.Addr), start
	case errors.Is(e.Err, os.ErrDeadlineExceeded), errors.As(e.Err, &ne) && ne.Timeout():
		return fmt.Sprintf("no agent answers at %s (timed out): the agent is hung, its host is down or busy, or a firewall is blocking the connection", e.Addr), "try again, or " + elsewhere
	case errors.Is(e.Err, io.EOF), neterr.Reset(e.Err):
		return fmt.Sprintf("the agent at %s closed the connection without responding: it has stopped, or has too many clients", e.Addr), "try again, or " + elsewhere
	}
	return fmt.Sprintf("no agent answers at %s (%v)", e.Addr, e.Err), start
}

// isRemoteAddr reports whether addr, a HOST:PORT or a URL, names a host other than loopback.
func isRemoteAddr(addr string) bool {
	if !strings.Contains(addr, "://") {
		addr = "http://" + addr
	}
	u, err := url.Parse(addr)
	if err != nil || u.Scheme == "unix" {
		return false
	}
	host := u.Hostname()
	return host != "" && !isLoopback(host) && !net.ParseIP(host).IsUnspecified()
}

// Unwrap returns the cause.
func (e *UnreachableError) Unwrap() error { return e.Err }

// foreignError means that something other than an agent has answered.
type foreignError struct{ what string }

func (e *foreignError) Error() string { return e.what }

// stoppedError means that this host's agent has served at socket before, and is not running now.
type stoppedError struct {
	socket string
	err    error
}

func (e *stoppedError) Error() string { return e.err.Error() }
func (e *stoppedError) Unwrap() error { return e.err }

// errTimeout is the cause when a request exceeds the client's time-out, not the caller's.
var errTimeout = fmt.Errorf("request: %w", os.ErrDeadlineExceeded)
