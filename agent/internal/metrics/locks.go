package metrics

import (
	"errors"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/peerhq/peer/agent/internal/leases"
	"github.com/peerhq/peer/lockclient"
)

// Locks contains the lock metrics that do not come from the lock client's Stats.
type Locks struct {
	acquire *prometheus.HistogramVec
	lost    *prometheus.CounterVec
}

var lostReasons = []string{"expired", "deleted", "taken", "forced", "unavailable"}

// NewLocks returns counters that are all zero.
func NewLocks() *Locks {
	m := &Locks{
		acquire: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "peer_lock_acquire_seconds",
			Help:    "Time that HTTP clients waited for a lock, by result.",
			Buckets: []float64{.001, .005, .025, .1, .5, 2, 10, 60, 300},
		}, []string{"result"}),
		lost: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "peer_lock_lost_total",
			Help: "Locks lost by this agent, by reason.",
		}, []string{"reason"}),
	}
	for _, r := range leases.AcquireResults {
		m.acquire.WithLabelValues(r)
	}
	for _, r := range lostReasons {
		m.lost.WithLabelValues(r)
	}
	return m
}

// Register adds m to r, and the history that client reads for the cluster with this label.
func (m *Locks) Register(r *prometheus.Registry, client *lockclient.Client, cluster string) {
	r.MustRegister(m.acquire, m.lost, historyCollector{client, cluster})
}

// ObserveAcquire counts one attempt to get a lock. result is one of leases.AcquireResults.
func (m *Locks) ObserveAcquire(result string, took time.Duration) {
	m.acquire.WithLabelValues(result).Observe(took.Seconds())
}

// CountLoss counts lost locks.
func (m *Locks) CountLoss(e lockclient.Event) {
	if e.Type == lockclient.LockLost {
		m.lost.WithLabelValues(lostLabel(e.Err)).Inc()
	}
}

// lostLabel maps the error of a lost lock to an element of lostReasons.
func lostLabel(err error) string {
	switch {
	case errors.Is(err, lockclient.ErrExpired):
		return "expired"
	case errors.Is(err, lockclient.ErrDeleted):
		return "deleted"
	case errors.Is(err, lockclient.ErrStolen):
		return "taken"
	case errors.Is(err, lockclient.ErrForced):
		return "forced"
	}
	return "unavailable"
}
