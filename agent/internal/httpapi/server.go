// Package httpapi serves an agent's local HTTP endpoint: the JSON routes, the
// event stream, the probes, the metrics and the status page.
//
// It knows nothing about gossip, Redis or how a peer is chosen: it asks an Agent.
// It promises this of the HTTP around the answers: every error is a problem
// document that names a fix; no input is parsed before its size is limited; a web
// page of another origin can neither read nor write; a client that stalls is
// disconnected and takes no slot from a probe.
//
// Access: each route requires a level (routes.go). A caller's level follows from
// the user that the kernel reports for the unix socket, or from the token
// (caller.go).
//
// Goroutines: one per listener, and those of net/http for each connection.
// Close waits for all of them.
package httpapi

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

	"github.com/peerhq/peer/agent/internal/shares"
	"github.com/peerhq/peer/agent/internal/web"
)

// DefaultReadWaiters is used when Config.ReadWaiters is 0. A waiting read costs
// about 30 KB.
const DefaultReadWaiters = 10_000

// Limits of the endpoint. They are not settings: only programs on the same host
// ask an agent, and these limits are far above what they need.
const (
	maxConns   = 256 // on each listener
	maxStreams = 128 // event streams; one user may have half of them

	maxHeader = 16 << 10 // bytes
	maxBody   = 64 << 10 // bytes

	headerTimeout = 5 * time.Second
	bodyTimeout   = 10 * time.Second
	writeTimeout  = 30 * time.Second // of a whole answer
	streamTimeout = 10 * time.Second // of one write to a stream
	idleTimeout   = 60 * time.Second
)

// Config says where an endpoint listens and who may use it.
type Config struct {
	// TCP and Socket are the listeners to serve; one of them may be nil. The
	// Server closes them. On Socket the kernel reports the caller's user, so host and
	// origin are not checked and no token is needed.
	TCP, Socket net.Listener
	// SocketPath is the path of Socket, named in hints to clients. Default: none.
	SocketPath string
	// Access says who may do what.
	Access Access
	// TLS makes TCP speak HTTPS. Default: HTTP.
	TLS *tls.Config
	// Addr is http.addr as configured; requests may use its host in the Host header.
	Addr string
	// AllowedHosts are further allowed hosts, without ports (http.allowed_hosts).
	AllowedHosts []string
	// Token, when not empty, is required over TCP by every route except the probes.
	// A caller that sends it is an operator.
	Token []byte
	// TokenHeader is an additional header that may carry the token, such as Consul's.
	// Default: none.
	TokenHeader string
	// ReadWaiters is how many reads may wait for a change at one time, those of one user
	// at most half as many. Further ones are answered after at most a second. Default:
	// DefaultReadWaiters.
	ReadWaiters int
	// Gatherer has the agent's metrics; the endpoint adds its own. May be nil.
	Gatherer prometheus.Gatherer
	// Version is the agent's version, for the Server header.
	Version string
	// Logger gets requests (at debug level) and panics. Default: none.
	Logger hclog.Logger
}

// Server is a running endpoint.
type Server struct {
	cfg     Config
	agent   Agent
	log     hclog.Logger
	http    *http.Server
	pages   *web.Pages // nil when the routes are those of StartMux
	metrics *metrics
	policy  atomic.Pointer[policy]
	mux     *http.ServeMux
	scrape  http.Handler
	known   []string // paths without variables, to suggest one for a misspelt path

	streams, blocked *shares.Pool
	shared           sharedAnswers
	lockCache        *lockCache
	lastPanic        atomic.Uint64
	waits            atomic.Int64 // requests for a lock under way

	stopping context.Context // done when Close begins: streams and waits end
	stop     context.CancelFunc
	serving  sync.WaitGroup // the listeners' goroutines
	requests gate
	closing  sync.Once
	closed   error
}

// errStopping ends streams and blocking reads when the endpoint closes.
var errStopping = errors.New("the agent is stopping")

// Start serves a on cfg's listeners until Close.
func Start(cfg Config, a Agent) (*Server, error) {
	pages, err := web.New()
	if err != nil {
		return nil, fmt.Errorf("start http endpoint: %w", err)
	}
	s, err := newServer(cfg)
	if err != nil {
		return nil, err
	}
	s.agent, s.pages = a, pages
	s.metrics = newMetrics("peer_http", "the local HTTP endpoint")
	s.metrics.register(s)
	s.scrape = s.metricsHandler()
	s.mux, s.known = s.routing()
	s.start()
	return s, nil
}

// newServer checks cfg and returns a Server that does not run yet.
func newServer(cfg Config) (*Server, error) {
	if cfg.TCP == nil && cfg.Socket == nil {
		return nil, errors.New("start http endpoint: neither a TCP nor a socket listener")
	}
	if cfg.Logger == nil {
		cfg.Logger = hclog.NewNullLogger()
	}
	s := &Server{
		cfg:       cfg,
		log:       cfg.Logger,
		streams:   shares.New(maxStreams),
		blocked:   shares.New(cmp.Or(cfg.ReadWaiters, DefaultReadWaiters)),
		shared:    sharedAnswers{of: map[string]*sharedAnswer{}},
		lockCache: newLockCache(),
	}
	if err := s.SetPolicy(Policy{AllowedHosts: cfg.AllowedHosts, Token: cfg.Token, Access: cfg.Access}); err != nil {
		return nil, fmt.Errorf("start http endpoint: %w", err)
	}
	s.stopping, s.stop = context.WithCancel(context.Background())
	s.http = &http.Server{
		Handler:           s.handler(),
		ReadHeaderTimeout: headerTimeout,
		// No ReadTimeout: it would also end requests that wait long for an event.
		// limitBody sets a deadline for bodies.
		WriteTimeout:   writeTimeout, // handlers that take longer extend it
		IdleTimeout:    idleTimeout,
		MaxHeaderBytes: maxHeader - 4096, // net/http adds 4 KiB to it
		ConnContext:    connContext,
		ConnState:      connState,
		ErrorLog:       cfg.Logger.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug}),
	}
	return s, nil
}

// start begins to accept.
func (s *Server) start() {
	for _, l := range []net.Listener{s.tcpListener(), s.socketListener()} {
		if l != nil {
			s.serving.Go(func() { s.serve(l) })
		}
	}
}

func (s *Server) tcpListener() net.Listener {
	if s.cfg.TCP == nil {
		return nil
	}
	l := limitConns(s.cfg.TCP, maxConns, false, s.blocked, s.metrics)
	if s.cfg.TLS != nil {
		return tls.NewListener(l, s.cfg.TLS)
	}
	return l
}

func (s *Server) socketListener() net.Listener {
	if s.cfg.Socket == nil {
		return nil
	}
	return limitConns(s.cfg.Socket, maxConns, true, s.blocked, s.metrics)
}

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
	s.closing.Do(func() {
		s.stop()
		s.closed = s.http.Shutdown(ctx)
		if s.closed != nil {
			s.closed = fmt.Errorf("close http endpoint: %w", errors.Join(s.closed, s.http.Close()))
		}
		s.serving.Wait()
		s.requests.shut()
		s.lockCache.wait()
	})
	return s.closed
}

// untilStop returns ctx, cancelled with errStopping when Close begins. The
// caller calls the returned function when it is done with it.
func (s *Server) untilStop(ctx context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	detach := context.AfterFunc(s.stopping, func() { cancel(errStopping) })
	return ctx, func() { detach(); cancel(nil) }
}
