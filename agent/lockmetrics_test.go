package agent_test

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// metricValue returns the value of a series from metrics in the Prometheus text format.
func metricValue(t *testing.T, text, series string) float64 {
	t.Helper()
	m := regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(series) + ` (\S+)$`).FindStringSubmatch(text)
	if m == nil {
		t.Errorf("the metrics lack %s", series)
		return -1
	}
	v, err := strconv.ParseFloat(m[1], 64)
	if err != nil {
		t.Errorf("parsing the value of the metric %s failed: %v", series, err)
	}
	return v
}

// Locks held by HTTP clients appear in the status, the event feed and the metrics.
func TestLocksAppearInStatusEventsAndMetrics(t *testing.T) {
	t.Parallel()
	r := testredis.StartAny(t)
	a := start(t, func(c *agent.Config) { c.Redis.URL = "redis://" + r.Addr() })
	c := client(t, a)
	ctx := t.Context()
	testenv.Eventually(t, "Redis is up", func() bool { return a.Status(ctx).Locks.Backend.Up })
	l, err := c.Acquire(ctx, "kept", api.LockOptions{Command: "test"})
	if err != nil {
		t.Fatal(err)
	}
	short, err := c.Acquire(ctx, "short", api.LockOptions{TTL: time.Second})
	if err != nil {
		t.Fatal(err)
	}
	waits := make(chan error, 1)
	go func() {
		_, err := c.Acquire(ctx, "kept", api.LockOptions{Wait: 9 * time.Second})
		waits <- err
	}()
	testenv.Eventually(t, "one held, one waiting", func() bool {
		s := a.Status(ctx)
		return s.Locks.Held == 1 && s.Locks.Waiting == 1
	})
	if _, err := c.Renew(ctx, l); err != nil {
		t.Error(err)
	}
	// Wait for the agent to subscribe, or it would not learn why it lost the lock.
	testenv.Eventually(t, "the agent subscribes to Redis", func() bool { return r.Listeners() == 1 })
	if _, err := c.ForceRelease(ctx, "kept"); err != nil {
		t.Error(err)
	}
	if err := <-waits; err != nil {
		t.Errorf("the waiter's acquire after ForceRelease = %v, want nil", err)
	}
	// The agent gives a lease up a moment before Redis does, and would resume it in between.
	testenv.Eventually(t, "the short lease expires in Redis", func() bool {
		_, err := c.Lock(ctx, "short")
		return err != nil
	})
	if err := c.Release(ctx, short); err == nil {
		t.Error("Release of the short lease succeeded, want it lost")
	}
	var feed []string
	for e, err := range c.Events(ctx, api.EventID{}) {
		if err != nil {
			t.Fatal(err)
		}
		if e.Lock != nil {
			feed = append(feed, strings.TrimPrefix(string(e.Type), "lock_")+" "+e.Lock.Name)
		}
		if len(feed) == 5 {
			break
		}
	}
	got := fmt.Sprint(feed)
	for _, want := range []string{"acquired kept", "acquired short", "lost short", "lost kept"} {
		if !strings.Contains(got, want) {
			t.Errorf("events = %s, want them to contain %s", got, want)
		}
	}

	raw, err := c.Raw(ctx, "GET", "/metrics", nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	text := string(raw)
	for series, want := range map[string]float64{
		`peer_lock_acquire_seconds_count{result="acquired"}`:    3,
		`peer_lock_acquire_seconds_count{result="held"}`:        0,
		`peer_lock_acquire_seconds_count{result="cancelled"}`:   0,
		`peer_lock_acquire_seconds_count{result="unavailable"}`: 0,
		`peer_lock_acquired_total`:                              3,
		`peer_lock_lost_total{reason="expired"}`:                1,
		`peer_lock_lost_total{reason="forced"}`:                 1,
		`peer_lock_lost_total{reason="taken"}`:                  0,
		`peer_lock_lost_total{reason="unavailable"}`:            0,
		`peer_lock_renewals_total{result="failed"}`:             0,
		`peer_locks_held`:    1,
		`peer_locks_waiting`: 0,
		`peer_redis_up`:      1,
	} {
		if v := metricValue(t, text, series); v != want {
			t.Errorf("metric %s = %v, want %v", series, v, want)
		}
	}
	if v := metricValue(t, text, `peer_lock_renewals_total{result="ok"}`); v < 1 {
		t.Errorf("successful renewals = %v, want at least 1", v)
	}
	if v := metricValue(t, text, `peer_redis_latency_seconds`); v <= 0 || v > 5 {
		t.Errorf("peer_redis_latency_seconds = %v, want above 0 and at most 5", v)
	}
	r.Kill()
	testenv.Eventually(t, "Redis is down", func() bool {
		raw, err := c.Raw(ctx, "GET", "/metrics", nil, nil)
		return err == nil && strings.Contains(string(raw), "\npeer_redis_up 0\n")
	})

	t.Run("promtool", func(t *testing.T) { checkWithPromtool(t, text) })
}

func checkWithPromtool(t *testing.T, text string) {
	slow.Full(t)
	promtool, err := exec.LookPath("promtool")
	if err != nil {
		testenv.Unavailable(t, "promtool", "no promtool on the PATH: the metrics are not checked by it")
	}
	check := exec.Command(promtool, "check", "metrics")
	check.Stdin = strings.NewReader(text)
	if out, err := check.CombinedOutput(); err != nil {
		t.Errorf("promtool check metrics failed: %v\n%s", err, out)
	}
}

// While Redis rejects every command, the status reports that locks do not work. It recovers when
// Redis does.
func TestStatusReportsRedisThatRejectsCommands(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	m := miniredis.RunT(t)
	a := start(t, func(c *agent.Config) { c.Redis.URL = "redis://" + m.Addr() })
	ctx := t.Context()
	redisUp := func() bool {
		s := a.Status(ctx)
		raw, err := client(t, a).Raw(ctx, "GET", "/metrics", nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		metric := metricValue(t, string(raw), "peer_redis_up") == 1
		ok := strings.Contains(s.Verdict.Text, "locks ok")
		return s.Locks.Backend.Up && metric && ok
	}
	testenv.Eventually(t, "locks are ok", redisUp)
	for _, said := range []string{"DENIED Redis is running in protected mode", "READONLY You can't write against a read only replica."} {
		m.SetError(said)
		testenv.Eventually(t, "locks do not work: "+said, func() bool {
			s := a.Status(ctx)
			return !s.Verdict.OK && strings.Contains(s.Verdict.Text, "locks do not work") && s.Locks.Backend.LastError != "" && !redisUp()
		})
		m.SetError("")
		testenv.Eventually(t, "locks are ok again", redisUp)
	}
}

// The page shows holders and waiters from other hosts, even though the event feed covers only local
// locks.
func TestPageShowsLocksOfOtherHosts(t *testing.T) {
	t.Parallel()
	r := testredis.StartAny(t)
	a := start(t, func(c *agent.Config) { c.Redis.URL = "redis://" + r.Addr() })
	b := start(t, func(c *agent.Config) {
		c.Name = "b"
		c.Redis.URL = "redis://" + r.Addr()
	})
	ca := client(t, a)
	cb := client(t, b)
	ctx := t.Context()
	page := func() string {
		raw, err := ca.Raw(ctx, "GET", "/page.json", nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		return string(raw)
	}
	l, err := cb.Acquire(ctx, "elsewhere", api.LockOptions{Command: "deploy"})
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() {
		_, err := cb.Acquire(ctx, "elsewhere", api.LockOptions{Wait: 30 * time.Second})
		done <- err
	}()
	pid := strconv.Itoa(os.Getpid())
	waiter := regexp.MustCompile(`"text":"b: [^"]*pid ` + pid)
	testenv.Eventually(t, "the holder and the waiter show", func() bool {
		p := page()
		return strings.Contains(p, `"node":"b","process":"deploy, pid `+pid) && waiter.MatchString(p)
	})
	if err := cb.Release(ctx, l); err != nil {
		t.Fatal(err)
	}
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the next holder shows", func() bool {
		p := page()
		return strings.Contains(p, `"node":"b"`) && !strings.Contains(p, "deploy") && strings.Contains(p, `"waiters":[]`)
	})
}

func TestAtLeastOptionKeepsLockHeldAfterRelease(t *testing.T) {
	t.Parallel()
	r := testredis.StartAny(t)
	c := client(t, start(t, func(c *agent.Config) { c.Redis.URL = "redis://" + r.Addr() }))
	l, err := c.Acquire(t.Context(), "nightly", api.LockOptions{AtLeast: time.Hour, Wait: 9 * time.Second})
	if err == nil {
		err = c.Release(t.Context(), l)
	}
	if err != nil {
		t.Fatal(err)
	}
	_, err = c.Acquire(t.Context(), "nightly", api.LockOptions{})
	if p, ok := errors.AsType[*api.Problem](err); !ok || p.Kind() != api.KindLockHeld {
		t.Errorf("Acquire after the release = %v, want KindLockHeld", err)
	}
}
