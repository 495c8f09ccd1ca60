package rules

import (
	"fmt"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// A goal is a measured quantity with an upper limit. It is one row of the table that the test logs.
type goal struct {
	name  string
	limit float64
	unit  string
}

const (
	// settleTime is how long the election may take to become steady after a fault starts or ends.
	// By then a lost host's leases and posts have expired, and its shards have moved.
	settleTime = 2*simTTL + 10*time.Second
	resumeTime = simTTL + 5*time.Second
)

var (
	twoOwners                 = &goal{"two owners", 0, ""}
	fallingFence              = &goal{"a falling fence", 0, ""}
	twoCounts                 = &goal{"workers run with two different shard counts", 0, ""}
	groupEnded                = &goal{"a working candidate is stopped by a different shard count", 0, ""}
	outage                    = &goal{"downtime of a runnable shard after the failure is known", resumeTime.Seconds(), "s"}
	outageAfterRepair         = &goal{"downtime of a shard that had failed on a now repaired host", (shardBackoff.Max + 5*time.Second).Seconds(), "s"}
	outageLastResort          = &goal{"downtime of a shard that only an ineligible candidate can run", (AgentRestartGrace + resumeTime).Seconds(), "s"}
	misplaced                 = &goal{"an owner is drained or cannot be found, beside an eligible one", (AgentRestartGrace + resumeTime).Seconds(), "s"}
	bystanderStops            = &goal{"healthy workers stopped because of another shard's failure", 0, ""}
	steadyMoves               = &goal{"moves in a steady state, apart from trials", 0, ""}
	movesWithoutEligibilities = &goal{"moves of a shard in a minute, without roster or states", 6, ""}
	settlingMoves             = &goal{"further moves in a minute of a shard that has just failed", 3, ""}
	trialShards               = &goal{"shards that a failing host takes from healthy workers at a time", 1, ""}
	recovery                  = &goal{"the spread is uneven after all repairs, beyond the proofs", (trialBackoff.Max + time.Minute).Seconds(), "s"}
	silentStops               = &goal{"workers stopped without a reported reason", 0, ""}
	repeatedMessages          = &goal{"messages repeated in a steady state", 0, ""}
	busySteps                 = &goal{"steps in a row that ask for the next at once", 5, ""}

	goals = []*goal{
		twoOwners, fallingFence, twoCounts, groupEnded, outage, outageAfterRepair, outageLastResort, misplaced, bystanderStops,
		steadyMoves, movesWithoutEligibilities, settlingMoves, trialShards, recovery, silentStops, repeatedMessages, busySteps,
		unreportedStall, falseAlarm, falseAlarmWithoutFailure,
	}
)

// A violation records the first goal whose limit a run has exceeded.
type violation struct {
	goal  *goal
	shard int
	value float64
	at    time.Duration
}

// An invariantChecker observes the workers and knows the injected faults. It sees only the
// decisions of the Machines, not their state.
type invariantChecker struct {
	w         *world
	worst     map[*goal]float64
	violation *violation

	shards      []shardRecord
	candidates  map[*process]*candidateRecord
	verdicts    map[*host]*verdictRecord
	disturbed   time.Time     // the time of the last change that may move healthy workers
	recovered   bool          // all faults are over, and nothing may move any more
	longestLife time.Duration // the longest run of a worker that has failed
}

type shardRecord struct {
	worker *worker
	fence  uint64

	downSince      time.Time     // zero while the shard runs, or no host can run it
	downGoal       *goal         // the goal that bounds the current outage
	failures       map[*host]int // failures since the last healthy run or change of the faults
	misplacedSince time.Time
	failedAt       time.Time

	yielded   bool        // the last worker was stopped before it had failed
	takenFrom *worker     // the healthy worker that was stopped in a steady state, until the next starts
	forTrial  bool        // a previously failing host had requested the shard at that time
	onTrial   bool        // the worker is unhealthy, and a healthy one was stopped for it
	moves     []time.Time // the times of the moves in the last minute
}

type candidateRecord struct {
	failed         map[int]bool // shards that have failed here
	knowsHostFails bool         // all its workers have kept failing since the faults changed
	repaired       bool         // a worker fault has been repaired since a shard failed here
	seenMessages   map[Action]bool
	givesUp        map[int]bool
	busySteps      int
	failing        bool // the last decision announced the host as failing
}

func newInvariantChecker(w *world) *invariantChecker {
	j := &invariantChecker{w: w, worst: map[*goal]float64{}, candidates: map[*process]*candidateRecord{}, disturbed: w.now}
	j.verdicts = map[*host]*verdictRecord{}
	for range w.shards + 1 { // one extra for a candidate with a different number of shards
		j.shards = append(j.shards, shardRecord{failures: map[*host]int{}})
	}
	j.tick()
	return j
}

func (j *invariantChecker) tick() {
	j.observeAll()
	j.observeVerdicts()
	j.w.after(time.Second, j.tick)
}

func (j *invariantChecker) measure(g *goal, shard int, value float64) {
	if j.violation != nil {
		return
	}
	j.worst[g] = max(j.worst[g], value)
	if value > g.limit {
		j.violation = &violation{g, shard, value, j.w.now.Sub(simEpoch)}
	}
}

func (j *invariantChecker) recordFor(p *process) *candidateRecord {
	if j.candidates[p] == nil {
		j.candidates[p] = &candidateRecord{failed: map[int]bool{}, seenMessages: map[Action]bool{}, givesUp: map[int]bool{}}
	}
	return j.candidates[p]
}

func (j *invariantChecker) disturb()     { j.disturbed = j.w.now }
func (j *invariantChecker) steady() bool { return j.w.now.Sub(j.disturbed) >= settleTime }

// lacksEligibilities reports whether the candidates lack a way to learn each other's eligibility.
func (j *invariantChecker) lacksEligibilities() bool { return j.w.noPosts }

func (j *invariantChecker) faultsChanged(disturbs bool) {
	if disturbs {
		j.disturb()
	}
	for i := range j.shards {
		s := &j.shards[i]
		s.downSince = time.Time{}
		s.misplacedSince = time.Time{}
		s.onTrial = false
		clear(s.failures)
	}
	for _, c := range j.candidates {
		clear(c.seenMessages)
		c.knowsHostFails = false
	}
	j.observeAll()
}

func (j *invariantChecker) onWorkersRepaired() {
	for _, c := range j.candidates {
		c.repaired = len(c.failed) > 0
	}
}

// canRun reports whether the candidate on h could run the shard.
func (j *invariantChecker) canRun(h *host, shard int) bool {
	p := h.process
	return p != nil && p.shardCount == j.w.shards && !p.machine.leaving && !h.noRedis && j.w.failsAfter(h, shard) == 0
}

// reachesMajority reports whether h can gossip with a majority of the hosts.
func (j *invariantChecker) reachesMajority(h *host) bool {
	return 2*j.reachableHosts(h) > j.w.hostCount
}

func (j *invariantChecker) reachableHosts(h *host) int {
	n := 0
	for _, other := range j.w.allHosts {
		if canGossip(h, other) && other.process != nil && !other.noRedis {
			n++
		}
	}
	return n
}

func (j *invariantChecker) eligible(h *host) bool {
	return !j.w.announced || (!h.drained && j.reachesMajority(h))
}

// outOfPlace reports whether h should hand its shards over to an eligible host.
func (j *invariantChecker) outOfPlace(h *host) bool {
	switch {
	case !j.w.announced || h.noRedis:
		return false
	case !j.reachesMajority(h):
		return j.w.service
	}
	return h.drained
}

// outageGoal returns the goal that bounds an outage of a shard, or nil if it cannot run.
func (j *invariantChecker) outageGoal(shard int) *goal {
	if j.w.redis.rosterConflict(j.w.shards) != nil {
		return nil // a different shard count was registered first
	}
	var g *goal
	for _, h := range j.w.allHosts {
		switch {
		case !j.canRun(h, shard):
		case j.recordFor(h.process).failed[shard]:
			g = outageAfterRepair
		case j.eligible(h):
			return outage
		case g == nil:
			g = outageLastResort
		}
	}
	return g
}

func (j *invariantChecker) observeAll() {
	for shard := range max(j.w.shards, 1) {
		j.observe(shard)
	}
}

// observe measures how long a shard has been down or on the wrong host.
func (j *invariantChecker) observe(shard int) {
	if shard >= max(j.w.shards, 1) {
		return
	}
	s := &j.shards[shard]
	now := j.w.now
	if !s.downSince.IsZero() {
		j.measure(s.downGoal, shard, now.Sub(s.downSince).Seconds())
	}
	k := s.worker
	runs := k != nil && !k.stopping
	// A host is known to be failing once a worker has failed there twice.
	knownToFail := runs && k.unhealthy && s.failures[k.process.host] >= failureThreshold
	var g *goal
	if !runs || knownToFail {
		g = j.outageGoal(shard)
	}
	switch {
	case g == nil:
		s.downSince = time.Time{}
	case s.downSince.IsZero() || g != s.downGoal:
		s.downSince = now
	}
	s.downGoal = g

	better := func(h *host) bool {
		return j.canRun(h, shard) && j.eligible(h) && !j.recordFor(h.process).repaired && !j.recordFor(h.process).failed[shard]
	}
	switch {
	case !runs || j.lacksEligibilities() || !j.outOfPlace(k.process.host) || !slices.ContainsFunc(j.w.allHosts, better):
		s.misplacedSince = time.Time{}
	case s.misplacedSince.IsZero():
		s.misplacedSince = now
	default:
		j.measure(misplaced, shard, now.Sub(s.misplacedSince).Seconds())
	}
}

func (j *invariantChecker) onWorkerStarted(k *worker) {
	s := &j.shards[k.shard]
	for i := range j.shards {
		if other := j.shards[i].worker; other != nil && other.process.shardCount != k.process.shardCount {
			j.measure(twoCounts, None, 1)
		}
	}
	if s.worker != nil {
		j.measure(twoOwners, k.shard, 1)
	}
	if k.fence < s.fence {
		j.measure(fallingFence, k.shard, 1)
	}
	if s.worker == nil || s.worker.process != k.process {
		s.onTrial = s.onTrial && k.unhealthy && k.fence == s.fence
	}
	s.worker = k
	s.fence = k.fence
	if !k.unhealthy {
		clear(s.failures)
		for _, v := range j.verdicts { // the worker may be gone before the next observation
			delete(v.still, k.shard)
		}
	}
	trial := k.process.decision.State.Trial
	if s.yielded || k.process.host.priority > 0 || (trial != nil && *trial == k.shard) { // a host that is tried again has one more chance
		s.failures[k.process.host] = min(s.failures[k.process.host], failureThreshold-1)
	}
	s.yielded = false
	judgeMove := func() {
		if s.takenFrom != nil && j.steady() {
			j.checkMove(k)
		}
		s.takenFrom = nil
	}
	if k.unhealthy || j.lacksEligibilities() || !j.anyFailed() {
		judgeMove()
	} else if s.takenFrom != nil {
		// While a shard moves to a host for a trial, a candidate that is ahead in the queue may
		// hold it for one gossip round.
		j.w.after(time.Second, func() {
			if s.worker == k && !k.stopping {
				judgeMove()
			}
		})
	}
	j.observe(k.shard)
}

// checkMove checks that there was a valid reason to replace a healthy worker with k while the
// election was steady.
func (j *invariantChecker) checkMove(k *worker) {
	s := &j.shards[k.shard]
	c := j.recordFor(k.process)
	switch {
	case j.recovered:
		j.measure(steadyMoves, k.shard, 1)
	case j.lacksEligibilities():
		j.countMove(movesWithoutEligibilities, k.shard)
	case k.unhealthy && len(c.failed) > 0:
		s.onTrial = true
		j.countTrials(k.process)
	case s.forTrial: // a candidate that is ahead in the queue and unaware of the trial keeps the shard
	case c.repaired: // a repaired host gets its share back
	case j.w.now.Sub(s.failedAt) < settleTime:
		j.countMove(settlingMoves, k.shard)
	case j.anyFailed():
		j.measure(bystanderStops, None, 1)
	default:
		j.measure(steadyMoves, k.shard, 1)
	}
}

// countMove measures the moves of a shard in the last minute.
func (j *invariantChecker) countMove(g *goal, shard int) {
	s := &j.shards[shard]
	s.moves = slices.DeleteFunc(append(s.moves, j.w.now), func(t time.Time) bool { return j.w.now.Sub(t) > time.Minute })
	j.measure(g, shard, float64(len(s.moves)))
}

func (j *invariantChecker) countTrials(p *process) {
	if j.w.failsAfter(p.host, None) == 0 || !j.recordFor(p).knowsHostFails {
		return // only single shards fail there, or the fault is new
	}
	trials := 0
	for _, s := range j.shards {
		if s.onTrial && s.worker != nil && s.worker.process == p && !s.worker.stopping {
			trials++
		}
	}
	j.measure(trialShards, None, float64(trials))
}

func (j *invariantChecker) anyFailed() bool {
	return slices.ContainsFunc(j.w.allHosts, func(h *host) bool { return h.process != nil && len(j.recordFor(h.process).failed) > 0 })
}

func (j *invariantChecker) onWorkerStopped(k *worker, reason string) {
	c := j.recordFor(k.process)
	if reason == "" || !c.givesUp[k.shard] {
		j.measure(silentStops, k.shard, 1)
	}
	delete(c.givesUp, k.shard)
	j.shards[k.shard].yielded = !k.failed
	if !k.unhealthy && j.steady() {
		j.shards[k.shard].takenFrom = k
		j.shards[k.shard].forTrial = slices.ContainsFunc(j.w.allHosts, func(h *host) bool {
			p := h.process
			return p != nil && len(j.recordFor(p).failed) > 0 && p.decision.State.Trial != nil && *p.decision.State.Trial == k.shard
		})
	}
}

func (j *invariantChecker) onWorkerFailed(k *worker) {
	j.shards[k.shard].failures[k.process.host]++
	j.recordFor(k.process).failed[k.shard] = true
	j.shards[k.shard].failedAt = j.w.now
	works := func(other *worker) bool { return other != nil && other != k && !other.stopping }
	certain := k.process.host.hangs || j.shards[k.shard].failures[k.process.host] >= failureThreshold
	if certain && !slices.ContainsFunc(k.process.workers, works) {
		j.recordFor(k.process).knowsHostFails = true
	}
	k.failed = true
	j.longestLife = max(j.longestLife, j.w.now.Sub(k.started))
}

func (j *invariantChecker) onWorkerEnded(k *worker) {
	j.shards[k.shard].worker = nil
	j.observe(k.shard)
}

func (j *invariantChecker) onCountError(p *process, err error) {
	j.w.log(p.host.name, None, "%q", err)
	if len(p.decision.OwnedShards) > 0 {
		j.measure(groupEnded, None, 1)
	}
}

// onMessage requires that a message is not repeated, unless it is about a worker that has failed
// again.
func (j *invariantChecker) onMessage(p *process, a Action) {
	c := j.recordFor(p)
	if a.IsReleaseReason {
		c.givesUp[a.Shard] = true
	}
	hasNews := !j.recovered && (j.anyFailed() || j.lacksEligibilities())
	if !j.steady() || hasNews {
		return
	}
	if c.seenMessages[a] || j.recovered {
		j.measure(repeatedMessages, a.Shard, 1)
	}
	c.seenMessages[a] = true
}

func (j *invariantChecker) onStep(p *process) {
	c := j.recordFor(p)
	failing := p.decision.State.Ineligible == api.IneligibleFailing
	if c.failing && !failing && c.repaired && !j.recovered && j.w.failsAfter(p.host, None) == 0 {
		j.disturb() // a repaired host is back, which changes all shares
	}
	c.failing = failing
	if wake := p.decision.WakeAt; wake.IsZero() || wake.After(j.w.now) {
		c.busySteps = 0
		return
	}
	if len(p.decision.Actions) == 0 {
		c.busySteps++
	}
	j.measure(busySteps, None, float64(c.busySteps))
}

// settled reports whether all candidates are eligible and all shards are on the right hosts.
func (j *invariantChecker) settled() bool {
	var counts []int
	total := 0
	highest := slices.Max(append([]int{0}, j.w.priorities...))
	for _, h := range j.w.allHosts {
		if h.process == nil {
			return false
		}
		d := h.process.decision
		outranked := len(d.OwnedShards) > 0 && h.priority < highest
		if d.State.Ineligible != "" || outranked {
			return false
		}
		counts = append(counts, len(d.OwnedShards))
		total += len(d.OwnedShards)
	}
	return total == max(j.w.shards, 1) && slices.Max(counts)-slices.Min(counts) <= 1
}

// proofTime is how long a worker may have to run to show that its host has recovered.
func (j *invariantChecker) proofTime() time.Duration { return min(2*j.longestLife, maxTimeToStable) }

// awaitRecovery requires that the election converges after the last repair, and then stays
// unchanged.
func (j *invariantChecker) awaitRecovery() {
	repaired := j.w.now
	j.w.run(settleTime)
	proofs := j.proofTime()
	for stable := 0; stable < 3 && j.violation == nil; {
		stable++
		if !j.settled() {
			stable = 0
			j.measure(recovery, None, (j.w.now.Sub(repaired) - proofs).Seconds())
		}
		j.w.run(5 * time.Second)
	}
	j.recovered = true
	j.w.run(2 * time.Minute)
}

func (m *violation) String() string {
	return fmt.Sprintf("%s: %.4g%s at %.3f, want at most %g%s", m.goal.name, m.value, m.goal.unit, m.at.Seconds(), m.goal.limit, m.goal.unit)
}
