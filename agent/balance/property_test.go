package balance_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/balance"
	"github.com/peerhq/peer/selector"
)

// A condition is a state of an instance and its member, as an agent lists it.
type condition struct {
	rank     int // callers get the instances with the highest rank, unless that is 0
	instance api.ServiceInstance
}

var conditions = []condition{
	{4, api.ServiceInstance{State: api.StateAlive}},
	{4, api.ServiceInstance{State: api.StateAlive, Health: api.HealthPassing}},
	{4, api.ServiceInstance{State: api.StateAlive, Health: api.HealthWarning}},
	{3, api.ServiceInstance{State: api.StateSuspect, Damped: true}},
	{2, api.ServiceInstance{State: api.StateLeft, Damped: true, AgentRestarting: true}},
	{2, api.ServiceInstance{State: api.StateFailed, Damped: true, AgentRestarting: true}},
	{2, api.ServiceInstance{State: api.StateAlive, Damped: true, AgentRestarting: true}},
	{1, api.ServiceInstance{State: api.StateAlive, Health: api.HealthCritical, Slow: true}},
	{0, api.ServiceInstance{State: api.StateAlive, Health: api.HealthCritical}},
	{0, api.ServiceInstance{State: api.StateAlive, Draining: true}},
	{0, api.ServiceInstance{State: api.StateSuspect}},
	{0, api.ServiceInstance{State: api.StateFailed}},
}

func oneOf[T any](rng *rand.Rand, choices ...T) T { return choices[rng.IntN(len(choices))] }

func randomOptions(rng *rand.Rand, cfg *balance.Config) {
	cfg.Policy = oneOf(rng, selector.RoundRobin, selector.Weighted, selector.LeastLoaded, selector.Random, selector.ByKey, selector.Nearest, selector.Fastest)
	cfg.Subset = rng.IntN(4)
	cfg.Tags = oneOf(rng, nil, []string{"v1"})
	cfg.MemberTags = oneOf(rng, nil, map[string]string{"disk": "ssd"})
	cfg.Overflow = oneOf(rng, false, true)
	cfg.Home = oneOf(rng, "", "x", "y")
	if cfg.Home != "" {
		cfg.ZoneTag = "zone"
	}
	selfRule := oneOf(rng, selector.SelfIncluded, selector.SelfLast)
	cfg.Tune = func(c *selector.Config[*balance.Peer]) {
		c.Self = "a"
		c.SelfRule = selfRule
	}
}

// randomInstances returns a list in which many instances share their fate, as in a real cluster, and
// the members whose instances a Watch with cfg may use.
func randomInstances(rng *rand.Rand, cfg balance.Config) (instances []api.ServiceInstance, usable []string) {
	common := oneOf(rng, conditions...)
	var ranks []int
	bestMatching := 1
	for n := range rng.IntN(9) {
		c := oneOf(rng, common, common, oneOf(rng, conditions...))
		i := c.instance
		i.Node = string(rune('a' + n))
		i.Self = n == 0
		i.Weight = oneOf(rng, 1, 1, 20, 1000)
		i.RTTMS = oneOf(rng, nil, new(0.2), new(30.0))
		i.Tags = []string{oneOf(rng, "v1", "v1", "v2")}
		i.NodeTags = map[string]string{"zone": oneOf(rng, "x", "x", "y", ""), "disk": oneOf(rng, "ssd", "ssd", "hdd")}
		instances = append(instances, i)
		ranks = append(ranks, c.rank)
		hasTag := cfg.Tags == nil || i.Tags[0] == "v1"
		hasMemberTag := cfg.MemberTags == nil || i.NodeTags["disk"] == "ssd"
		if !hasTag || !hasMemberTag || c.rank < bestMatching {
			continue
		}
		if c.rank > bestMatching {
			bestMatching = c.rank
			usable = nil
		}
		usable = append(usable, i.Node)
	}
	for n, rank := range ranks {
		instances[n].Eligible = rank > 0 && rank == slices.Max(ranks)
	}
	return instances, usable
}

// Whatever the options and the states, a Watch uses the best instances that match, as many as Subset allows.
func TestWatchUsesTheBestMatchingInstancesUnderAllOptions(t *testing.T) {
	for seed := range uint64(200) {
		synctest.Test(t, func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 0))
			a := newFakeAgent(t)
			var instances []api.ServiceInstance // guarded by a.mu
			a.change(func() { a.intercept = a.serveInstances(&instances) })
			var cfg balance.Config
			w := a.watch(func(c *balance.Config) {
				randomOptions(rng, c)
				cfg = *c
			})
			for step := range 10 {
				next, usable := randomInstances(rng, cfg)
				a.change(func() {
					instances = next
					a.index++
				})
				time.Sleep(4 * time.Second) // longer than Config.Settle
				if err := checkPicks(w, cfg, usable); err != nil {
					t.Fatalf("seed %d, step %d: %v\noptions: %+v\ninstances: %+v", seed, step, err, cfg, next)
				}
			}
		})
	}
}

func checkPicks(w *balance.Watch, cfg balance.Config, usable []string) error {
	want := len(usable)
	if cfg.Subset > 0 {
		want = min(want, cfg.Subset)
	}
	peers := w.View().Peers
	if len(peers) != want || slices.ContainsFunc(peers, func(p *balance.Peer) bool { return !slices.Contains(usable, p.Name) }) {
		return fmt.Errorf("peers = %q, want %d of %v", names(w), want, usable)
	}
	for _, key := range []string{"", "anna", "boris"} {
		turn, err := w.Take(selector.Want{Key: key})
		if err != nil && want == 0 {
			continue
		}
		if err != nil || !slices.Contains(usable, turn.Peer.Name) {
			return fmt.Errorf("Take(%q) = %+v, %v; want one of %v", key, turn.Peer, err, usable)
		}
		turn.Done(nil, time.Millisecond)
	}
	return nil
}

// serveInstances returns an intercept that lists these instances and their members.
func (a *fakeAgent) serveInstances(instances *[]api.ServiceInstance) func(http.ResponseWriter, *http.Request) bool {
	return func(w http.ResponseWriter, r *http.Request) bool {
		a.mu.Lock()
		group := api.ServiceGroup{Name: "web", Index: a.index, Instances: *instances}
		changed := a.changed
		a.mu.Unlock()
		switch {
		case r.URL.Path == "/v1/members":
			var list api.Members
			for _, i := range group.Instances {
				if i.State == api.StateAlive {
					list.Members = append(list.Members, api.Member{Name: i.Node, State: i.State, Tags: i.NodeTags})
				}
			}
			_ = json.NewEncoder(w).Encode(list)
		case r.URL.Path != "/v1/services/web":
			return false
		case r.URL.Query().Get("index") != strconv.FormatUint(group.Index, 10):
			_ = json.NewEncoder(w).Encode(group)
		default:
			select {
			case <-changed:
				return a.serveInstances(instances)(w, r)
			case <-r.Context().Done():
			}
		}
		return true
	}
}
