package endpoint

import (
	"context"
	"net"
	"time"

	"github.com/peerhq/peer/agent/internal/httpserver"
	"github.com/peerhq/peer/internal/base/naming"
)

// metricsShutdownTimeout is how long a stopping agent waits for requests on the metrics port. A scrape
// takes milliseconds, and a client that stalls must not hold up a restart.
const metricsShutdownTimeout = time.Second

// MetricsPort is the server at metrics.addr, which serves some routes of its Endpoint. Its methods do
// nothing if Addr is empty.
type MetricsPort struct {
	Endpoint *Endpoint
	Addr     string

	listener net.Listener
	server   *httpserver.Server
}

// Listen opens the port.
func (p *MetricsPort) Listen() error {
	if p.Addr == "" {
		return nil
	}
	l, err := p.Endpoint.cfg.Listen(context.Background(), "tcp", p.Addr)
	if err != nil {
		return ExplainListen("metrics.addr", naming.Choose("Config.Metrics.Addr", "metrics.addr"), p.Addr, err)
	}
	p.listener = l
	return nil
}

// Serve starts the server. The endpoint's server must be running.
func (p *MetricsPort) Serve() (err error) {
	if p.listener == nil {
		return nil
	}
	e := p.Endpoint
	p.server, err = e.server.StartMetricsPort(p.listener, e.cfg.Version, e.cfg.Logger.Named("metrics"))
	if err != nil {
		return err
	}
	e.cfg.Logger.Info("serving metrics", "addr", p.listener.Addr().String())
	return nil
}

// Close stops the server, or closes the listener if there is none.
func (p *MetricsPort) Close(ctx context.Context) error {
	if p.server == nil {
		closeAll(p.listener)
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, metricsShutdownTimeout)
	defer cancel()
	_ = p.server.Close(ctx) // cutting off a stalled client does not make the stop a failure
	return nil
}
