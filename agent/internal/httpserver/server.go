// Package httpserver is the HTTP server for the agent's own API, its Consul-compatible API and its
// metrics port. It provides listeners, limits and authentication; the routes come from an API value.
//
// The server guarantees that a handler runs only for a caller who has the access level of its
// route, with that caller in the context (access.CallerOf) and the size-limited body in memory;
// that a web page of another origin can neither read nor write; and that a stalled client is
// disconnected and cannot keep a health probe from connecting. A caller's access level follows
// from the user that the kernel reports for the unix socket, or from the token. A server with
// Config.Public makes no promise about origins.
//
// Goroutines: one per listener, net/http's for each connection, and any started with Server.Go.
// Close waits for all of them.
package httpserver

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/peerhq/peer/agent/internal/access"
	"github.com/peerhq/peer/internal/base/cgroup"
)

// DefaultReadWaiters is used when Config.ReadWaiters is 0. Each blocking read (long poll) uses
// about 30 KB of memory while it waits.
const DefaultReadWaiters = 10_000

// These limits are not configurable: an agent's clients are programs on the same host, and the
// limits are far above their needs.
const (
	smallBody      = 8 << 10 // bytes; less than a connection itself takes
	maxLargeBodies = 512     // larger bodies that are arriving at one time

	maxHeader = 16 << 10 // bytes
	maxBody   = 64 << 10 // bytes

	headerTimeout = 5 * time.Second
	bodyTimeout   = 10 * time.Second
	idleTimeout   = 60 * time.Second
)

// WriteTimeout bounds the time to write a whole response. A handler that takes longer sets its
// own deadline with http.ResponseController.
const WriteTimeout = 30 * time.Second

// Config configures a Server's listeners and access control.
type Config struct {
	// TCP and Socket are the listeners to serve; one of them may be nil. The
	// Server closes them. On Socket the kernel reports the caller's user, so host and
	// origin are not checked and no token is needed.
	TCP, Socket net.Listener
	// SocketPath is the path of Socket, which error messages name. Default: none.
	SocketPath string
	// TCPOnly means that this API cannot have a unix socket, so error messages do not suggest
	// one.
	TCPOnly bool
	// Public serves TCP to anyone, under any host name and from any origin. Leave Policy, Conns and
	// Limits unset: each connection serves one request, at most maxOverflow are open, and reaching
	// that limit is not reported.
	Public bool
	// TLS enables HTTPS on the TCP listener. Default: plain HTTP.
	TLS *tls.Config
	// Addr is the TCP listen address as written in the setting http.addr. Requests may use its host
	// part in the Host header.
	Addr string
	// Policy is the initial access policy; SetPolicy replaces it.
	Policy Policy
	// ReadWaiters is how many blocking reads may wait at one time; each operating-system user may
	// have at most half of them. Further reads are answered after at most a second. Default:
	// DefaultReadWaiters.
	ReadWaiters int
	// Conns has a slot for each connection that may stay open between requests. The servers of an
	// agent share it. Default: NewConnPool().
	Conns *access.Pool
	// Limits records the limits that clients reach. Default: a new one that writes to Logger.
	Limits *access.LimitLog
	// Version is the agent's version, for the Server header.
	Version string
	// Logger logs requests (at debug level) and panics. Default: no logging.
	Logger hclog.Logger
}

// Policy controls access to a Server. It may be replaced while the server runs.
type Policy struct {
	// AllowedHosts are additional names, without ports, that the Host header may contain
	// (http.allowed_hosts).
	AllowedHosts []string
	// Token, when not empty, is required over TCP by every route except the health probes. A caller
	// that sends it gets the highest access level, access.Operate.
	Token []byte
	// Access gives the access levels of callers without the token.
	Access access.Policy
}

// compiledPolicy is a Policy in the form that requests use.
type compiledPolicy struct {
	hosts  hostAllowlist
	token  []byte
	access access.Policy
}

// An API is the set of routes that a Server serves.
type API struct {
	// MetricPrefix is the prefix of the server's metric names. Title names the server in the help texts of
	// the metrics.
	MetricPrefix, Title string
	// Route returns the route of r. The server calls it first for each request, so it must also
	// handle unknown paths.
	Route func(r *http.Request) Route
	// Handler serves the requests that the server has authorized.
	Handler http.Handler
	// WriteError writes the response to a rejected request in the API's error format. The error is
	// an *api.Problem.
	WriteError func(w http.ResponseWriter, err error)
	// OnRefused is told of a request that the server rejects without calling Handler. body is nil if
	// the server has not read it. May be nil.
	OnRefused func(r *http.Request, body []byte, err error)
	// Token extracts the token of a request that has none in its Authorization header. May be
	// nil.
	Token func(r *http.Request) string
}

// A Route holds the properties of a route that the server needs before it calls the handler.
type Route struct {
	Pattern   string       // the label in metrics; empty if the API has no such route
	Level     access.Level // the minimum access level
	MaxBody   int64        // maximum body size in bytes; default: 64 KiB
	Streaming bool         // a stream, which is left out of the latency metric
	Unlogged  bool         // requests are left out of the debug log
}

// Server is a running HTTP server.
type Server struct {
	cfg         Config
	api         API
	log         hclog.Logger
	http        *http.Server
	metrics     *metrics
	policy      atomic.Pointer[compiledPolicy]
	waitSlots   *access.Pool
	largeBodies *access.Pool
	lockConns   *access.Pool // see Conn.KeepForLock
	panicCount  atomic.Uint64
	hostLog     ClientLog // refused host names

	stopping  context.Context // done when Close begins: streams and waits end
	stop      context.CancelFunc
	refusing  context.Context // done once net/http passes no more requests to the handler
	running   sync.WaitGroup  // the listeners' goroutines and any started with Go
	requests  requestGate
	closeOnce sync.Once
	closeErr  error
}

// errStopping ends streams and blocking reads when the server closes.
var errStopping = errors.New("the agent is stopping")

// Start serves a on cfg's listeners until Close.
func Start(cfg Config, a API) (*Server, error) {
	if cfg.TCP == nil && cfg.Socket == nil {
		return nil, errors.New("start http endpoint: neither a TCP nor a socket listener")
	}
	if cfg.Logger == nil {
		cfg.Logger = hclog.NewNullLogger()
	}
	if cfg.Public {
		cfg.Conns = access.NewPool(0)
		cfg.Limits = access.NewLimitLog(hclog.NewNullLogger())
	}
	if cfg.Conns == nil {
		cfg.Conns = NewConnPool()
	}
	if cfg.Limits == nil {
		cfg.Limits = access.NewLimitLog(cfg.Logger)
	}
	s := &Server{
		cfg: cfg, api: a, log: cfg.Logger, metrics: newMetrics(a.MetricPrefix, a.Title),
		waitSlots:   access.NewPool(cmp.Or(cfg.ReadWaiters, DefaultReadWaiters)),
		largeBodies: access.NewPool(maxLargeBodies),
		lockConns:   access.NewPool(lockConnPoolSize(openFileLimit(), cgroup.MemoryLimit())),
	}
	s.SetPolicy(cfg.Policy)
	s.stopping, s.stop = context.WithCancel(context.Background())
	s.http = &http.Server{
		Handler:           http.HandlerFunc(s.handle),
		ReadHeaderTimeout: headerTimeout,
		// No ReadTimeout: it would also end requests that wait long for an event.
		// bufferBody sets a deadline for bodies.
		WriteTimeout:   WriteTimeout,
		IdleTimeout:    idleTimeout,
		MaxHeaderBytes: maxHeader - 4096, // net/http adds 4 KiB to it
		ConnContext:    connContext,
		ConnState:      connState,
		ErrorLog:       cfg.Logger.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug}),
	}
	refusing, refuse := context.WithCancel(context.Background())
	s.refusing = refusing
	s.http.RegisterOnShutdown(refuse)
	if cfg.TCP != nil {
		var l net.Listener = newConnLimiter(cfg.TCP, maxOverflow, false, s)
		if cfg.TLS != nil {
			l = tls.NewListener(l, cfg.TLS)
		}
		s.running.Go(func() { s.serve(l) })
	}
	if cfg.Socket != nil {
		s.running.Go(func() { s.serve(newConnLimiter(cfg.Socket, maxOverflow, true, s)) })
	}
	return s, nil
}

// SetPolicy applies p to new requests.
func (s *Server) SetPolicy(p Policy) {
	s.policy.Store(&compiledPolicy{hosts: newHostAllowlist(s.cfg.Addr, p.AllowedHosts), token: p.Token, access: p.Access})
}

// Metrics returns the server's own metrics.
func (s *Server) Metrics() prometheus.Gatherer { return s.metrics.registry }

// BlockedReads returns the number of blocking reads that are waiting for a change.
func (s *Server) BlockedReads() int { return s.waitSlots.InUse() }

// RecordLimit notes that limit has refused or delayed a client.
func (s *Server) RecordLimit(limit access.Limit) { s.cfg.Limits.Record(limit) }

// ServerOf returns the server of the request that ctx belongs to.
func ServerOf(ctx context.Context) *Server { return ConnOf(ctx).limiter.server }

func (s *Server) serve(l net.Listener) {
	if err := s.http.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		s.log.Error("failed to accept http connections; this listener has stopped", "addr", l.Addr(), "err", err)
	}
}

// Close ends streams and blocking reads at once, and closes the connections that have no request.
// It lets other requests finish until ctx is done; then it closes their connections. It returns when
// the last request has ended, with an error that wraps ctx.Err() if requests had to be cut off. Later
// calls return the same error.
func (s *Server) Close(ctx context.Context) error {
	s.closeOnce.Do(func() {
		s.stop()
		s.closeErr = s.http.Shutdown(ctx)
		if s.closeErr != nil {
			s.closeErr = fmt.Errorf("close http endpoint: %w", errors.Join(s.closeErr, s.http.Close()))
		}
		s.requests.closeAndWait()
		s.running.Wait()
	})
	return s.closeErr
}

// CancelOnClose returns a copy of the request context ctx that is also canceled when Server.Close
// begins. The caller must call the returned function to release the copy.
func CancelOnClose(ctx context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	detach := context.AfterFunc(ServerOf(ctx).stopping, func() { cancel(errStopping) })
	return ctx, func() { detach(); cancel(nil) }
}

// Go lets a handler start work that may outlast its request. The context of f ends when
// Close begins, and Close waits for f.
func (s *Server) Go(f func(context.Context)) { s.running.Go(func() { f(s.stopping) }) }
