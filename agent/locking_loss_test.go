package agent_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/testcluster"
)

const expiredSeries = `peer_lock_lost_total{reason="expired"}`

// Redis goes down while two jobs hold locks. One job finishes in time and raises no alert. The
// other has to stop, which produces an event and a log line, and fires the example alert.
func TestRedisOutageEmitsLockLostEvent(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	redis := testredis.StartAny(t)
	a := start(t, func(c *agent.Config) {
		c.Redis.URL = "redis://" + redis.Addr()
		c.Seams.Logger = hclog.NewInterceptLogger(&hclog.LoggerOptions{Output: t.Output()})
	})
	c := client(t, a)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	get := func(path string) string {
		body, err := c.Raw(ctx, "GET", path, nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		return string(body)
	}
	lossesAfter := func(name string, want api.EventType) float64 {
		for e, err := range c.Events(ctx, api.EventID{}) {
			if err != nil {
				t.Fatalf("the event stream failed before a %s event arrived for the lock %s: %v", want, name, err)
			}
			if e.Type == want && e.Lock.Name == name {
				break
			}
		}
		return metricValue(t, get("/metrics"), expiredSeries)
	}

	var afterFinish float64
	err := c.Do(ctx, "stopped", api.LockOptions{}, func(job context.Context, _ uint64) error {
		_ = c.Do(ctx, "finished", api.LockOptions{}, func(context.Context, uint64) error { // its release fails
			redis.Cut()
			return nil
		})
		afterFinish = lossesAfter("finished", "lock_released")
		<-job.Done()
		return nil
	})
	if err == nil {
		t.Fatal("Do did not report that the lock was lost")
	}
	afterStop := lossesAfter("stopped", "lock_lost")
	if log := get("/v1/logs"); strings.Count(log, "lock lost") != 1 || !strings.Contains(log, "lock=stopped") {
		t.Errorf("want the lost lock logged once, got the log %s", log)
	}
	checkLockLostAlert(t, afterFinish, afterStop)
}

// checkLockLostAlert evaluates the PeerLockLost alert for two counter values. The alert must fire
// for firing, but not for quiet.
func checkLockLostAlert(t *testing.T, quiet, firing float64) {
	promtool, err := exec.LookPath("promtool")
	if err != nil {
		testenv.Unavailable(t, "promtool", "no promtool on the PATH: the alert is not checked")
	}
	rules, err := filepath.Abs("../cmd/peer/examples/prometheus/alerts.yml")
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "test.yml")
	test := fmt.Appendf(nil, `
rule_files: [%q]
tests:
  - interval: 1m
    input_series:
      - {series: '%s', values: 0 %v %v}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="PeerLockLost"})', eval_time: 1m}
      - {expr: 'count(ALERTS{alertname="PeerLockLost", alertstate="firing"})', eval_time: 2m, exp_samples: [{labels: '{}', value: 1}]}
`, rules, expiredSeries, quiet, firing)
	if err := os.WriteFile(file, test, 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command(promtool, "test", "rules", file).CombinedOutput(); err != nil {
		t.Errorf("promtool test rules failed: %v\n%s", err, out)
	}
}

// Every candidate holds a slot in the election's list of candidates, but only the leader has work to lose.
func TestOnlyTheLeadersLockCountsAsLost(t *testing.T) {
	testcluster.Virtual(t, func(w *testcluster.World) {
		w.StartRedis()
		client := w.Start(testcluster.Spec{Name: "p0", Redis: true}).Client()
		for _, name := range []string{"scheduler", api.RosterLock("scheduler")} {
			if _, err := client.Acquire(w.Context(), name, api.LockOptions{TTL: time.Second}); err != nil {
				w.Fatal(err)
			}
		}
		w.Sleep(time.Minute)
		metrics, err := client.Raw(w.Context(), "GET", "/metrics", nil, nil)
		got := regexp.MustCompile(`peer_lock_lost_total.*expired.*`).Find(metrics)
		if want := `peer_lock_lost_total{reason="expired"} 1`; err != nil || string(got) != want {
			w.Errorf("the metrics have %q, %v; want %q", got, err, want)
		}
	})
}
