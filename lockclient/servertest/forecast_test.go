package servertest_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// Each mistake is made in real servers and Sentinels, must show in Examine's forecast, and is undone.
func TestMajorityForecastNamesEachMistake(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	d := startTrio(t)
	d.startSentinels()
	a, b, c := d.hosts[0], d.hosts[1], d.hosts[2]
	cfg := lockclient.Config{URL: fmt.Sprintf("redis+sentinel://%s,%s,%s/main", a.sentinelAddr, b.sentinelAddr, c.sentinelAddr), Dial: b.Dial, MajorityOf: 3}
	locktest.WithLimitedUser(t, append(locktest.MinimalRights(t), "+config|get"), a.server, b.server, c.server)(&cfg)
	var forecast lockclient.Forecast
	cfg.OnForecast = func(f lockclient.Forecast) { forecast = f }
	await := func(what string, ok func() bool) {
		t.Helper()
		defer func() { t.Logf("%s: %+v", what, forecast) }()
		awaitServers(t, what, func() bool {
			_, err := lockclient.Examine(t.Context(), cfg)
			return err == nil && ok()
		})
	}
	onSentinel := func(h *redisHost, args ...any) {
		if err := h.sentinel.Do(t.Context(), args...).Err(); err != nil {
			t.Fatal(err)
		}
	}
	setQuorum := func(n int) {
		for _, h := range d.hosts {
			onSentinel(h, "SENTINEL", "SET", "main", "quorum", n)
		}
	}
	setPriority := func(n int) {
		b.server.Do("CONFIG", "SET", "replica-priority", n)
		c.server.Do("CONFIG", "SET", "replica-priority", n)
	}
	setUser := func(rule string) func() { return func() { c.server.Do("ACL", "SETUSER", "peer", rule) } }
	setOnReplica := func(name string, value any) func() { return func() { c.server.Do("CONFIG", "SET", name, value) } }
	for _, mistake := range []struct {
		name       string
		since      string // the first version in which it matters, or shows
		make, undo func()
		want       string
	}{
		{"the quorum is 3", "6.0", func() { setQuorum(3) }, func() { setQuorum(1) }, "has the quorum 3"},
		{"no replica may be promoted", "6.0", func() { setPriority(0) }, func() { setPriority(100) }, c.addr + " has `replica-priority 0`"},
		{"a replica lacks the user", "6.0", setUser("off"), setUser("on"), "at " + c.addr + ", it does not accept this user"},
		{"a replica denies a command", "7.0", setUser("-zadd"), setUser("+zadd"), "at " + c.addr + ", the Redis user may not run ZADD"},
		{"a replica needs two replicas", "7.0", setOnReplica("min-replicas-to-write", 2), setOnReplica("min-replicas-to-write", 1), "but would have 1"},
		{"a replica has too little memory", "6.0", setOnReplica("maxmemory", 1), setOnReplica("maxmemory", 0), "exceeds `maxmemory`"},
		{"a Sentinel has dropped the name", "6.0", func() { onSentinel(c, "SENTINEL", "REMOVE", "main") }, nil, c.sentinelAddr + " does not monitor"},
	} {
		if !a.server.Since(mistake.since) {
			continue
		}
		// All servers announce 127.0.0.1, so the best forecast is the note that a failover would work.
		await("before "+mistake.name+", a failover would work", func() bool {
			return forecast.Primary == a.addr && len(forecast.Notes) == 1 && strings.Contains(forecast.Notes[0], "locks would return if the primary died")
		})
		mistake.make()
		await("the forecast says that "+mistake.name, func() bool { return !forecast.Survives && strings.Contains(forecast.Problem, mistake.want) })
		if mistake.undo != nil {
			mistake.undo()
		}
	}
}
