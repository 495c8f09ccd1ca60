package backend

import (
	"context"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/internal/base/naming"
	"github.com/peerhq/peer/internal/base/neterr"
	"github.com/peerhq/peer/lockclient/internal/failover"
)

// ErrClosed is the error of all calls after Disconnect.
var ErrClosed = errors.New("lock client closed")

// The causes of an Error. lockclient exports and explains them.
const (
	CauseRefused     = "refused"
	CauseUnknownHost = "unknown host"
	CauseTimeout     = "timeout"
	CauseCut         = "cut"
	CausePassword    = "password"
	CausePermission  = "permission"
	CauseReadOnly    = "read-only"
	CauseLoading     = "loading"
	CauseMemory      = "out of memory"
	CauseWrongType   = "wrong type"
	CauseTLS         = "tls"
	CauseClients     = "too many clients"
	CauseDatabase    = "database"
	CauseCommand     = "unsupported"
	CauseOther       = "other"
)

// The advice to the operator if Redis does not respond, and if DNS does not.
const (
	timeoutFix = "check the network and the load of that host"
	dnsFix     = "the name was not resolved: check this host's DNS servers"
)

// An Error describes why Redis did not carry out a command. Its message contains only the failure,
// without Addr and Fix.
type Error struct {
	Addr   string // address that failed
	Cause  string
	Fix    string // advice for the operator; may be empty
	Action Action
	Err    error

	text        string // replaces the message of Err; may be empty
	bindHint    string // the end of Fix, if that advises changing the server's `bind`
	replied     bool   // Redis has answered with an error
	notExecuted bool   // the command certainly did not run
	broken      bool   // a connection that had worked broke, so a new one may work

	restartEnds   time.Time  // when the outage stops counting as a restart; zero if it does not count as one
	refusingSince *time.Time // when the server began to refuse writes; nil if unknown
}

func (e *Error) Error() string {
	if e.text != "" {
		return e.text
	}
	return e.Err.Error()
}

func (e *Error) Unwrap() error { return e.Err }

// ActionOf returns the Action of the *Error in err, or Final if there is none.
func ActionOf(err error) Action {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Action
	}
	return Final
}

// classifyError converts err, from the Redis at addr, to an *Error with a cause, advice and an
// Action. It returns nil for nil, and ErrClosed if the client is closed.
func classifyError(addr string, err error) error {
	if err == nil {
		return nil
	}
	if d, ok := errors.AsType[*dialError](err); ok {
		return d.classify()
	}
	if errors.Is(err, ErrClosed) || errors.Is(err, redis.ErrClosed) {
		return ErrClosed
	}
	if e, ok := errors.AsType[*Error](err); ok {
		own := *e // copy it, because other calls may share it
		return &own
	}
	if text, ok := errorReply(err); ok {
		return classifyReply(addr, err, text)
	}
	e := &Error{Addr: addr, Cause: CauseOther, Err: err}
	op, _ := errors.AsType[*net.OpError](err)
	if op != nil && op.Op == "dial" {
		e.Err = op.Err // drops the address, which is in e.Addr
		e.notExecuted = true
	}
	dns, _ := errors.AsType[*net.DNSError](err)
	timeout, _ := errors.AsType[net.Error](err)
	switch {
	case neterr.Refused(err):
		e.Cause = CauseRefused
		e.text = "nothing is listening on that address"
		e.Fix = "is redis-server running there?"
		e.addBindHint(" If so, add this address to its `bind` setting, which by default allows only loopback")
		e.notExecuted = true
	case errors.Is(err, os.ErrNotExist):
		e.Cause = CauseRefused
		e.Fix = "there is no such socket"
		e.notExecuted = true
	case dns != nil && dns.IsNotFound:
		e.Cause = CauseUnknownHost
		e.Fix = "check the host in the redis url"
		e.notExecuted = true
	case errors.Is(err, redis.ErrPoolTimeout):
		e.Cause = CauseTimeout
		e.Fix = "the program uses all connections in the pool of Config.Redis: raise its PoolSize"
	case errors.Is(err, redis.ErrPoolExhausted):
		e.Fix = "the program uses all connections that Config.Redis allows: raise its MaxActiveConns"
		e.notExecuted = true
	case errors.Is(err, context.DeadlineExceeded), timeout != nil && timeout.Timeout():
		e.Cause = CauseTimeout
		e.Fix = timeoutFix
	case errors.Is(err, errRetired):
		e.Cause = CauseCut
		e.notExecuted = true
	case errors.Is(err, errSilentConnection):
		e.Cause = CauseCut
		e.text = "this client gave up a connection that stayed silent, although Redis responded on another"
		e.Fix = "look for a firewall that forgets connections, or a tunnel whose MTU is too small"
		e.broken = true
	case neterr.AddrNotAvailable(err):
		e.Fix = "the cause is on this host, which has no free local port or no address of that IP version: see `ss -s`"
		e.notExecuted = true
	case isBroken(err):
		e.Cause = CauseCut
		e.Fix = "Redis or a proxy closed the connection"
		e.broken = !e.notExecuted
	}
	if dns != nil && !dns.IsNotFound {
		e.Fix = dnsFix
	}
	return e
}

// addBindHint appends hint to the advice for a refused connection, unless the address is a local one.
func (e *Error) addBindHint(hint string) {
	if _, _, err := net.SplitHostPort(e.Addr); err == nil && !failover.IsLoopback(e.Addr) {
		e.bindHint = hint
		e.Fix += hint
	}
}

// dropBindHint is for an address that has answered before. That server has most likely stopped, and the
// hint would invite opening it wider during an outage.
func (e *Error) dropBindHint() { e.Fix = strings.TrimSuffix(e.Fix, e.bindHint) }

// sentinelsAnnounce is the dialError.announcer of a server that the Sentinels have named.
const sentinelsAnnounce = "the Sentinels announce"

// loopbackHint follows the advice for a server that the Sentinels have named.
func loopbackHint(addr string) string {
	if !failover.IsLoopback(addr) {
		return ""
	}
	return "; a loopback address from the Sentinels leads each host to itself, so check `sentinel monitor`"
}

// isBroken reports whether err means that the connection was closed, by either side.
func isBroken(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.ErrClosedPipe) ||
		neterr.Reset(err) || errors.Is(err, net.ErrClosed) || errors.Is(err, errRetired)
}

// A dialError is the error of a connection that could not be opened. It does not unwrap, because
// go-redis would keep only the inner error.
type dialError struct {
	addr      string
	announcer string // such as "the Cluster announces"; empty if addr is in the URL
	handshake bool   // the TLS handshake failed
	reached   bool   // addr has accepted an earlier connection
	err       error
}

func (d *dialError) Error() string { return d.err.Error() }

// classify converts d to an *Error, with advice for TLS failures and announced addresses.
func (d *dialError) classify() error {
	err := classifyError(d.addr, d.err)
	e, ok := errors.AsType[*Error](err)
	if !ok {
		return err
	}
	e.notExecuted = true
	e.broken = false
	_, otherName := errors.AsType[x509.HostnameError](d.err)
	switch {
	case e.replied, e.Fix == dnsFix, neterr.AddrNotAvailable(d.err):
	case !d.handshake && d.announcer != "":
		e.Fix = d.announcer + " this address: it must be up, and reachable from this host"
		if e.Cause == CauseRefused {
			e.addBindHint(", and its `bind` setting must include this address")
		}
		if d.announcer == sentinelsAnnounce {
			e.Fix += loopbackHint(d.addr)
		}
	case !d.handshake:
	case otherName:
		e.Cause = CauseTLS
		e.Action = Final
		e.Fix = "set " + naming.Choose("Config.ServerName", "redis.tls.server_name") + " to a name in the certificate"
	case e.Cause == CauseCut: // a full Redis cannot say so before the handshake
		e.Fix = "Redis may have too many clients: check maxclients, and that it speaks TLS on that port"
	case e.Cause == CauseOther:
		e.Cause = CauseTLS
		e.Action = Final
		e.Fix = "check that both sides speak TLS and trust the certificate"
	default:
		e.Fix += "; does it speak TLS there?"
	}
	if d.reached {
		e.dropBindHint()
	}
	if d.handshake && !e.replied {
		e.text = "tls handshake: " + e.Err.Error()
	}
	return e
}

// A greetingError is the error reply with which Redis rejects a connection, before any command.
type greetingError struct{ reply string }

func (e *greetingError) Error() string { return e.reply }

// errorReply returns the error reply of Redis in err; ok is false if there is none.
func errorReply(err error) (text string, ok bool) {
	if g, ok := errors.AsType[*greetingError](err); ok {
		return g.reply, true
	}
	if r, ok := errors.AsType[redis.Error](err); ok {
		return r.Error(), true
	}
	return "", false
}
