package httpapi

import (
	"io"
	"net"
	"net/http"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/internal/httpserver"
)

// StartMetricsPort serves the metrics of s and the verdicts of its probes to anyone who connects to
// l, until the returned server is closed.
func (s *Server) StartMetricsPort(l net.Listener, version string, log hclog.Logger) (*httpserver.Server, error) {
	port := metricsPort{s.view, s.metrics.handlerFor(s.Server)}
	return httpserver.Start(httpserver.Config{TCP: l, Public: true, Version: version, Logger: log}, httpserver.API{
		MetricPrefix: "peer_metrics", Title: "the metrics port", // these metrics are not exported
		Route:   func(*http.Request) httpserver.Route { return httpserver.Route{} },
		Handler: port, WriteError: writeProblem,
	})
}

// metricsPort is the handler of metrics.addr. It does not use the API's router, so that a new route
// can never become public by accident.
type metricsPort struct {
	view    StateReader
	metrics http.Handler
}

func (p metricsPort) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	const refusal = "this port serves only GET /metrics, /livez and /readyz"
	if !httpserver.IsSafeMethod(r.Method) {
		w.Header().Set("Allow", "GET, HEAD")
		http.Error(w, refusal, http.StatusMethodNotAllowed)
		return
	}
	switch r.URL.Path {
	case "/metrics":
		p.metrics.ServeHTTP(w, r)
	case "/livez":
		writeVerdict(w, liveness(p.view))
	case "/readyz":
		writeVerdict(w, readiness(p.view))
	default:
		http.Error(w, refusal, http.StatusNotFound)
	}
}

// writeVerdict responds to a probe without its checks, which name other servers.
func writeVerdict(w http.ResponseWriter, p probeResult) {
	w.Header().Set("Content-Type", typeText)
	w.WriteHeader(p.status())
	_, _ = io.WriteString(w, p.verdict()+"\n") // fails only if the client has gone
}
