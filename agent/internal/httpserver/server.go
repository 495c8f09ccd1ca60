// Package httpserver is the HTTP server under the agent's own API and under Consul's:
// listeners, limits and authentication. It knows no route.
//
// It promises an API that a handler runs only for a caller who has the level of its route,
// with that caller in the context (access.CallerOf) and the body in memory, limited in size;
// that a web page of another origin can neither read nor write; and that a client that
// stalls is disconnected and takes no slot from a probe. A caller's level follows from the
// user that the kernel reports for the unix socket, or from the token.
//
// Goroutines: one per listener, those of net/http for each connection, and those of Go.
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
)

// DefaultReadWaiters is used when Config.ReadWaiters is 0. A waiting read costs
// about 30 KB.
const DefaultReadWaiters = 10_000

// Limits of the endpoint. They are not settings: only programs on the same host
// ask an agent, and these limits are far above what they need.
const (
	maxConns = 256 // on each listener

	maxHeader = 16 << 10 // bytes
	maxBody   = 64 << 10 // bytes

	headerTimeout = 5 * time.Second
	bodyTimeout   = 10 * time.Second
	idleTimeout   = 60 * time.Second
)

// WriteTimeout bounds a whole answer. A handler that takes longer sets its own deadline
// (http.ResponseController).
const WriteTimeout = 30 * time.Second

// Config says where an endpoint listens and who may use it.
type Config struct {
	// TCP and Socket are the listeners to serve; one of them may be nil. The
	// Server closes them. On Socket the kernel reports the caller's user, so host and
	// origin are not checked and no token is needed.
	TCP, Socket net.Listener
	// SocketPath is the path of Socket, named in hints to clients. Default: none.
	SocketPath string
	// TCPOnly says that this API can have no unix socket, so that no hint proposes one.
	TCPOnly bool
	// TLS makes TCP speak HTTPS. Default: HTTP.
	TLS *tls.Config
	// Addr is http.addr as configured; requests may use its host in the Host header.
	Addr string
	// Policy is the first one; see SetPolicy.
	Policy Policy
	// ReadWaiters is how many reads may wait for a change at one time, those of one user
	// at most half as many. Further ones are answered after at most a second. Default:
	// DefaultReadWaiters.
	ReadWaiters int
	// Version is the agent's version, for the Server header.
	Version string
	// Logger gets requests (at debug level) and panics. Default: none.
	Logger hclog.Logger
}

// Policy says who may use an endpoint. It may change while the endpoint runs.
type Policy struct {
	// AllowedHosts are further allowed hosts, without ports (http.allowed_hosts).
	AllowedHosts []string
	// Token, when not empty, is required over TCP by every route except the probes.
	// A caller that sends it is an operator.
	Token []byte
	// Access says who may do what without the token.
	Access access.Policy
}

// compiledPolicy is a Policy in the form that requests use.
type compiledPolicy struct {
	hosts  hostAllowlist
	token  []byte
	access access.Policy
}

// An API is what a Server serves.
type API struct {
	// Name begins the names of the server's metrics, and their help texts call it Title.
	Name, Title string
	// Route returns the route of r, also of one that Handler does not know. It is called
	// before anything else.
	Route func(r *http.Request) Route
	// Handler answers the requests that the server has admitted.
	Handler http.Handler
	// Refuse answers the others, in the API's form. The error is an *api.Problem.
	Refuse func(w http.ResponseWriter, err error)
	// Token returns the token of a request without one in Authorization. May be nil.
	Token func(r *http.Request) string
}

// A Route is what the server must know of a request before it calls the handler.
type Route struct {
	Pattern  string       // the label in metrics; empty if the API has no such route
	Level    access.Level // the least that the caller needs
	MaxBody  int64        // in bytes; default: 64 KiB
	Endless  bool         // the time of its answer is not measured
	Unlogged bool
}

// Server is a running endpoint.
type Server struct {
	cfg        Config
	api        API
	log        hclog.Logger
	http       *http.Server
	metrics    *metrics
	policy     atomic.Pointer[compiledPolicy]
	waiters    *access.Pool
	panicCount atomic.Uint64

	stopping  context.Context // done when Close begins: streams and waits end
	stop      context.CancelFunc
	running   sync.WaitGroup // the goroutines of the listeners and of Go
	requests  requestGate
	closeOnce sync.Once
	closeErr  error
}

// errStopping ends streams and blocking reads when the endpoint closes.
var errStopping = errors.New("the agent is stopping")

// Start serves a on cfg's listeners until Close.
func Start(cfg Config, a API) (*Server, error) {
	if cfg.TCP == nil && cfg.Socket == nil {
		return nil, errors.New("start http endpoint: neither a TCP nor a socket listener")
	}
	if cfg.Logger == nil {
		cfg.Logger = hclog.NewNullLogger()
	}
	s := &Server{
		cfg: cfg, api: a, log: cfg.Logger, metrics: newMetrics(a.Name, a.Title),
		waiters: access.NewPool(cmp.Or(cfg.ReadWaiters, DefaultReadWaiters)),
	}
	s.SetPolicy(cfg.Policy)
	s.stopping, s.stop = context.WithCancel(context.Background())
	s.http = &http.Server{
		Handler:           http.HandlerFunc(s.handle),
		ReadHeaderTimeout: headerTimeout,
		// No ReadTimeout: it would also end requests that wait long for an event.
		// takeBody sets a deadline for bodies.
		WriteTimeout:   WriteTimeout,
		IdleTimeout:    idleTimeout,
		MaxHeaderBytes: maxHeader - 4096, // net/http adds 4 KiB to it
		ConnContext:    connContext,
		ConnState:      connState,
		ErrorLog:       cfg.Logger.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug}),
	}
	if cfg.TCP != nil {
		var l net.Listener = newConnLimiter(cfg.TCP, maxConns, false, s)
		if cfg.TLS != nil {
			l = tls.NewListener(l, cfg.TLS)
		}
		s.running.Go(func() { s.serve(l) })
	}
	if cfg.Socket != nil {
		s.running.Go(func() { s.serve(newConnLimiter(cfg.Socket, maxConns, true, s)) })
	}
	return s, nil
}

// SetPolicy applies p to new requests.
func (s *Server) SetPolicy(p Policy) {
	s.policy.Store(&compiledPolicy{hosts: newHostAllowlist(s.cfg.Addr, p.AllowedHosts), token: p.Token, access: p.Access})
}

// Metrics returns the server's own metrics.
func (s *Server) Metrics() prometheus.Gatherer { return s.metrics.registry }

// Waiters returns how many reads wait for a change.
func (s *Server) Waiters() int { return s.waiters.Taken() }

// Of returns the server of the request that ctx belongs to.
func Of(ctx context.Context) *Server { return ConnOf(ctx).limiter.server }

func (s *Server) serve(l net.Listener) {
	if err := s.http.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		s.log.Error("http endpoint stopped accepting connections", "addr", l.Addr(), "err", err)
	}
}

// Close ends streams and blocking reads at once and lets other requests finish
// until ctx is done; then it closes their connections. It returns when the last
// request has ended, with an error that wraps ctx's if connections had to be
// closed. Later calls return the same.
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

// UntilStop returns the context of a request, ended also when Close begins. The caller
// calls the returned function when it is done with it.
func UntilStop(ctx context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	detach := context.AfterFunc(Of(ctx).stopping, func() { cancel(errStopping) })
	return ctx, func() { detach(); cancel(nil) }
}

// Go lets a handler start work that may outlast its request. The context of f ends when
// Close begins, and Close waits for f.
func (s *Server) Go(f func(context.Context)) { s.running.Go(func() { f(s.stopping) }) }
