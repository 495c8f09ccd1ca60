package lockclient_test

import (
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// The replicas keep reporting, but confirm no write in time. Only a monitoring client writes to find out.
func TestIdleMonitoringClientReportsLaggingReplicas(t *testing.T) {
	withPrimary(t, func(t *testing.T, w locktest.Env, p *fakePrimary) {
		plain := w.Client("a", majorityOf(3))
		time.Sleep(time.Second)
		before := p.waitCount()
		time.Sleep(time.Minute)
		if waits := p.waitCount() - before; waits != 0 {
			t.Errorf("an ordinary client wrote %d times in an idle minute, want never", waits)
		}
		plain.Close()

		c := w.Client("b", majorityOf(3), func(cfg *lockclient.Config) { cfg.OnForecast = func(lockclient.Forecast) {} })
		time.Sleep(time.Second)
		before = p.waitCount()
		time.Sleep(time.Minute)
		if waits := p.waitCount() - before; waits != 6 {
			t.Errorf("a monitoring client wrote %d times in an idle minute, want 6", waits)
		}
		p.change(func() { p.lagging = true })
		time.Sleep(12 * time.Second)
		if err := c.Stats().LastError; err == nil || !strings.Contains(err.Error(), "connected, but lag by more than 1s") {
			t.Errorf("while the replicas lag, Stats().LastError = %v, want it to say so", err)
		}
		p.change(func() { p.lagging = false })
		time.Sleep(2 * time.Second)
		if err := c.Stats().LastError; err != nil {
			t.Errorf("after the lag, Stats().LastError = %v, want nil", err)
		}
	})
}
