package httpapi

import (
	"errors"
	"net"
	"net/http"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/peerhq/peer/agent/internal/access"
	"github.com/peerhq/peer/agent/internal/httpserver"
)

// metricsAPI serves /metrics: the agent's metrics together with the HTTP server's.
type metricsAPI struct {
	agent     prometheus.Gatherer // may be nil
	streams   *access.Pool
	lockWaits *atomic.Int64
	log       hclog.Logger

	once    sync.Once // builds handler on first use: the server is created after the routes
	handler http.Handler
}

func (a *metricsAPI) scrape(r *request) (any, error) {
	a.handlerFor(httpserver.ServerOf(r.Context())).ServeHTTP(r.w, r.Request)
	return nil, nil
}

// handlerFor returns the Prometheus handler. s is the server of the API.
func (a *metricsAPI) handlerFor(s *httpserver.Server) http.Handler {
	a.once.Do(func() { a.handler = a.newHandler(s) })
	return a.handler
}

// newHandler returns a Prometheus handler for the metrics of the agent, of s and of this API.
func (a *metricsAPI) newHandler(s *httpserver.Server) http.Handler {
	own := prometheus.NewRegistry()
	gauge := func(name, help string, value func() int) {
		own.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return float64(value()) }))
	}
	gauge("peer_http_streams", "Open event streams.", a.streams.InUse)
	gauge("peer_http_blocked_reads", "Blocking reads that are waiting for a change.", s.BlockedReads)
	gauge("peer_http_lock_waits", "Open requests that are waiting for a lock or holding one.", func() int { return int(a.lockWaits.Load()) })
	all := prometheus.Gatherers{own, s.Metrics()}
	if a.agent != nil {
		all = append(all, a.agent)
	}
	return promhttp.HandlerFor(all, promhttp.HandlerOpts{
		ErrorLog:          promErrorLogger{a.log},
		ErrorHandling:     promhttp.ContinueOnError, // some metrics are better than none
		EnableOpenMetrics: true,
		CoalesceGather:    true,
	})
}

// promErrorLogger logs promhttp's errors. It drops network errors, which mean that the client
// has disconnected and which promhttp repeats for each metric.
type promErrorLogger struct{ log hclog.Logger }

func (l promErrorLogger) Println(v ...any) {
	for _, x := range v {
		if err, ok := x.(error); ok && errors.As(err, new(net.Error)) {
			return
		}
	}
	l.log.Warn("failed to gather some metrics; serving the others", "err", v)
}
