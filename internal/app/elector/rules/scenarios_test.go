package rules

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// newLeaderWorld returns hosts a, b and c, of which a leads and b is next in the queue. c is off.
func newLeaderWorld(priorities ...int) *world {
	return startLeaderWorld(scenario{hostCount: 3, announced: true, priorities: priorities})
}

func startLeaderWorld(s scenario) *world {
	w := newWorld(s, rand.New(rand.NewPCG(1, 0)), 0)
	w.allHosts[1].off = true
	w.allHosts[2].off = true
	w.run(2 * time.Second)
	w.join(w.allHosts[1])
	w.run(2 * time.Second)
	return w
}

func (w *world) join(h *host) {
	h.off = false
	w.supervise(h, 0)
}

func wantLeader(t *testing.T, w *world, want string) {
	t.Helper()
	if k := w.checker.shards[0].worker; k == nil || k.process.host.name != want || w.checker.violation != nil {
		t.Fatalf("want host %s as the leader and no violation (got violation %v):\n%s", want, w.checker.violation, w.formatTrace(None, 40))
	}
}

func TestOnlyHigherPriorityPreemptsLeader(t *testing.T) {
	for priority, want := range map[int]string{1: "a", 2: "a", 3: "c"} {
		w := newLeaderWorld(2, 0, priority)
		w.join(w.allHosts[2])
		w.run(PreemptAfter - 100*ms)
		wantLeader(t, w, "a")
		w.run(2 * time.Second)
		wantLeader(t, w, want)
		w.run(time.Minute)
		wantLeader(t, w, want)
	}
}

func TestHandoverGoesOnlyToEligibleHost(t *testing.T) {
	for _, tt := range []struct {
		to      string
		drained bool // host c is drained
		want    string
	}{{"", false, "b"}, {"c", false, "c"}, {"c", true, "a"}, {"nobody", false, "a"}} {
		w := newLeaderWorld()
		w.join(w.allHosts[2])
		w.setDrained(w.allHosts[2], tt.drained)
		w.run(2 * time.Second)
		w.handOver(tt.to)
		w.run(10 * time.Second)
		wantLeader(t, w, tt.want)
	}
}

// No worker moves when agents stop or are killed, singly or in groups, and return within
// AgentRestartGrace.
func TestAgentRestartMovesNoWorkers(t *testing.T) {
	workers := func(w *world) []*worker {
		var all []*worker
		for _, s := range w.checker.shards[:max(w.shards, 1)] {
			all = append(all, s.worker)
		}
		return all
	}
	for seed := range uint64(60) {
		rng := rand.New(rand.NewPCG(seed, 0))
		s := scenario{hostCount: pick(rng, 2, 3, 5), shards: pick(rng, 0, 2, 12, 13), announced: true, service: true}
		w := newWorld(s, rng, 0)
		w.run(settleTime)
		before := workers(w)
		end := pick(rng, w.stopAgent, w.killAgent)
		for group := range slices.Chunk(w.allHosts, 1+rng.IntN(s.hostCount)) {
			for _, h := range group {
				w.change(h, "agent ends", true, func() { end(h) })
			}
			w.run(w.randomDuration(10*ms, AgentRestartGrace-2*time.Second)) // a candidate attaches within a second
			for _, h := range group {
				w.change(h, "agent starts", true, func() { w.startAgent(h) })
			}
			w.run(5 * time.Second)
		}
		w.run(time.Minute)
		if slices.Contains(before, nil) || !slices.Equal(workers(w), before) || w.checker.violation != nil {
			t.Fatalf("seed %d, %+v: want no worker moved and no violation (got violation %v):\n%s", seed, s, w.checker.violation, w.formatTrace(None, 40))
		}
	}
}

// startTogether returns three hosts whose candidates for 12 shards start at the same instant.
func startTogether(seed uint64) *world {
	w := newWorld(scenario{hostCount: 3, shards: 12, announced: true, fastMoves: true}, rand.New(rand.NewPCG(seed, 0)), 0)
	for _, h := range w.allHosts {
		w.serial += w.rng.IntN(1000) // varies the candidate's ID, on which the assignment depends
		w.startProcess(h)
	}
	return w
}

// spread returns the numbers of workers on the hosts that have any, in ascending order.
func (w *world) spread() []int {
	counts := map[*host]int{}
	for _, s := range w.checker.shards {
		if s.worker != nil {
			counts[s.worker.process.host]++
		}
	}
	return slices.Sorted(maps.Values(counts))
}

// With this seed, a candidate yields one shard three times before the views agree, and gets it back
// each time. The shard keeps running there, and moves at the first read of its queue after the delay.
func TestShardThatBouncesAtStartMovesAfterTheYieldDelay(t *testing.T) {
	w := startTogether(1224)
	for _, step := range []struct {
		wait time.Duration
		want []int
	}{{FirstYieldDelay, []int{3, 4, 5}}, {queuePollBackoff.Max, []int{4, 4, 4}}} {
		w.run(step.wait)
		if got := w.spread(); !slices.Equal(got, step.want) || w.checker.violation != nil {
			t.Fatalf("workers per host after %v = %v, want %v and no violation (got violation %v):\n%s",
				w.now.Sub(simEpoch), got, step.want, w.checker.violation, w.formatTrace(None, 40))
		}
	}
}

func TestLongAgentOutageMovesOnlyTheLeaderOfAService(t *testing.T) {
	for service, want := range map[bool]string{true: "b", false: "a"} {
		w := startLeaderWorld(scenario{hostCount: 3, announced: true, service: service})
		w.change(w.allHosts[0], "agent stops", true, func() { w.stopAgent(w.allHosts[0]) })
		w.run(AgentRestartGrace - 100*ms)
		wantLeader(t, w, "a")
		w.run(2 * time.Second)
		wantLeader(t, w, want)
	}
}

func TestAgentOutageIsReportedOnce(t *testing.T) {
	view := api.Election{Node: "a"}
	m := New(Config{ID: "1", Service: true}, view)
	told := func(at time.Duration) string {
		var texts []string
		for _, a := range m.Step(simEpoch.Add(at)).Actions {
			if a.Kind == Notify {
				texts = append(texts, a.Text)
			}
		}
		return strings.Join(texts, "\n")
	}
	for _, step := range []struct {
		at         time.Duration
		reason     string // empty: the agent is there
		mayRestart bool
		want       string
	}{
		{0, "", false, ""},
		{time.Second, "EOF", true, "the agent is down; this host will count as drained after 10s"},
		{2 * time.Second, "no such socket", true, ""},
		{3 * time.Second, "", false, "the agent announces this candidate again"},
		{4 * time.Second, "", false, ""},
		{5 * time.Second, "forbidden", false, "the agent does not announce this candidate, retrying: forbidden"},
		{15 * time.Second, "no such socket", true, "the agent does not announce this candidate, retrying: no such socket\n" +
			"this host gets work only if no other host can do it: its agent does not announce it: no such socket"},
	} {
		if step.reason == "" {
			m.OnView(view)
		} else {
			m.OnAgentLost(simEpoch.Add(step.at), step.reason, step.mayRestart)
		}
		if got := told(step.at); got != step.want {
			t.Errorf("notifications at %v = %q, want %q", step.at, got, step.want)
		}
	}
}

func TestShardOwnershipIsWithdrawnBeforeWorkerStopsOrRestarts(t *testing.T) {
	view := func(owned ...api.Owned) api.Election {
		return api.Election{Node: "a", Candidates: []api.Candidate{{ID: "1", Node: "a", Shards: 1, Owned: owned}}}
	}
	for next, event := range map[ActionKind]func(*StateMachine){
		Stop:  (*StateMachine).Leave,
		Start: func(m *StateMachine) { m.OnWorkerEnded(simEpoch, 0, Failed, "exit status 1") },
	} {
		for _, agentAnswers := range []bool{true, false} {
			does := func(d Decision) bool {
				return slices.ContainsFunc(d.Actions, func(a Action) bool { return a.Kind == next })
			}
			m := New(Config{ID: "1", Shards: 1, Service: true}, view())
			m.Step(simEpoch)
			m.OnGranted(0, 7)
			m.OnView(view(m.Step(simEpoch).OwnedShards...))
			event(m)
			if d := m.Step(simEpoch); does(d) || len(d.OwnedShards) > 0 {
				t.Errorf("before the stop or start action (kind %d): Step() = %+v, want no owned shards and the action still deferred", next, d)
			}
			now := simEpoch.Add(WithdrawTimeout)
			if agentAnswers {
				now = simEpoch
				m.OnView(view())
			}
			if d := m.Step(now); !does(d) {
				t.Errorf("after shard ownership was withdrawn, the stop or start action (kind %d) is missing from Step() = %+v", next, d)
			}
		}
	}
}

// As hosts join and leave at random, the assignment balances the shards in the fewest moves and
// stays stable while they move.
func TestAssignByAgeBalancesShardsInFewestMoves(t *testing.T) {
	for _, shards := range []int{1, 3, 12, 64} {
		rng := rand.New(rand.NewPCG(uint64(shards), 0))
		var candidates []api.Candidate
		var fence uint64
		assign := func() Assignment { return assignByAge(shards, candidates, make([]Eligibility, len(candidates))) }
		fewestMoves := func() int {
			var counts []int
			for _, c := range candidates {
				counts = append(counts, len(c.Owned))
			}
			slices.Sort(counts)
			moves := shards
			for i, n := range counts { // the hosts with the most shards keep the remainder
				moves -= min(n, (shards+i)/len(counts))
			}
			return moves
		}
		for step := range 40 {
			if len(candidates) < 2 || rng.IntN(3) > 0 {
				candidates = append(candidates, api.Candidate{ID: fmt.Sprintf("%02d", step)})
			} else {
				gone := rng.IntN(len(candidates))
				candidates = slices.Delete(candidates, gone, gone+1)
			}
			a := assign()
			left := fewestMoves()
			for _, shard := range rng.Perm(shards) {
				if a.Holder[shard] == a.Owner[shard] {
					continue
				}
				left--
				if from := a.Holder[shard]; from != None {
					candidates[from].Owned = slices.DeleteFunc(candidates[from].Owned, func(o api.Owned) bool { return o.Shard == shard })
				}
				fence++
				to := &candidates[a.Owner[shard]]
				to.Owned = append(to.Owned, api.Owned{Shard: shard, Fence: fence})
				if !slices.Equal(assign().Owner, a.Owner) {
					t.Fatalf("%d shards, step %d: the assignment changed after shard %d moved, want it stable", shards, step, shard)
				}
			}
			if left != 0 || fewestMoves() != 0 {
				t.Fatalf("%d shards, step %d: %d moves beyond the minimum, %d more needed for balance, want 0 and 0", shards, step, -left, fewestMoves())
			}
		}
	}
}
