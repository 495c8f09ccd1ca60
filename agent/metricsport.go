package agent

import (
	"context"
	"net"
	"time"

	"github.com/peerhq/peer/agent/internal/httpserver"
)

// MetricsConfig configures a port that serves only GET /metrics, /livez and /readyz. It serves them
// to anyone, without a token or TLS.
type MetricsConfig struct {
	Addr string `yaml:"addr"` // HOST:PORT, such as 0.0.0.0:7981; default: no such port
}

// metricsShutdownTimeout is how long a stopping agent waits for requests on the metrics port. A scrape
// takes milliseconds, and a client that stalls must not hold up a restart.
const metricsShutdownTimeout = time.Second

// metricsPort is the server at metrics.addr. Like the endpoint, it listens early in the agent's start
// and serves last. Its methods do nothing if the setting is empty.
type metricsPort struct {
	endpoint *endpoint

	listener net.Listener
	server   *httpserver.Server
}

func (p *metricsPort) listen() error {
	cfg := p.endpoint.cfg
	if cfg.Metrics.Addr == "" {
		return nil
	}
	l, err := cfg.Seams.Listen(context.Background(), "tcp", cfg.Metrics.Addr)
	if err != nil {
		return explainListen("metrics.addr", optionName("metrics.addr"), cfg.Metrics.Addr, err)
	}
	p.listener = l
	return nil
}

// serve starts the server. The endpoint's server must be running.
func (p *metricsPort) serve() (err error) {
	if p.listener == nil {
		return nil
	}
	e := p.endpoint
	p.server, err = e.server.StartMetricsPort(p.listener, e.cfg.Version, e.logger.Named("metrics"))
	if err != nil {
		return err
	}
	e.logger.Info("serving metrics", "addr", p.listener.Addr().String())
	return nil
}

func (p *metricsPort) close(ctx context.Context) error {
	if p.server == nil {
		closeAll(p.listener)
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, metricsShutdownTimeout)
	defer cancel()
	_ = p.server.Close(ctx) // cutting off a stalled client does not make the stop a failure
	return nil
}
