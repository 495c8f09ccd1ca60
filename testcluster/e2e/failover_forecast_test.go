package e2e

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/testcluster"
)

// startSentinels starts three simulated Sentinels that monitor primary, and returns their URL. While
// stale is set, they also count a fourth that is gone.
func startSentinels(w *World, primary string, stale *atomic.Bool) string {
	url, _ := startSentinelsWithReplica(w, primary, stale, new(atomic.Bool))
	return url
}

// startSentinelsWithReplica also returns the Sentinels. While replicaIsDown is set, they report that of the last
// replica.
func startSentinelsWithReplica(w *World, primary string, stale, replicaIsDown *atomic.Bool) (string, []*testredis.Simulated) {
	describe := func(addr, flags string) []string {
		ip, port, _ := net.SplitHostPort(addr)
		return []string{"ip", ip, "port", port, "flags", flags, "runid", "1", "slave-priority", "100"}
	}
	var sentinels []*testredis.Simulated
	var addrs []string
	for i := range 3 {
		s := testredis.StartSimulated(w.TB, w.Net().Host(fmt.Sprint("10.0.2.", i+1)))
		sentinels = append(sentinels, s)
		addrs = append(addrs, s.Addr())
	}
	for _, s := range sentinels {
		err := s.Mini().Server().Register("SENTINEL", func(c *server.Peer, _ string, args []string) {
			var list [][]string
			switch args[0] {
			case "master":
				c.WriteStrings([]string{"config-epoch", "0", "quorum", "2", "num-slaves", "2", "num-other-sentinels", "2"})
				return
			case "get-master-addr-by-name":
				c.WriteStrings(strings.Split(primary, ":"))
				return
			case "replicas":
				for _, addr := range addrs[1:] { // these hosts answer like a replica that accepts everything
					list = append(list, describe(addr, "slave"))
				}
				if replicaIsDown.Load() {
					list[1] = describe(addrs[2], "s_down,slave")
				}
			case "sentinels":
				for _, addr := range slices.DeleteFunc(slices.Clone(addrs), func(addr string) bool { return addr == s.Addr() }) {
					list = append(list, describe(addr, "sentinel"))
				}
				if stale.Load() {
					list = append(list, describe("10.0.2.9:26379", "s_down,sentinel"))
				}
			}
			c.WriteLen(len(list))
			for _, fields := range list {
				c.WriteStrings(fields)
			}
		})
		if err != nil {
			w.Fatal(err)
		}
	}
	return "redis+sentinel://" + strings.Join(addrs, ",") + "/main", sentinels
}

// redundancyMetric returns the value of peer_redis_redundant, or "absent".
func redundancyMetric(w *World, n *testcluster.Node) string {
	return metricOf(w, n, "peer_redis_redundant")
}

func metricOf(w *World, n *testcluster.Node, name string) string {
	client := http.Client{Transport: &http.Transport{DialContext: n.Dial, DisableKeepAlives: true}}
	response, err := client.Get("http://127.0.0.1:7980/metrics")
	if err != nil {
		w.Fatal(err)
	}
	defer response.Body.Close()
	metrics, _ := io.ReadAll(response.Body)
	if match := regexp.MustCompile(`(?m)^` + name + `\S* (\S+)$`).FindSubmatch(metrics); match != nil {
		return string(match[1])
	}
	return "absent"
}

func TestLostRedundancyReachesTheOperatorWithinAMinute(t *testing.T) {
	testcluster.Virtual(t, func(w *World) {
		redis := w.StartRedis().(*testredis.Simulated)
		replication := redis.Replicate(2)
		var stale atomic.Bool
		url := startSentinels(w, redis.Addr(), &stale)
		a := w.Start(testcluster.Spec{Name: "a", Redis: true, Config: func(c *agent.Config) {
			c.Redis.URL = url
			c.Redis.MajorityOf = 3
		}})
		w.Sleep(afterEveryPause)
		for _, step := range []struct {
			name         string
			change       func()
			code, metric string
			text         string // on the page and in the diagnosis
			headline     string // of the page
		}{
			{"healthy", func() {}, "", "1", "", "runs alone"},
			{"a host was replaced", func() { stale.Store(true) }, "redis_no_failover", "0", "SENTINEL RESET main", "but Redis may be unable to fail over"},
			{"the Sentinels were reset", func() { stale.Store(false) }, "", "1", "", "runs alone"},
			{"a replica is lost", func() { replication.SetReplicas(1) }, "redis_replication", "0", "only 2 of 3", "but a Redis server is missing"},
			{"there is a fourth server", func() { replication.SetReplicas(3) }, "majority_too_low", "0", "if this lasts", "but Redis has too many servers"},
			{"there are three again", func() { replication.SetReplicas(2) }, "", "1", "", "runs alone"},
		} {
			step.change()
			w.Sleep(time.Minute)
			v := viewOf(w, a)
			warnings, findings := strings.Join(v.warnings, " "), strings.Join(v.findings, " ")
			if metric := redundancyMetric(w, a); warnings != step.code || findings != step.code || metric != step.metric || !v.status.Verdict.OK {
				w.Errorf("%s: warnings = %q, findings = %q, metric = %s, ok = %v; want %q twice, %s and true",
					step.name, warnings, findings, metric, v.status.Verdict.OK, step.code, step.metric)
			}
			if !strings.Contains(v.text, step.text) || !strings.Contains(statusPage(w, a), step.text) {
				w.Errorf("%s: the page or the diagnosis lacks %q: %s", step.name, step.text, v.text)
			}
			if !strings.Contains(statusPage(w, a), step.headline) {
				w.Errorf("%s: the page's headline lacks %q", step.name, step.headline)
			}
		}
	})
}

func TestRedundancyMetricIsAbsentWithOneServer(t *testing.T) {
	testcluster.Virtual(t, func(w *World) {
		a, _ := startWithMajority(w, 0, 1, 1)
		if metric := redundancyMetric(w, a); metric != "absent" {
			w.Errorf("peer_redis_redundant = %s, want it absent", metric)
		}
	})
}

func TestStatusNamesALostServerAndARefusedLogin(t *testing.T) {
	testcluster.Virtual(t, func(w *World) {
		redis := w.StartRedis().(*testredis.Simulated)
		replication := redis.Replicate(2)
		var replicaIsDown atomic.Bool
		url, sentinels := startSentinelsWithReplica(w, redis.Addr(), new(atomic.Bool), &replicaIsDown)
		a := w.Start(testcluster.Spec{Name: "a", Redis: true, Config: func(c *agent.Config) {
			c.Redis.URL = url
			c.Redis.MajorityOf = 3
		}})
		w.Sleep(afterEveryPause)
		if want := "primary " + redis.Addr(); !strings.Contains(statusPage(w, a), want) {
			w.Errorf("the page lacks %q", want)
		}

		replication.SetReplicas(1)
		replicaIsDown.Store(true)
		w.Sleep(time.Minute)
		if want := sentinels[2].Addr() + " does not respond"; !strings.Contains(statusPage(w, a), want) {
			w.Errorf("with a lost replica, the page lacks %q", want)
		}

		for _, s := range sentinels { // connections that have logged in stay
			s.Mini().Server().SetPreHook(refuseNewConnections())
		}
		w.Sleep(time.Minute)
		v := viewOf(w, a)
		isReported := slices.Contains(v.warnings, "redis_password") && !strings.Contains(v.status.Verdict.Text, "locks ok")
		if up := metricOf(w, a, "peer_redis_up"); !isReported || up != "0" || !v.status.Locks.Backend.Up {
			w.Errorf("warnings = %v, verdict = %q, peer_redis_up = %s, the agent's locks work: %v; want redis_password, no \"locks ok\", 0 and true",
				v.warnings, v.status.Verdict.Text, up, v.status.Locks.Backend.Up)
		}
	})
}

// refuseNewConnections returns a hook that acts like a server with a new password. go-redis begins every
// connection with HELLO.
func refuseNewConnections() server.Hook {
	var refused sync.Map
	return func(c *server.Peer, command string, _ ...string) bool {
		if command == "HELLO" {
			refused.Store(c, true)
		}
		_, isRefused := refused.Load(c)
		if isRefused {
			c.WriteError("NOAUTH Authentication required.")
		}
		return isRefused
	}
}
