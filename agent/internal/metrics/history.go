package metrics

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/peerhq/peer/lockclient"
)

// historyScrapeTimeout bounds the read from Redis, so that a slow Redis does not make the
// scrape exceed Prometheus's timeout, by default 10 s.
const historyScrapeTimeout = time.Second

var (
	descLastSuccess = desc("run_last_success_timestamp_seconds", "Unix time at which a job under this lock last succeeded on any host, or 0 if none has.",
		"cluster", "name", "kind")
	descOwnerChanges = desc("run_owner_changes_total", "Number of times that the job under this lock moved to a different host.",
		"cluster", "name", "kind")
)

// historyCollector exports metrics from the run history, in which Redis records each execution of
// a command under a lock. At each scrape it reads one summary per lock name from Redis. Redis
// keeps at most 1,000 summaries, which bounds the number of series.
type historyCollector struct {
	client  *lockclient.Client
	cluster string
}

// Describe sends nothing, which makes this an unchecked collector: the series come and
// go.
func (historyCollector) Describe(chan<- *prometheus.Desc) {}

// Collect sends the metrics of each lock name. It sends nothing while Redis is down, which the
// metric peer_redis_up reports.
func (c historyCollector) Collect(ch chan<- prometheus.Metric) {
	if stats := c.client.Stats(); !stats.Up && stats.LastError != nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), historyScrapeTimeout)
	defer cancel()
	summaries, _ := c.client.RunSummaries(ctx)
	for _, s := range summaries {
		success := float64(max(s.LastSuccess.UnixMilli(), 0)) / 1000
		ch <- prometheus.MustNewConstMetric(descLastSuccess, prometheus.GaugeValue, success, c.cluster, s.Name, string(s.Kind))
		ch <- prometheus.MustNewConstMetric(descOwnerChanges, prometheus.CounterValue, float64(s.OwnerChanges), c.cluster, s.Name, string(s.Kind))
	}
}
