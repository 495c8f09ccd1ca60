package rules

import (
	"fmt"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/base/retry"
)

const (
	restartAfter = 2 * time.Second // the supervisor's delay before it restarts a candidate
	redisDown    = "Redis does not answer"
)

// A process is a candidate: a real StateMachine, and a model of package elector.
type process struct {
	w          *world
	host       *host
	pid        int
	id         string
	shardCount int
	machine    *StateMachine
	dead       bool

	decision  Decision // the latest decision
	timer     time.Time
	attached  bool // the process is connected to its agent
	viewIsDue bool
	outages   int // the number of Redis outages so far

	locks           []*lease  // each shard's lease, queued or held
	workers         []*worker // each shard's worker
	roster, request poster
}

// A worker is one run of a shard's program.
type worker struct {
	process   *process
	shard     int
	fence     uint64
	started   time.Time
	unhealthy bool // the worker is going to fail, or hangs
	faults    int  // counts the changes of unhealthy; a change cancels a scheduled failure
	stopping  bool
	failed    bool
}

// supervise simulates h's process supervisor, which starts a candidate after pause.
func (w *world) supervise(h *host, pause time.Duration) {
	w.after(pause, func() {
		switch {
		case h.off || h.process != nil:
		case w.announced && !h.agent.up:
			w.supervise(h, restartAfter)
		default:
			w.startProcess(h)
		}
	})
}

func (w *world) startProcess(h *host) {
	w.serial++
	p := &process{w: w, host: h, pid: w.serial, id: fmt.Sprintf("%09d", w.serial), shardCount: w.shards, attached: w.announced}
	if h.otherCount {
		p.shardCount++
	}
	p.locks = make([]*lease, max(p.shardCount, 1))
	p.workers = make([]*worker, max(p.shardCount, 1))
	p.roster = poster{process: p, isRoster: true}
	p.request = poster{process: p}
	h.process = p
	var view api.Election
	if w.announced {
		w.publish(h)
		view = w.view(h)
	}
	p.machine = New(Config{
		ID: p.id, Shards: p.shardCount, Service: w.service, CanPublish: !w.noPosts,
		Priority: h.priority, YieldInterval: 20 * ms, Random: w.rng.Float64,
	}, view)
	p.machine.disabled = w.disabled
	if w.fastMoves {
		p.machine.cfg.YieldInterval = 0
	}
	if p.machine.CheckShardCount() != nil {
		p.exit()
		return
	}
	w.log(h.name, None, "candidate starts, count %d", p.shardCount)
	w.checker.disturb()
	p.step()
	if w.announced && !w.noPosts {
		p.watchRoster()
	}
}

// after schedules an event for the StateMachine, followed by a step.
func (p *process) after(d time.Duration, event func()) {
	p.w.after(d, func() {
		if !p.dead {
			event()
			p.step()
		}
	})
}

func (p *process) roundTrip() time.Duration {
	if p.w.fastMoves {
		return p.w.randomDuration(ms/10, ms)
	}
	return p.w.randomDuration(ms, 4*ms)
}

func (p *process) stopTime() time.Duration {
	if p.w.fastMoves {
		return 0
	}
	return p.w.randomDuration(ms, p.w.slowStop+ms)
}

func (p *process) reachesRedis() bool { return !p.dead && !p.host.noRedis }

func (p *process) step() {
	w := p.w
	last := p.decision
	d := p.machine.Step(w.now)
	p.decision = d
	w.checker.onStep(p)
	if !sameState(d.State, last.State) {
		w.log(p.host.name, None, "announces %v", printableState(d.State))
	}
	changed := d.CandidacyWithdrawn != last.CandidacyWithdrawn || !slices.Equal(d.OwnedShards, last.OwnedShards) || !sameState(d.State, last.State)
	if changed && p.attached {
		w.publish(p.host)
	}
	p.roster.want(d.RosterText)
	p.request.want(d.RequestText)
	for _, a := range d.Actions {
		p.apply(a)
	}
	if d.Done {
		w.log(p.host.name, None, "candidate ends")
		w.checker.disturb()
		p.exit()
		return
	}
	if d.WakeAt.Equal(p.timer) {
		return
	}
	p.timer = d.WakeAt
	if d.WakeAt.IsZero() {
		return
	}
	w.after(max(d.WakeAt.Sub(w.now), 0), func() {
		if !p.dead && p.timer.Equal(d.WakeAt) {
			p.timer = time.Time{}
			p.step()
		}
	})
}

type printableState api.CandidateState

func (s printableState) String() string {
	text := fmt.Sprintf("%v, failing %v", parseEligibility(string(s.Ineligible)), s.Failing)
	if s.Trial != nil {
		text += fmt.Sprint(", trial ", *s.Trial)
	}
	return text
}

func (p *process) apply(a Action) {
	switch a.Kind {
	case Acquire:
		p.acquire(a.Shard)
	case Cancel:
		p.after(p.roundTrip(), func() { p.endWait(a.Shard, "") })
	case ReadQueue:
		p.readQueue(a.Shard, a.WithRoster)
	case Start:
		p.start(a.Shard)
	case Stop:
		k := p.workers[a.Shard]
		p.w.checker.onWorkerStopped(k, a.Text)
		k.stop(p.stopTime(), Stopped)
	case Release:
		p.release(a.Shard)
	case Notify:
		p.w.log(p.host.name, a.Shard, "%q", a.Text)
		p.w.checker.onMessage(p, a)
	}
}

// exit ends the process gracefully.
func (p *process) exit() {
	for _, l := range p.leases() {
		p.w.redis.release(l)
	}
	p.kill()
	p.w.publish(p.host)
	p.w.supervise(p.host, restartAfter)
}

func (p *process) kill() {
	p.dead = true
	p.host.process = nil
	if !p.host.noRedis {
		p.w.redis.stopRenewing(p)
	} else {
		for _, l := range p.leases() {
			l.lost = true // the lease's expiry is already scheduled
		}
	}
	for _, k := range p.workers {
		if k != nil {
			k.exit(false)
		}
	}
}

func (p *process) leases() []*lease {
	all := append(slices.Clone(p.locks), p.roster.held, p.request.held)
	return slices.DeleteFunc(all, func(l *lease) bool { return l == nil || l.lost })
}

func (p *process) attach() {
	if p.host.agent.up {
		p.attached = true
		p.w.publish(p.host)
	}
}

func (p *process) readAgent() {
	p.viewIsDue = false
	if !p.attached || p.decision.CandidacyWithdrawn {
		return
	}
	p.machine.OnView(p.w.view(p.host))
	if err := p.machine.CheckShardCount(); err != nil && !p.machine.leaving {
		p.w.checker.onCountError(p, err)
		p.machine.Leave()
	}
}

func (p *process) acquire(shard int) {
	l := &lease{process: p, shard: shard, ttl: simTTL}
	p.locks[shard] = l
	p.w.log(p.host.name, shard, "waits")
	if p.reachesRedis() {
		p.joinQueue(l)
		return
	}
	l.lost = true
	p.after(p.w.randomDuration(ms, 2*time.Second), func() { p.leaseLost(l) })
}

// joinQueue adds l to its lock's queue. With fastMoves, a holder's read of the queue can overtake it.
func (p *process) joinQueue(l *lease) {
	if !p.w.fastMoves {
		p.w.redis.enqueue(l)
		return
	}
	p.after(p.roundTrip(), func() {
		if p.locks[l.shard] == l {
			p.w.redis.enqueue(l)
		}
	})
}

// endWait removes the process from a shard's queue, unless it already holds the lock.
func (p *process) endWait(shard int, reason string) {
	l := p.locks[shard]
	if l == nil || l.fence != 0 {
		return
	}
	p.w.log(p.host.name, shard, "waits no more")
	p.locks[shard] = nil
	p.w.redis.release(l)
	p.machine.OnNotGranted(p.w.now, shard, reason)
}

func (p *process) granted(l *lease) {
	p.w.log(p.host.name, l.shard, "is granted the lock")
	p.after(p.roundTrip(), func() { p.machine.OnGranted(l.shard, l.fence) })
}

func (p *process) leaseLost(l *lease) {
	p.after(0, func() {
		switch {
		case l == p.roster.held:
			p.roster.lost()
		case l == p.request.held:
			p.request.lost()
		case l != p.locks[l.shard]:
		case l.fence == 0:
			p.endWait(l.shard, redisDown)
		default:
			p.machine.OnLockLost(l.shard)
			if k := p.workers[l.shard]; k != nil {
				k.stop(p.w.randomDuration(0, lossMargin/2), Lost)
			}
		}
	})
}

func (p *process) release(shard int) {
	l := p.locks[shard]
	p.after(p.roundTrip(), func() {
		p.locks[shard] = nil
		p.w.redis.release(l)
		p.machine.OnReleased(p.w.now, shard)
	})
}

func (p *process) readQueue(shard int, withRoster bool) {
	r := &p.w.redis
	if !p.reachesRedis() {
		p.after(time.Second, func() { p.machine.OnQueueRead(p.w.now, shard, Queue{}, redisDown) })
		return
	}
	var q Queue
	readsRequests := p.shardCount == 0 && !p.w.noPosts
	if readsRequests {
		q.Requests = inspectPosts(r.requests)
	}
	if !readsRequests || len(r.requests) > 0 || withRoster {
		q.Lock = r.inspect(r.lockOf(p, shard))
	}
	if withRoster && len(q.Lock.Waiters) > 0 {
		q.Roster = inspectPosts(r.roster)
	}
	p.after(p.roundTrip(), func() { p.machine.OnQueueRead(p.w.now, shard, q, "") })
}

func (p *process) watchRoster() {
	p.after(2*time.Second+time.Duration(len(p.w.redis.roster))*20*ms, func() {
		if p.reachesRedis() {
			p.machine.OnRosterRead(p.w.now, inspectPosts(p.w.redis.roster))
		} else {
			p.roster.post()
		}
		p.watchRoster()
	})
}

// A poster maintains one published entry in Redis: a roster entry or a request.
type poster struct {
	process  *process
	isRoster bool
	wanted   string
	held     *lease
	busy     bool
}

func (o *poster) want(text string) {
	if text != o.wanted {
		o.wanted = text
		o.post()
	}
}

func (o *poster) lost() {
	o.held = nil
	if o.isRoster {
		o.process.machine.OnRosterEntryWritten("")
	}
	o.post()
}

func (o *poster) post() {
	if o.busy {
		return
	}
	o.busy = true
	p := o.process
	text := o.wanted
	takes := p.roundTrip()
	if !p.reachesRedis() {
		takes = p.w.randomDuration(ms, 3*time.Second)
	}
	p.after(takes, func() {
		if !o.try(text) {
			p.after(retry.Jitter(time.Second, p.w.rng.Float64()), func() {
				o.busy = false
				o.post()
			})
			return
		}
		o.busy = false
		if o.wanted != text {
			o.post()
		}
	})
}

func (o *poster) try(text string) bool {
	p := o.process
	r := &p.w.redis
	var next *lease
	if text != "" {
		if !p.reachesRedis() {
			if o.isRoster {
				p.machine.OnRosterFailed(redisDown)
			}
			return false
		}
		if other := r.rosterConflict(p.shardCount); o.isRoster && other != nil {
			p.machine.OnRosterRefused(other.shardCount, other.host.name)
			return false
		}
		next = &lease{process: p, text: text, ttl: 2 * simTTL, fence: r.nextFence()}
		if o.isRoster {
			r.roster = append(r.roster, next)
		} else {
			r.requests = append(r.requests, next)
		}
	}
	r.release(o.held)
	o.held = next
	if o.isRoster {
		p.machine.OnRosterEntryWritten(text)
	}
	return true
}

func (p *process) start(shard int) {
	l := p.locks[shard]
	k := &worker{process: p, shard: shard, fence: l.fence, started: p.w.now}
	p.workers[shard] = k
	p.w.log(p.host.name, shard, "worker starts")
	k.applyFaults()
	p.w.checker.onWorkerStarted(k)
	if l.lost {
		k.stop(0, Lost)
	}
}

// failsAfter returns how long the shard's worker runs on h before failing, or 0 if it does not
// fail.
func (w *world) failsAfter(h *host, shard int) time.Duration {
	if h.hangs {
		return failoverAfter
	}
	return max(h.crashAfter, h.poison[shard], w.poison[shard])
}

// applyFaults makes a worker healthy or unhealthy, according to the faults of its host and shard.
func (k *worker) applyFaults() {
	p := k.process
	lasts := p.w.failsAfter(p.host, k.shard)
	if k.unhealthy == (lasts > 0) {
		return
	}
	k.unhealthy = lasts > 0
	k.faults++
	if !k.unhealthy {
		return
	}
	faults := k.faults
	p.after(p.w.randomDuration(lasts*9/10, lasts), func() {
		switch {
		case p.workers[k.shard] != k || k.faults != faults || k.stopping:
		case p.host.hangs:
			p.w.checker.onWorkerFailed(k)
			p.machine.OnWorkerHung(p.w.now, k.shard, "its check has not passed")
		default:
			k.exit(true)
			p.machine.OnWorkerEnded(p.w.now, k.shard, Failed, "exit status 1")
		}
	})
}

func (k *worker) stop(takes time.Duration, outcome Outcome) {
	p := k.process
	k.stopping = true
	p.w.checker.observe(k.shard)
	p.after(takes, func() {
		if p.workers[k.shard] == k {
			k.exit(false)
			p.machine.OnWorkerEnded(p.w.now, k.shard, outcome, "the worker was stopped")
		}
	})
}

func (k *worker) exit(failed bool) {
	p := k.process
	p.w.log(p.host.name, k.shard, "worker has ended")
	if failed {
		p.w.checker.onWorkerFailed(k)
	}
	p.workers[k.shard] = nil
	p.w.checker.onWorkerEnded(k)
}
