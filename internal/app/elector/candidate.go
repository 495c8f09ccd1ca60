package elector

import (
	"context"
	"errors"
	"math/rand/v2"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/elector/rules"
	"github.com/peerhq/peer/internal/app/jobs/recorder"
	"github.com/peerhq/peer/internal/base/retry"
	"github.com/peerhq/peer/lockclient"
)

// A Candidate takes part in one election. Its methods are safe for concurrent use.
type Candidate struct {
	cfg  Config
	plan atomic.Pointer[rules.Plan]
	done chan struct{}

	watchesSuspension atomic.Bool // see rules.Decision

	// events carries the results of background calls to the event loop in run.
	events     chan func(now time.Time)
	ctx        context.Context // cancelled when the event loop ends
	goroutines sync.WaitGroup

	// Only the event loop may use the fields below.
	machine                      *rules.StateMachine
	shards                       []shardResources
	rosterWriter, priorityWriter *entryWriter // they publish eligibility and priority; nil without a Publisher
	entryNode                    string       // the member name under which the entries were published
	lastDecision                 *rules.Decision
	rollout                      rollout
	shuttingDown                 bool
	err                          error // why the candidate ends; readable by others once done is closed
}

// Start makes this process a candidate, until Stop or an error ends it. Only the values of ctx are
// used, not its cancellation. Start fails with rules.ErrShardCount if gossip shows candidates with
// a different number of shards.
func Start(ctx context.Context, cfg Config) (*Candidate, error) {
	if len(api.RosterLock(cfg.Name)) > lockclient.MaxName {
		cfg.Publisher = nil
	}
	view := cfg.Announcer.Election()
	c := &Candidate{
		cfg:       cfg,
		entryNode: view.Node,
		done:      make(chan struct{}),
		events:    make(chan func(time.Time), 64),
		shards:    make([]shardResources, max(cfg.Shards, 1)),
		machine: rules.New(rules.Config{
			ID: cfg.ID, Shards: cfg.Shards, IgnoresDrain: cfg.IgnoresDrain, Service: cfg.Service, Semaphore: cfg.Semaphore,
			CanPublish: cfg.Publisher != nil, Priority: cfg.Priority, YieldInterval: cfg.YieldInterval, Random: rand.Float64,
		}, view),
	}
	if err := c.machine.CheckShardCount(); err != nil {
		cfg.Announcer.Close()
		return nil, err
	}
	c.plan.Store(c.machine.Plan())
	var stop context.CancelFunc
	c.ctx, stop = context.WithCancel(context.WithoutCancel(ctx))
	go c.run(stop)
	return c, nil
}

// node returns the name of this member, or "" without an agent. It changes if the agent returns
// under another name, as in a new container.
func (c *Candidate) node() string { return c.cfg.Announcer.Election().Node }

// Plan returns the current assignment of shards.
func (c *Candidate) Plan() *rules.Plan { return c.plan.Load() }

// Stop begins to shut the candidate down: its workers are taken out of load balancing and stopped,
// and then their locks are released. Wait then returns cause, unless a shutdown had already begun.
func (c *Candidate) Stop(cause error) { c.enqueue(func(time.Time) { c.beginShutdown(cause) }) }

// WithdrawInstances takes the workers out of load balancing, for a caller that is about to stop
// them itself. It returns when the agent has dropped their instances, or after
// rules.WithdrawTimeout.
func (c *Candidate) WithdrawInstances() {
	if !c.cfg.Service {
		return
	}
	c.enqueue(func(time.Time) { c.machine.StopAnnouncingShards() })
	inRotation := func(other api.Candidate) bool { return other.ID == c.cfg.ID && len(other.Owned) > 0 }
	ctx, cancel := context.WithTimeout(c.ctx, rules.WithdrawTimeout)
	defer cancel()
	for slices.ContainsFunc(c.cfg.Announcer.Election().Candidates, inRotation) {
		if !retry.Sleep(ctx, time.Millisecond) {
			return
		}
	}
}

// Done returns a channel that is closed when the candidate and all its goroutines have ended.
func (c *Candidate) Done() <-chan struct{} { return c.done }

// Wait waits until the candidate has ended, and returns why.
func (c *Candidate) Wait() error {
	<-c.done
	return c.err
}

// enqueue passes event to the event loop, which calls it. It drops event if the loop has ended.
func (c *Candidate) enqueue(event func(now time.Time)) {
	select {
	case c.events <- event:
	case <-c.ctx.Done():
	}
}

// beginShutdown starts the shutdown. The first cause wins.
func (c *Candidate) beginShutdown(cause error) {
	if !c.shuttingDown {
		c.shuttingDown = true
		c.err = cause
		c.machine.Leave()
	}
}

// run is the event loop: it steps the state machine after each event or timer, and applies the
// decision.
func (c *Candidate) run(stop context.CancelFunc) {
	defer close(c.done)
	defer c.goroutines.Wait()
	defer stop()
	if c.cfg.Publisher != nil {
		c.startEntryWriters()
	}
	if c.cfg.Suspension != nil {
		c.goroutines.Go(c.watchSuspension)
	}
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		d := c.machine.Step(time.Now())
		c.apply(d)
		if d.Done {
			return
		}
		timer.Stop()
		if !d.WakeAt.IsZero() {
			timer.Reset(time.Until(d.WakeAt))
		}
		select {
		case <-timer.C:
		case <-c.cfg.Announcer.Changed():
			c.readAgent(time.Now())
		case event := <-c.events:
			event(time.Now())
		}
		for range len(c.events) { // one step handles all queued events
			(<-c.events)(time.Now())
		}
	}
}

// readAgent passes the local agent's latest gossip view of the election, or its error, to the state
// machine.
func (c *Candidate) readAgent(now time.Time) {
	if c.shuttingDown && c.lastDecision.CandidacyWithdrawn {
		return
	}
	view := c.cfg.Announcer.Election()
	c.machine.OnView(view)
	if view.Node != c.entryNode && c.cfg.Publisher != nil {
		c.entryNode = view.Node
		c.rosterWriter.rewrite()
		c.priorityWriter.rewrite()
	}
	if err := c.cfg.Announcer.Err(); err != nil {
		c.machine.OnAgentLost(now, err.Error(), agentMayRestart(err))
	} else if err := c.machine.CheckShardCount(); err != nil {
		c.beginShutdown(err)
	}
}

// agentMayRestart reports whether err is an error that a restarting agent causes.
func agentMayRestart(err error) bool {
	if p, ok := errors.AsType[*api.Problem](err); ok {
		return p.Kind() == api.KindStopping || p.Kind() == api.KindNotJoined
	}
	_, unreachable := errors.AsType[*api.UnreachableError](err)
	return unreachable
}

// apply performs a decision of the state machine. It does not block.
func (c *Candidate) apply(d rules.Decision) {
	c.plan.Store(c.machine.Plan())
	c.announce(d)
	c.watchesSuspension.Store(d.WatchesSuspension)
	if c.cfg.Publisher != nil {
		c.rosterWriter.setText(d.RosterText)
		c.priorityWriter.setText(d.RequestText)
	}
	for _, a := range d.Actions {
		switch a.Kind {
		case rules.Acquire:
			c.acquire(a.Shard)
		case rules.Cancel:
			c.shards[a.Shard].cancel(context.Canceled)
		case rules.ReadQueue:
			c.startQueueRead(a.Shard, a.WithRoster)
		case rules.Start:
			c.startWorker(a.Shard)
		case rules.Stop:
			s := &c.shards[a.Shard]
			s.cancel(&StopError{Reason: a.Text, Restart: s.restarting, Hung: s.hung})
		case rules.Release:
			c.release(a.Shard)
		case rules.Notify:
			c.notify(a.Shard, a.Text, a.IsReleaseReason)
		}
	}
}

// announce updates the Announcer if the owned shards or the state have changed since
// the last decision.
func (c *Candidate) announce(d rules.Decision) {
	last := c.lastDecision
	c.lastDecision = &d
	switch {
	case last != nil && last.CandidacyWithdrawn:
	case d.CandidacyWithdrawn:
		c.cfg.Announcer.Close()
	case last == nil || !slices.Equal(d.OwnedShards, last.OwnedShards) || !reflect.DeepEqual(d.State, last.State):
		c.cfg.Announcer.Announce(d.OwnedShards, d.State)
	}
}

func (c *Candidate) notify(shard int, text string, isReleaseReason bool) {
	note := Note{Shard: shard, Text: text, IsReleaseReason: isReleaseReason}
	if shard != rules.None {
		note.LockName = c.lockName(shard)
	}
	c.cfg.Notify(note)
}

func (c *Candidate) lockName(shard int) string { return LockName(c.cfg.Name, c.cfg.Shards, shard) }

// A StopError is the cause with which a worker's context is cancelled when the candidate decides to
// stop the worker. It matches context.Canceled.
type StopError struct {
	Reason  string
	Restart bool // the worker starts again, so Config.Run must not release the lock
	Hung    bool // the health check has failed for too long, so the stop is unplanned
}

func (e *StopError) Error() string { return e.Reason }

// Is reports whether target is context.Canceled.
func (e *StopError) Is(target error) bool { return target == context.Canceled }

// Report returns the final report of the run that e has stopped. e may be nil.
func (e *StopError) Report() api.RunReport {
	report := api.RunReport{Outcome: api.RunYielded}
	switch {
	case e == nil:
	case e.Hung:
		report.Reason = recorder.ReasonHung
		report.StopCause = api.StopHung
	default:
		report.Reason = e.Reason
	}
	return report
}
