package balance_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/balance"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/selector"
	"github.com/peerhq/peer/testcluster"
)

// runsWeb configures an agent to announce the service web.
func runsWeb(port uint16) func(*agent.Config) {
	return func(c *agent.Config) { c.Services = []agent.ServiceConfig{{Name: "web", Port: port}} }
}

// webHosts starts n members that run web, applying edit to each spec. It returns when the cluster
// has converged.
func webHosts(w *testcluster.World, n int, edit func(i int, s *testcluster.Spec)) []*testcluster.Node {
	w.Helper()
	var nodes []*testcluster.Node
	for i := range n {
		s := testcluster.Spec{Name: fmt.Sprintf("p%d", i), Config: runsWeb(80)}
		if i > 0 {
			s.Join = []string{nodes[0].Addr()}
		}
		if edit != nil {
			edit(i, &s)
		}
		nodes = append(nodes, w.Start(s))
	}
	w.Whole(nodes, 5*time.Second)
	w.Sleep(time.Second) // services propagate shortly after membership
	return nodes
}

// startWatch starts a Watch that is configured by cfg and uses n's agent.
func startWatch(w *testcluster.World, n *testcluster.Node, cfg balance.Config) *balance.Watch {
	w.Helper()
	client, err := api.NewClient("127.0.0.1:7980", api.WithDialer(n.Dial))
	if err != nil {
		w.Fatal(err)
	}
	cfg.Client = client
	x := start(w.TB, cfg, client.Close)
	if err := x.Ready(w.Context()); err != nil {
		w.Fatal(err)
	}
	return x
}

// firstRunsNothing makes the first host run no service.
func firstRunsNothing(i int, s *testcluster.Spec) {
	if i == 0 {
		s.Config = nil
	}
}

// countPicks calls x.Next n times and returns how often each peer was picked.
func countPicks(w *testcluster.World, x *balance.Watch, n int) map[string]int {
	w.Helper()
	got := map[string]int{}
	for range n {
		p, err := x.Next()
		if err != nil {
			w.Fatal(err)
		}
		got[p.Name]++
	}
	return got
}

// A Watch follows a real agent, and keeps all its peers when that agent restarts or crashes.
func TestWatchKeepsPeersAcrossRealAgentRestart(t *testing.T) {
	testcluster.Virtual(t, func(w *testcluster.World) {
		nodes := webHosts(w, 4, firstRunsNothing)
		var least atomic.Int64
		least.Store(3)
		web := startWatch(w, nodes[0], balance.Config{Service: "web", OnChange: func(v balance.View) { least.Store(min(least.Load(), int64(len(v.Peers)))) }})
		all := startWatch(w, nodes[0], balance.Config{})
		see := func(within time.Duration, of *balance.Watch, want string) time.Duration {
			w.Helper()
			return w.Eventually(within, "the Watch selects "+want, func() error {
				if got := names(of); got != want {
					return fmt.Errorf("the Watch has the peers %q, error %v", got, of.View().Err)
				}
				return nil
			})
		}
		see(time.Second, web, "p1 p2 p3")
		see(time.Second, all, "p0 p1 p2 p3")
		if p, err := all.Next(); err != nil || p.HostPort() != p.Addr+":7946" {
			w.Errorf("Next = %s, %v; want a member's gossip address", p.HostPort(), err)
		}

		// The local agent is down for 20 seconds, first after a clean stop and then after a crash.
		for _, end := range []func(){nodes[0].Stop, nodes[0].Kill} {
			end()
			w.Sleep(20 * time.Second)
			if v := web.View(); v.Err == nil || v.Age() < 15*time.Second {
				w.Errorf("view while the agent is down: error %v, age %v; want an error and at least 15s", v.Err, v.Age())
			}
			if got := names(web); got != "p1 p2 p3" {
				w.Errorf("peers while the agent is down = %q, want p1 p2 p3", got)
			}
			nodes[0].Restart(nil)
			w.Eventually(15*time.Second, "the Watch accepts the restarted agent's view", func() error { return web.View().Err })
			see(time.Second, web, "p1 p2 p3")
			see(5*time.Second, all, "p0 p1 p2 p3")
		}
		if n := least.Load(); n != 3 {
			w.Errorf("the smallest view had %d peers, want 3", n)
		}

		// One peer crashes while the local agent is up, and another while it is down.
		nodes[3].Kill()
		took := see(time.Second, web, "p1 p2")
		w.Logf("a crashed peer is out of the program's rotation after %v", took)
		nodes[0].Kill()
		nodes[2].Kill()
		w.Sleep(10 * time.Second)
		nodes[0].Restart(nil)
		see(15*time.Second, web, "p1")

		// The Watch ignores a restarted agent that cannot rejoin its cluster.
		nodes[0].Kill()
		w.Isolate(nodes[0])
		nodes[0].Restart(func(s *testcluster.Spec) { s.Join = []string{nodes[1].Addr()} })
		w.Sleep(30 * time.Second)
		if got := names(web); got != "p1" {
			w.Errorf("peers while the agent is isolated = %q, want p1", got)
		}
		w.Heal()
		w.Eventually(30*time.Second, "the Watch accepts the restarted agent's view", func() error { return web.View().Err })
		see(time.Second, web, "p1")

		// The last instance is drained. NextWait returns as soon as it is back in rotation.
		if err := nodes[1].Client().Drain(w.Context(), "web", ""); err != nil {
			w.Fatal(err)
		}
		see(time.Second, web, "")
		came := make(chan error, 1)
		go func() {
			ctx, cancel := context.WithTimeout(w.Context(), time.Minute)
			defer cancel()
			p, err := web.NextWait(ctx)
			if err == nil && p.Name != "p1" {
				err = errors.New("it is " + p.Name)
			}
			came <- err
		}()
		w.Sleep(10 * time.Second)
		if err := nodes[1].Client().Undrain(w.Context(), "web"); err != nil {
			w.Fatal(err)
		}
		back := time.Now()
		if err := <-came; err != nil || time.Since(back) > time.Second {
			w.Errorf("the waiting pick returned after %v with %v, want nil within 1s", time.Since(back), err)
		}
	})
}

// The home zone defaults to the agent's zone.
func TestHomeZoneDefaultsToAgentZone(t *testing.T) {
	testcluster.Virtual(t, func(w *testcluster.World) {
		nodes := webHosts(w, 3, func(i int, s *testcluster.Spec) { s.Tags = map[string]string{"zone": "xxy"[i : i+1]} })
		for i, want := range []string{"map[p0:3 p1:3]", "map[p0:3 p1:3]", "map[p2:6]"} {
			for _, service := range []string{"web", ""} {
				x := startWatch(w, nodes[i], balance.Config{Service: service, ZoneTag: "zone"})
				if got := countPicks(w, x, 6); fmt.Sprint(got) != want {
					w.Errorf("picks on %s for the service %q = %v, want %s", nodes[i].Name, service, got, want)
				}
			}
		}
		// One of the two instances in the home zone is drained. Its half of the traffic goes to the
		// other zone.
		if err := nodes[1].Client().Drain(w.Context(), "web", ""); err != nil {
			w.Fatal(err)
		}
		w.Sleep(time.Second)
		x := startWatch(w, nodes[0], balance.Config{Service: "web", ZoneTag: "zone"})
		if got := countPicks(w, x, 6); fmt.Sprint(got) != "map[p0:3 p2:3]" {
			w.Errorf("picks with one of two home-zone instances drained = %v, want 3 each for p0 and p2", got)
		}

		// Nearest prefers the instance on this host.
		near := startWatch(w, nodes[0], balance.Config{Service: "web", Policy: selector.Nearest})
		if got := countPicks(w, near, 5); got["p0"] != 5 {
			w.Errorf("Nearest picks on p0 = %v, want all 5 for p0", got)
		}
	})
}

// A Watch works over real TCP and Unix sockets, and reconnects after its agent restarts.
func TestWatchReconnectsOverRealSockets(t *testing.T) {
	testenv.NeedsUnix(t, "the agent's socket")
	testcluster.Loopback(t, func(w *testcluster.World) {
		socket := testenv.ShortDir(w.TB) + "/peer.sock"
		a := w.Start(testcluster.Spec{Name: "a", Config: func(c *agent.Config) { c.HTTP.Socket = socket }})
		b := w.Start(testcluster.Spec{Name: "b", Join: []string{a.Addr()}, Config: runsWeb(8080)})
		w.Whole([]*testcluster.Node{a, b}, 20*time.Second)
		web := start(w.TB, balance.Config{Service: "web", Agent: socket}, nil)
		far := start(w.TB, balance.Config{Service: "web", Client: b.Client()}, nil)
		for _, x := range []*balance.Watch{web, far} {
			ctx, cancel := context.WithTimeout(w.Context(), 20*time.Second)
			p, err := x.NextWait(ctx)
			cancel()
			if err != nil || p.HostPort() != "127.0.0.1:8080" || p.Name != "b" {
				w.Fatalf("pick = %+v, %v; want b at 127.0.0.1:8080", p, err)
			}
		}
		a.Kill()
		w.Eventually(20*time.Second, "the Watch reports that its agent is down", func() error {
			if web.View().Err == nil {
				return errors.New("View().Err is nil")
			}
			return nil
		})
		if _, err := web.Next(); err != nil {
			w.Error(err)
		}
		a.Restart(nil)
		w.Eventually(20*time.Second, "the Watch reconnects to its agent", func() error { return web.View().Err })
		if err := b.Client().Drain(w.Context(), "web", ""); err != nil {
			w.Fatal(err)
		}
		w.Eventually(20*time.Second, "Next finds no peer", func() error {
			if p, err := web.Next(); err == nil {
				return errors.New(p.Name + " is still selected")
			}
			return nil
		})
	})
}

// Each host uses a subset of the instances, and the hosts are spread evenly over them.
func TestSubsetsSpreadHostsEvenly(t *testing.T) {
	testcluster.Virtual(t, func(w *testcluster.World) {
		nodes := webHosts(w, 8, nil)
		var all []*balance.Watch
		for _, n := range nodes {
			all = append(all, startWatch(w, n, balance.Config{Service: "web", Subset: 3}))
		}
		used := func() map[string]int {
			out := map[string]int{}
			for i, x := range all {
				v := x.View()
				if v.Err == nil && len(v.Peers) != 3 {
					w.Errorf("p%d uses %q of %d instances, want a subset of 3", i, names(x), v.Known)
				}
				for _, p := range v.Peers {
					out[p.Name]++
				}
			}
			return out
		}
		for name, n := range used() {
			if n > 4 {
				w.Errorf("%d hosts use %s, want at most 4", n, name)
			}
		}
		// A failed instance is replaced in every subset.
		nodes[7].Kill()
		all = all[:7]
		w.Sleep(2 * time.Second)
		if got := used(); got["p7"] != 0 {
			w.Errorf("%d hosts still use p7 after it is gone, want 0", got["p7"])
		}
	})
}

// Subsets prefer instances in the home zone, or on the same host with Nearest. An instance with a
// warning is left out while healthy ones are available.
func TestSubsetPrefersHealthyHomeZoneInstances(t *testing.T) {
	testcluster.Virtual(t, func(w *testcluster.World) {
		nodes := webHosts(w, 10, func(i int, s *testcluster.Spec) {
			s.Tags = map[string]string{"zone": "xy"[i%2 : i%2+1]}
			s.Config = func(c *agent.Config) {
				c.Services = []agent.ServiceConfig{{Name: "web", Port: 80, Check: agent.CheckConfig{TTL: time.Hour}}}
			}
		})
		pass := func(n *testcluster.Node, health api.ServiceHealth) {
			if err := n.Client().Pass(w.Context(), "web", api.PassRequest{Health: health}); err != nil {
				w.Fatal(err)
			}
		}
		for _, n := range nodes[:9] {
			pass(n, "passing")
		}
		pass(nodes[9], "warning")
		w.Sleep(2 * time.Second)
		// used returns the number of picks per instance, and how many picks left the zone (or the
		// host, with Nearest).
		used := func(k int, policy selector.Policy) (count map[string]int, away int) {
			count = map[string]int{}
			for _, n := range nodes {
				x := startWatch(w, n, balance.Config{Service: "web", Subset: k, ZoneTag: "zone", Policy: policy})
				if got := len(x.View().Peers); got != k {
					w.Errorf("%s uses %d instances, want %d", n.Name, got, k)
				}
				for name, got := range countPicks(w, x, k) {
					count[name] += got
					remote := (name[1]-n.Name[1])%2 != 0 // in the other zone
					if policy == selector.Nearest {
						remote = name != n.Name
					}
					if remote {
						away += got
					}
				}
			}
			return count, away
		}
		for k := 1; k <= 2; k++ {
			count, away := used(k, selector.RoundRobin)
			if away != 0 || count["p9"] != 0 {
				w.Errorf("subset size %d: %d selections went outside the home zone and %d to the instance with a health warning, want 0 each", k, away, count["p9"])
			}
			for name, n := range count {
				if n > k+1 {
					w.Errorf("subsets of %d: %s is used by %d hosts, want at most %d", k, name, n, k+1)
				}
			}
		}
		if count, away := used(1, selector.Nearest); away != 1 || count["p9"] != 0 {
			w.Errorf("Nearest: %d hosts do not use their own instance, want only p9, which has a warning: %v", away, count)
		}
		// Three of the five home instances are drained. The other two get half of the zone's
		// traffic.
		for _, n := range nodes[:6] {
			if n.Name[1]%2 == 0 {
				if err := n.Client().Drain(w.Context(), "web", ""); err != nil {
					w.Fatal(err)
				}
			}
		}
		w.Sleep(2 * time.Second)
		x := startWatch(w, nodes[0], balance.Config{Service: "web", Subset: 3, ZoneTag: "zone"})
		home := 0.0
		for _, s := range x.Explain(selector.Want{}) {
			if s.Peer.MemberTags["zone"] == "x" {
				home += s.Share
			}
		}
		if home != 0.5 {
			w.Errorf("with two of five instances left, the home zone gets %.2f of the picks, want 0.5", home)
		}
	})
}

// If the agent has no zone, the Watch does not prefer any zone. This matches /v1/next.
func TestNoZoneIsPreferredIfAgentHasNone(t *testing.T) {
	testcluster.Virtual(t, func(w *testcluster.World) {
		nodes := webHosts(w, 4, func(i int, s *testcluster.Spec) {
			firstRunsNothing(i, s)
			if i > 1 {
				s.Tags = map[string]string{"zone": "x"}
			}
		})
		x := startWatch(w, nodes[0], balance.Config{Service: "web", ZoneTag: "zone"})
		if got := fmt.Sprint(countPicks(w, x, 6)); got != "map[p1:2 p2:2 p3:2]" {
			w.Errorf("picks = %s, want 2 each", got)
		}
	})
}
