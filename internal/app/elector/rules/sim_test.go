package rules

// The simulation runs real Machines in virtual time, without goroutines. The seed determines a run.
//
//	sim_test.go          the scenario, the clock and the trace
//	sim_redis_test.go    locks, queues, leases and posts
//	sim_gossip_test.go   agents and their views
//	sim_driver_test.go   a model of package elector, and the workers
//	sim_faults_test.go   the faults, and the course of a run
//	sim_goals_test.go    the invariants that are measured and asserted
//	sim_stall_test.go    the agents' detection of stalled shards

import (
	"container/heap"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"
)

const (
	simTTL        = 15 * time.Second // the default
	failoverAfter = 20 * time.Second
	ms            = time.Millisecond
)

// A scenario contains the settings of one run.
type scenario struct {
	hostCount  int
	shards     int // 0 elects a single leader
	announced  bool
	service    bool
	priorities []int // each host's priority, or nil
	noPosts    bool  // the candidates have no Publisher
	slowStop   time.Duration
	// fastMoves lets a shard move several times within one round of gossip: Redis is close, workers
	// stop at once, and yields are not spaced, as in package shard.
	fastMoves bool
}

// A world is the state of one simulation run.
type world struct {
	scenario
	rng      *rand.Rand
	disabled rule

	now    time.Time
	events eventQueue
	serial int // orders the events of one instant, and numbers the processes

	allHosts []*host
	redis    fakeRedis
	poison   map[int]time.Duration // shards that fail on every host, and after how long
	checker  *invariantChecker
	trace    []traceLine
}

// A host has an agent, and a supervisor that keeps one candidate running.
type host struct {
	name     string
	priority int
	agent    fakeAgent
	process  *process // nil while none runs

	// These fields are the host's current faults.
	off        bool
	noRedis    bool
	partition  int // the host's side of a gossip partition; 0 without a partition
	drained    bool
	otherCount bool
	hangs      bool
	crashAfter time.Duration         // the time after which workers crash, or 0
	poison     map[int]time.Duration // shards that fail only here
}

var simEpoch = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

// newWorld starts the hosts of a scenario within a second.
func newWorld(s scenario, rng *rand.Rand, disabled rule) *world {
	w := &world{scenario: s, rng: rng, disabled: disabled, now: simEpoch, poison: map[int]time.Duration{}}
	w.redis = fakeRedis{world: w, locks: map[lockID]*lock{}}
	w.checker = newInvariantChecker(w)
	for i := range s.hostCount {
		h := &host{name: string(rune('a' + i)), poison: map[int]time.Duration{}}
		if s.priorities != nil {
			h.priority = s.priorities[i]
		}
		w.allHosts = append(w.allHosts, h)
	}
	for _, h := range w.allHosts {
		w.startAgent(h)
		w.supervise(h, w.randomDuration(0, time.Second))
	}
	return w
}

func (w *world) randomDuration(least, most time.Duration) time.Duration {
	return least + time.Duration(w.rng.Int64N(int64(most-least)+1))
}

func pick[T any](rng *rand.Rand, of ...T) T { return of[rng.IntN(len(of))] }

func (w *world) after(d time.Duration, do func()) {
	w.serial++
	heap.Push(&w.events, event{w.now.Add(d).Sub(simEpoch), w.serial, do})
}

// run advances the virtual time by d. It stops processing events at the first violation.
func (w *world) run(d time.Duration) {
	end := w.now.Add(d)
	for len(w.events) > 0 && w.events[0].at <= end.Sub(simEpoch) && w.checker.violation == nil {
		e := heap.Pop(&w.events).(event)
		w.now = simEpoch.Add(e.at)
		e.do()
	}
	w.now = end
}

type event struct {
	at     time.Duration
	serial int
	do     func()
}

type eventQueue []event

func (q eventQueue) Len() int      { return len(q) }
func (q eventQueue) Swap(i, j int) { q[i], q[j] = q[j], q[i] }
func (q *eventQueue) Push(e any)   { *q = append(*q, e.(event)) }

func (q eventQueue) Less(i, j int) bool {
	if q[i].at != q[j].at {
		return q[i].at < q[j].at
	}
	return q[i].serial < q[j].serial
}

func (q *eventQueue) Pop() any {
	last := (*q)[len(*q)-1]
	*q = (*q)[:len(*q)-1]
	return last
}

type traceLine struct {
	at       time.Duration
	hostName string
	shard    int
	format   string
	args     []any
}

// faultLine is the shard value that marks a trace line about a fault.
const faultLine = -2

func (w *world) log(who string, shard int, format string, args ...any) {
	if w.checker.violation == nil {
		w.trace = append(w.trace, traceLine{w.now.Sub(simEpoch), who, shard, format, args})
	}
}

// formatTrace returns all trace lines about faults, and the last lines about the candidates and the
// given shard. With None it includes all shards.
func (w *world) formatTrace(shard, lines int) string {
	var story []string
	for i := range w.trace {
		l := w.trace[len(w.trace)-1-i]
		relevant := shard == None || l.shard == None || l.shard == shard
		if l.shard != faultLine && (!relevant || len(story) >= lines) {
			continue
		}
		subject := l.hostName
		if l.shard >= 0 {
			subject = fmt.Sprintf("%s/%d", l.hostName, l.shard)
		}
		story = append([]string{fmt.Sprintf("%9.3f %-5s %s", l.at.Seconds(), subject, fmt.Sprintf(l.format, l.args...))}, story...)
	}
	return strings.Join(story, "\n")
}
