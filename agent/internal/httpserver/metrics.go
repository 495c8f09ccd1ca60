package httpserver

import (
	"cmp"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// metrics holds the Prometheus metrics of one Server.
type metrics struct {
	registry *prometheus.Registry
	requests *prometheus.CounterVec
	latency  *prometheus.HistogramVec
	conns    prometheus.Gauge
	evicted  prometheus.Counter
}

// otherRoute is the label for requests that match no route, so that arbitrary request paths cannot
// create new label values.
const otherRoute = "other"

// newMetrics returns metrics whose names begin with prefix. title names the server in their help
// texts.
func newMetrics(prefix, title string) *metrics {
	m := &metrics{
		registry: prometheus.NewRegistry(),
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: prefix + "_requests_total",
			Help: "Requests handled by " + title + ", by route and status code.",
		}, []string{"route", "code"}),
		latency: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    prefix + "_request_seconds",
			Help:    "Request duration by route, excluding event streams and requests that wait for a change or a lock.",
			Buckets: []float64{.0005, .001, .0025, .005, .01, .025, .05, .1, .25, 1, 5, 30},
		}, []string{"route"}),
		conns: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: prefix + "_connections",
			Help: "Open connections to " + title + ".",
		}),
		evicted: prometheus.NewCounter(prometheus.CounterOpts{
			Name: prefix + "_connections_evicted_total",
			Help: "Idle connections closed to make room for new ones.",
		}),
	}
	m.registry.MustRegister(m.requests, m.latency, m.conns, m.evicted)
	return m
}

// observeRequest counts one completed request. It records the latency too, except for streams and
// other long-running requests, such as long polls and lock waits, whose duration the client
// chooses.
func (m *metrics) observeRequest(rt Route, code int, took time.Duration, longRunning bool) {
	label := cmp.Or(rt.Pattern, otherRoute)
	m.requests.WithLabelValues(label, strconv.Itoa(code)).Inc()
	if !rt.Streaming && !longRunning {
		m.latency.WithLabelValues(label).Observe(took.Seconds())
	}
}
