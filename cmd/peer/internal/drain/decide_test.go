package drain

import (
	"testing"

	"github.com/peerhq/peer/agent/api"
)

func heldAs(name string, k kind, fence uint64) lock {
	return lock{name: name, holds: []hold{{api.LockHold{Fence: fence}, k}}}
}

func namesOf(locks []lock) (names []string) {
	for _, l := range locks {
		names = append(names, l.name)
	}
	return names
}

func TestDrainWaitsForEarlierWorkAndForAllJobs(t *testing.T) {
	for name, tt := range map[string]struct {
		kind                 kind
		isInFirstList, waits bool
	}{
		"earlier work":              {kindWork, true, true},
		"later work":                {kindWork, false, false},
		"an earlier job":            {kindJob, true, true},
		"a later job":               {kindJob, false, true},
		"a leader that cannot move": {kindFixedLeader, true, false},
		"the drain's own lock":      {kindEnclosing, true, false},
	} {
		seen := newObservations("a", "")
		if !tt.isInFirstList {
			seen.addHolds([]lock{heldAs("x", kindWork, 1)})
		}
		locks := []lock{heldAs("x", tt.kind, 2)}
		seen.addHolds(locks)
		if v := seen.decide(locks); (len(v.running) == 1) != tt.waits || (len(v.ignored) == 1) == tt.waits {
			t.Errorf("%s: the drain waits for %v and ignores %v, want waiting = %v", name, namesOf(v.running), v.ignored, tt.waits)
		}
	}
}

func TestDrainWaitsOnlyForElectedWorkThatCanMove(t *testing.T) {
	leading := api.ShardHost{Node: "a", Owned: 1}
	standby := api.ShardHost{Node: "b", State: api.StateAlive}
	drained := api.ShardHost{Node: "b", State: api.StateAlive, Draining: true}
	election := func(service string, hosts ...api.ShardHost) api.ShardSet {
		return api.ShardSet{Name: "x", Service: service, Hosts: hosts, Shards: make([]api.Shard, 1)}
	}
	leader := heldAs("x", kindWork, 1)
	withWaiter := leader
	withWaiter.waiters = []api.LockWaiter{{Node: "c"}}
	for name, tt := range map[string]struct {
		service  string // --service
		election api.ShardSet
		lock     lock
		waits    bool
	}{
		"a leader with a standby":        {"", election("", leading, standby), leader, true},
		"a leader without a standby":     {"", election("", leading), leader, false},
		"the standby is drained":         {"", election("", leading, drained), leader, false},
		"the standby has no agent":       {"", election("", leading), withWaiter, true},
		"the leader is stopping":         {"", election("", api.ShardHost{Node: "a"}), leader, true},
		"the leader has no agent":        {"", election("", standby), leader, false},
		"the leader ignores drains":      {"", election("", leading, standby), heldAs("x", kindFixedLeader, 1), false},
		"the leader has moved":           {"", election("", leading, standby), lock{name: "x"}, false},
		"a shard without a standby":      {"", election("", leading), heldAs("x/3", kindWork, 1), true},
		"the drained service's leader":   {"web", election("web", leading), leader, true},
		"another service's leader":       {"db", election("web", leading), leader, false},
		"an unseen lock that could move": {"", election("", leading, standby), lock{name: "other"}, true},
		"an unseen lock that could not":  {"", election("", leading), lock{name: "other"}, false},
	} {
		seen := newObservations("a", tt.service)
		seen.addElections([]api.ShardSet{tt.election})
		if v := seen.decide([]lock{tt.lock}); (len(v.running) > 0) != tt.waits {
			t.Errorf("%s: the drain waits for %v, want waiting = %v", name, namesOf(v.running), tt.waits)
		}
	}
}

func TestElectionThatIsNoLongerListedIsStillAwaited(t *testing.T) {
	seen := newObservations("a", "web")
	seen.addElections([]api.ShardSet{{Name: "x", Service: "web", Hosts: []api.ShardHost{{Node: "a"}}}})
	seen.addElections(nil)
	if v := seen.decide([]lock{heldAs("x", kindWork, 1)}); len(v.running) != 1 {
		t.Errorf("the drain waits for %v, want x", namesOf(v.running))
	}
}

func TestDrainSparesTheLastInstanceInRotation(t *testing.T) {
	here := api.ServiceInstance{ID: "web-1", Self: true, Eligible: true}
	for name, tt := range map[string]struct {
		instances       []api.ServiceInstance
		only, electedAs string
		want            int
	}{
		"another is in rotation":   {instances: []api.ServiceInstance{here, {Eligible: true}}},
		"the other is out":         {instances: []api.ServiceInstance{here, {}}, want: 1},
		"there is no other":        {instances: []api.ServiceInstance{here}},
		"an election moves it":     {instances: []api.ServiceInstance{here, {}}, electedAs: "web"},
		"another service drains":   {instances: []api.ServiceInstance{here, {}}, only: "db"},
		"it is drained by its ID":  {instances: []api.ServiceInstance{here, {}}, only: "web-1", want: 1},
		"it is already out itself": {instances: []api.ServiceInstance{{Self: true}, {}}},
	} {
		got := lastInstances([]api.ServiceGroup{{Name: "web", Instances: tt.instances}}, []api.ShardSet{{Service: tt.electedAs}}, tt.only)
		if len(got) != tt.want {
			t.Errorf("%s: lastInstances = %v, want %d services", name, got, tt.want)
		}
	}
}
