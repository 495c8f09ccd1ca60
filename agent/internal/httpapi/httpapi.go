// Package httpapi is an agent's own HTTP API: the JSON routes, the event stream, the probes,
// the metrics and the status page. Package httpserver serves it.
//
// The package knows nothing about gossip, Redis or load balancing: it calls the interfaces in
// Agent. routes.go lists every route with the access level that it requires, and each resource
// has its handlers in a file api_RESOURCE.go. A handler returns a response body or an error.
// Every error is sent as a problem document (RFC 9457) that suggests how to fix the error, with the
// status code of its api.Kind.
package httpapi

import (
	"fmt"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/internal/httpserver"
	"github.com/peerhq/peer/agent/internal/web"
)

// A Server serves the API of an agent.
type Server struct {
	*httpserver.Server
	view    StateReader
	metrics *metricsAPI
}

// Start serves the API of agent a on cfg's listeners until the returned server is closed.
func Start(cfg httpserver.Config, a Agent) (*Server, error) {
	pages, err := web.New()
	if err != nil {
		return nil, fmt.Errorf("start http endpoint: %w", err)
	}
	if cfg.Logger == nil {
		cfg.Logger = hclog.NewNullLogger()
	}
	metrics := &metricsAPI{agent: a.Metrics, log: cfg.Logger}
	rt := newRouter(routes(a, pages, metrics, cfg.Logger), a.ConsulAddr)
	s, err := httpserver.Start(cfg, httpserver.API{
		MetricPrefix: "peer_http", Title: "the local HTTP endpoint",
		Route: rt.routeOf, Handler: rt, WriteError: writeProblem,
	})
	if err != nil {
		return nil, err
	}
	return &Server{s, a.View, metrics}, nil
}
