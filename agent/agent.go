package agent

import (
	"cmp"
	"context"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/access"
	"github.com/peerhq/peer/agent/internal/endpoint"
	"github.com/peerhq/peer/agent/internal/httpserver"
	"github.com/peerhq/peer/agent/internal/registry"
)

// Agent is a running agent. All methods may be called from any goroutine.
//
// An Agent only wires its components together. Each component owns its state and goroutines,
// and the parts method lists them in start order.
type Agent struct {
	cfg    Config // as of the start; the reloader holds the current configuration
	logger hclog.Logger
	limits *access.LimitLog

	lifecycle  *lifecycle
	log        *logging
	endpoint   *endpoint.Endpoint
	registry   *registry.Registry
	membership *membership
	locks      *locking
	jobs       *jobLayer
	dns        *dnsEndpoint
	reloader   *reloader
	monitor    *monitor

	consul     *httpserver.Server // nil if not configured
	consulAddr string
}

// Start starts an agent. The error lists all invalid settings in cfg, or reports that a
// port is not available; then nothing is left running. An unreachable seed or Redis is
// not an error: the agent runs and reports it in its status.
func Start(cfg Config) (*Agent, error) {
	cfg = cfg.withDefaults()
	r, err := cfg.resolve()
	if err != nil {
		return nil, cfg.nameFields(err)
	}
	// cfg.Seams holds the injected dependencies, such as the logger and the clock.
	a := &Agent{cfg: cfg, logger: cmp.Or(cfg.Seams.Logger, hclog.NewNullLogger())}
	r.loopbackKey = cfg.loopbackKey(a.logger)
	a.log = newLogging(a.logger, cfg.Seams.Now)
	a.limits = access.NewLimitLog(a.logger)
	a.endpoint = endpoint.New(endpoint.Config{
		Addr: cfg.HTTP.Addr, Socket: cfg.HTTP.Socket, Name: cfg.Name, Version: cfg.Version, ReadWaiters: cfg.HTTP.ReadWaiters,
		Listen: cfg.Seams.Listen, Limits: a.limits, Logger: a.logger,
	})
	a.membership = &membership{cfg: &a.cfg, logger: a.logger, started: time.Now()}
	a.membership.phase.Store(api.PhaseStarting)
	a.locks = &locking{cfg: &a.cfg, limits: a.limits}
	a.jobs = &jobLayer{locks: a.locks, membership: a.membership}
	a.dns = &dnsEndpoint{membership: a.membership}
	a.reloader = &reloader{cfg: &a.cfg, logger: a.logger, log: a.log, endpoint: a.endpoint, membership: a.membership, dns: a.dns, loopbackKey: r.loopbackKey}
	a.monitor = &monitor{cfg: &a.cfg, limits: a.limits, endpoint: a.endpoint, membership: a.membership, locks: a.locks, jobs: a.jobs, dns: a.dns, reloader: a.reloader}
	a.lifecycle = &lifecycle{membership: a.membership, endpoint: a.endpoint, logger: a.logger, done: make(chan struct{}), left: make(chan struct{})}
	if err := a.lifecycle.start(a.parts(r)); err != nil {
		return nil, cfg.nameFields(cfg.origins.Locate(err))
	}
	a.logger.Info("agent is up", "member", cfg.Name, "addr", a.GossipAddr(), "http", a.endpoint.TCPAddr(), "socket", a.Socket())
	return a, nil
}

// HTTPAddr returns the endpoint's address, HOST:PORT, or the path of the unix socket if
// there is no TCP listener.
func (a *Agent) HTTPAddr() string { return a.endpoint.Addr() }

// Socket returns the path of the unix socket, or "" if there is none.
func (a *Agent) Socket() string { return a.endpoint.Socket() }

// GossipAddr returns the gossip address that other members use, HOST:PORT.
func (a *Agent) GossipAddr() string { return a.membership.addr() }

// DNSAddr returns the address of the DNS server, HOST:PORT, or "" if there is none.
func (a *Agent) DNSAddr() string { return a.dns.addr() }

// Members returns all members as this agent sees them, sorted by name. The list
// includes members that it remembers from an earlier run but has not seen since it
// started.
func (a *Agent) Members() api.Members { return a.membership.Members() }

// Status summarises this agent and its cluster. The status page, the command line and the
// metrics are based on it.
func (a *Agent) Status(ctx context.Context) api.Status { return a.monitor.Status(ctx) }

// Live is the liveness check. It returns an error if the membership loop is stuck, which only a
// restart fixes (see [cluster.Cluster.Live]). It does not depend on other members, on Redis or on
// the disk.
func (a *Agent) Live() error { return a.membership.Live() }

// Ready reports whether this agent should get work, with the result of each check.
func (a *Agent) Ready() (bool, []api.Check) { return a.monitor.Ready() }

// Reload reads the settings again, with Config.Reload, and applies those that need no
// restart. The error is an *api.Problem; nothing is changed then.
func (a *Agent) Reload(ctx context.Context) (api.Reload, error) { return a.reloader.Reload(ctx) }

// Done returns a channel that is closed when the agent has left the cluster because a client
// asked it to (`peer leave`). The process should then exit.
func (a *Agent) Done() <-chan struct{} { return a.lifecycle.left }

// Stop leaves the cluster gracefully: the agent becomes not ready, notifies the clients
// that hold locks through it, announces that it leaves, and closes. A lock that its
// client has not released stays until it expires. Stop takes up to 5 s, longer if a
// write of the key file hangs; ctx can shorten the announcement and the wait for
// clients. It may be called more than once.
func (a *Agent) Stop(ctx context.Context) error { return a.lifecycle.stop(ctx) }

// Kill ends the agent like a crash: it does not leave the cluster or release locks. If
// Stop has begun, Kill waits for it. It is for tests.
func (a *Agent) Kill() { a.lifecycle.kill() }
