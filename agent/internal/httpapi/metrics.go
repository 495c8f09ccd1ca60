package httpapi

import (
	"errors"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/peerhq/peer/agent/internal/shares"
)

// metrics are the endpoint's own metrics.
type metrics struct {
	registry *prometheus.Registry
	requests *prometheus.CounterVec
	seconds  *prometheus.HistogramVec
	conns    prometheus.Gauge
	evicted  prometheus.Counter
}

// otherRoute is the label for requests that match no route, so that clients cannot create
// labels.
const otherRoute = "other"

// newMetrics returns metrics whose names begin with prefix; their help texts call the
// endpoint what.
func newMetrics(prefix, what string) *metrics {
	m := &metrics{
		registry: prometheus.NewRegistry(),
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: prefix + "_requests_total",
			Help: "Requests answered by " + what + ", by route and status code.",
		}, []string{"route", "code"}),
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    prefix + "_request_seconds",
			Help:    "Time from a request to the end of its answer, by route; without requests that wait for a change or a lock, and event streams.",
			Buckets: []float64{.0005, .001, .0025, .005, .01, .025, .05, .1, .25, 1, 5, 30},
		}, []string{"route"}),
		conns: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: prefix + "_connections",
			Help: "Open connections to " + what + ".",
		}),
		evicted: prometheus.NewCounter(prometheus.CounterOpts{
			Name: prefix + "_connections_evicted_total",
			Help: "Idle connections closed to make room for new ones.",
		}),
	}
	m.registry.MustRegister(m.requests, m.seconds, m.conns, m.evicted)
	return m
}

// register adds the gauges that a Server of Start has.
func (m *metrics) register(s *Server) {
	m.registry.MustRegister(
		gaugeOf("peer_http_streams", "Open event streams.", s.streams),
		gaugeOf("peer_http_blocked_reads", "Blocking reads that wait for a change.", s.blocked),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "peer_http_lock_waits", Help: "Requests that wait for a lock or hold one by their connection."},
			func() float64 { return float64(s.waits.Load()) }))
}

func gaugeOf(name, help string, of *shares.Pool) prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return float64(of.Taken()) })
}

// request counts one answered request. route is its pattern, or empty; waited says that
// it lasted as long as the client wanted.
func (m *metrics) request(route string, code int, took time.Duration, waited bool) {
	if route == "" {
		route = otherRoute
	}
	m.requests.WithLabelValues(route, strconv.Itoa(code)).Inc()
	if route != eventsRoute && !waited {
		m.seconds.WithLabelValues(route).Observe(took.Seconds())
	}
}

// metricsHandler serves the agent's metrics and the endpoint's own.
func (s *Server) metricsHandler() http.Handler {
	all := prometheus.Gatherers{s.metrics.registry}
	if s.cfg.Gatherer != nil {
		all = append(all, s.cfg.Gatherer)
	}
	return promhttp.HandlerFor(all, promhttp.HandlerOpts{
		ErrorLog:          logErrors{s},
		ErrorHandling:     promhttp.ContinueOnError, // some metrics are better than none
		EnableOpenMetrics: true,
		CoalesceGather:    true,
	})
}

// logErrors passes promhttp's errors to the log, except that a client is gone: promhttp
// says so for each metric.
type logErrors struct{ s *Server }

func (l logErrors) Println(v ...any) {
	for _, x := range v {
		if err, ok := x.(error); ok && errors.As(err, new(net.Error)) {
			return
		}
	}
	l.s.log.Warn("metrics are incomplete", "err", v)
}
