package rules

import (
	"math/rand/v2"
	"slices"
	"time"
)

// A fault is something that goes wrong on a host.
type fault struct {
	name string
	// workersOnly is true if only workers fail, which is no reason to move a healthy worker.
	workersOnly bool
	applies     func(scenario) bool // nil if the fault applies to every scenario
	// begin injects the fault. It returns the repair, or nil if the fault ends by itself.
	begin func(w *world, h *host) (repair func())
}

func isAnnounced(s scenario) bool { return s.announced }
func isSharded(s scenario) bool   { return s.shards > 1 }

var faults = []fault{
	{name: "hang", workersOnly: true, begin: func(_ *world, h *host) func() {
		h.hangs = true
		return func() { h.hangs = false }
	}},
	{name: "quick crash loop", workersOnly: true, begin: func(w *world, h *host) func() {
		h.crashAfter = pick(w.rng, 20*ms, time.Second, 5*time.Second)
		return func() { h.crashAfter = 0 }
	}},
	{name: "slow crash loop", workersOnly: true, begin: func(w *world, h *host) func() {
		h.crashAfter = pick(w.rng, 15*time.Second, 40*time.Second, 2*time.Minute)
		return func() { h.crashAfter = 0 }
	}},
	{name: "poison shard", workersOnly: true, applies: isSharded, begin: func(w *world, _ *host) func() {
		return w.poisonOne(w.poison)
	}},
	{name: "shard that fails on one host", workersOnly: true, applies: isSharded, begin: func(w *world, h *host) func() {
		return w.poisonOne(h.poison)
	}},
	{name: "no Redis", begin: func(w *world, h *host) func() {
		w.setRedis(h, false)
		return func() { w.setRedis(h, true) }
	}},
	{name: "no gossip", applies: isAnnounced, begin: func(w *world, h *host) func() {
		w.setPartition(h, 1+w.rng.IntN(2))
		return func() { w.setPartition(h, 0) }
	}},
	{name: "agent left", applies: isAnnounced, begin: func(w *world, h *host) func() {
		w.leaveAgent(h)
		return func() { w.reviveAgent(h) }
	}},
	{name: "agent killed", applies: isAnnounced, begin: func(w *world, h *host) func() {
		w.killAgent(h)
		return func() { w.reviveAgent(h) }
	}},
	{name: "drain", applies: isAnnounced, begin: func(w *world, h *host) func() {
		w.setDrained(h, true)
		return func() { w.setDrained(h, false) }
	}},
	{name: "deploy", begin: func(_ *world, h *host) func() {
		h.deploy()
		return nil
	}},
	{name: "power loss", begin: func(w *world, h *host) func() {
		h.off = true
		if h.process != nil {
			h.process.kill()
		}
		w.killAgent(h)
		return func() {
			h.off = false
			w.reviveAgent(h)
			w.supervise(h, w.randomDuration(0, restartAfter))
		}
	}},
	{name: "another count", applies: func(s scenario) bool { return s.announced && !s.noPosts }, begin: func(_ *world, h *host) func() {
		h.otherCount = true
		h.deploy()
		return func() {
			h.otherCount = false
			h.deploy()
		}
	}},
	{name: "handover", applies: func(s scenario) bool { return s.shards == 0 && !s.noPosts }, begin: func(w *world, h *host) func() {
		w.handOver(pick(w.rng, "", h.name))
		return nil
	}},
}

func (w *world) poisonOne(poison map[int]time.Duration) (repair func()) {
	shard := w.rng.IntN(w.shards)
	poison[shard] = pick(w.rng, 20*ms, time.Second, 15*time.Second)
	w.log("", faultLine, "  shard %d fails after %v", shard, poison[shard])
	return func() { delete(poison, shard) }
}

func (w *world) setRedis(h *host, reachable bool) {
	if h.noRedis != reachable {
		return
	}
	h.noRedis = !reachable
	p := h.process
	switch {
	case p == nil:
	case reachable:
		for shard := range p.locks {
			w.redis.grant(w.redis.lockOf(p, shard))
		}
	default:
		w.redis.stopRenewing(p)
	}
}

func (w *world) setPartition(h *host, side int) {
	h.partition = side
	w.updateConnections(h)
}

func (w *world) setDrained(h *host, drained bool) {
	h.drained = drained
	w.publish(h)
}

func (w *world) reviveAgent(h *host) {
	if !h.off && (!h.agent.up || h.agent.stopping) {
		w.startAgent(h)
	}
}

// deploy ends the candidate gracefully. Its supervisor starts a new one.
func (h *host) deploy() {
	if p := h.process; p != nil {
		p.after(0, p.machine.Leave)
	}
}

// handOver publishes an operator's handover request for a few seconds.
func (w *world) handOver(to string) {
	leader := w.checker.shards[0].worker
	if leader == nil {
		return
	}
	operator := &process{host: &host{name: "operator"}}
	entry := &lease{process: operator, text: HandoverRequest(leader.fence, to), fence: w.redis.nextFence()}
	w.redis.requests = append(w.redis.requests, entry)
	w.after(3*time.Second+w.slowStop, func() { w.redis.remove(entry) })
}

func drawScenario(rng *rand.Rand) scenario {
	s := scenario{hostCount: pick(rng, 2, 3, 3, 4, 5), announced: true, service: rng.IntN(2) == 0}
	s.slowStop = pick(rng, 0, 100*ms, 2*time.Second)
	switch rng.IntN(8) {
	case 0:
		s.announced = false
		s.service = false
	case 1:
	case 2, 3:
		s.hostCount += 2
		s.shards = 1 + rng.IntN(4)
	default:
		s.shards = pick(rng, 4, 6, 7, 12, 16)
	}
	if s.shards == 0 && rng.IntN(2) == 0 {
		for range s.hostCount {
			s.priorities = append(s.priorities, rng.IntN(3))
		}
		return s
	}
	s.noPosts = rng.IntN(10) == 1
	return s
}

// change calls do to inject or repair a fault, and then notifies the workers and the invariant
// checker.
func (w *world) change(h *host, what string, disturbs bool, do func()) {
	w.log(h.name, faultLine, "== %s", what)
	do()
	for _, h := range w.allHosts {
		if h.process == nil {
			continue
		}
		for _, k := range h.process.workers {
			if k != nil {
				k.applyFaults()
			}
		}
	}
	w.checker.faultsChanged(disturbs)
}

// inject injects a fault, and returns a function that repairs it.
func (w *world) inject(f fault, h *host) (repair func()) {
	var undo func()
	w.change(h, f.name, !f.workersOnly, func() { undo = f.begin(w, h) })
	return func() {
		if undo == nil {
			return
		}
		w.change(h, "end of: "+f.name, true, func() {
			undo()
			if f.workersOnly {
				w.checker.onWorkersRepaired()
			}
		})
	}
}

// simulate runs rounds of faults, each followed by a quiet period, and then repairs all faults.
func simulate(seed uint64, disabled rule) *world {
	rng := rand.New(rand.NewPCG(seed, 0))
	w := newWorld(drawScenario(rng), rng, disabled)
	possible := slices.DeleteFunc(slices.Clone(faults), func(f fault) bool { return f.applies != nil && !f.applies(w.scenario) })
	pause := func() { w.run(w.randomDuration(0, pick(rng, 10*ms, time.Second, 12*time.Second))) }
	w.run(settleTime + 5*time.Second)

	var repairs []func()
	repairOne := func() {
		i := rng.IntN(len(repairs))
		repairs[i]()
		repairs = slices.Delete(repairs, i, i+1)
		pause()
	}
	for range 1 + rng.IntN(3) {
		for range 1 + rng.IntN(2) {
			f := pick(rng, possible...)
			for _, i := range rng.Perm(w.hostCount)[:pick(rng, 1, 1, 2, w.hostCount-1)] {
				repairs = append(repairs, w.inject(f, w.allHosts[i]))
				pause()
			}
			for len(repairs) > 0 && rng.IntN(4) == 0 {
				repairOne()
			}
		}
		calm := 2 * time.Minute
		for _, h := range w.allHosts {
			calm = max(calm, 6*h.crashAfter)
		}
		w.run(calm)
	}
	for len(repairs) > 0 {
		repairOne()
	}
	w.checker.awaitRecovery()
	return w
}
