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
	"github.com/peerhq/peer/internal/elector/rules"
	"github.com/peerhq/peer/internal/retry"
	"github.com/peerhq/peer/lockclient"
)

// A Candidate takes part in one election. Its methods are safe for concurrent use.
type Candidate struct {
	cfg  Config
	node string // this member; empty in a plain election
	plan atomic.Pointer[rules.Plan]
	done chan struct{}

	// events are results of calls. Each is run by the loop, which alone may use the fields
	// from machine on.
	events     chan func(now time.Time)
	ctx        context.Context // ends with the loop
	goroutines sync.WaitGroup

	machine                     *rules.Machine
	shards                      []shardResources
	rosterPoster, requestPoster *poster // nil without a Board
	lastDecision                *rules.Decision
	rollout                     rollout
	ending                      bool
	err                         error // why it ends; others may read it when done is closed
}

// Start makes this process a candidate, until Stop or an error ends it. Of ctx only the values
// count. Start fails with rules.ErrShardCount if gossip shows another number of shards.
func Start(ctx context.Context, cfg Config) (*Candidate, error) {
	if len(api.RosterLock(cfg.Name)) > lockclient.MaxName {
		cfg.Board = nil
	}
	var view api.Election
	if cfg.Announcer != nil {
		view = cfg.Announcer.Election()
	}
	c := &Candidate{
		cfg:    cfg,
		node:   view.Node,
		done:   make(chan struct{}),
		events: make(chan func(time.Time), 64),
		shards: make([]shardResources, max(cfg.Shards, 1)),
		machine: rules.New(rules.Config{
			ID: cfg.ID, Shards: cfg.Shards, Announced: cfg.Announcer != nil, Service: cfg.Service, Semaphore: cfg.Semaphore,
			Posts: cfg.Board != nil, Priority: cfg.Priority, YieldGap: cfg.YieldGap, Random: rand.Float64,
		}, view),
	}
	if err := c.machine.CountError(); err != nil {
		cfg.Announcer.Close()
		return nil, err
	}
	c.plan.Store(c.machine.Plan())
	var stop context.CancelFunc
	c.ctx, stop = context.WithCancel(context.WithoutCancel(ctx))
	go c.run(stop)
	return c, nil
}

// Plan returns the present plan.
func (c *Candidate) Plan() *rules.Plan { return c.plan.Load() }

// Stop begins to end the candidate: its workers are taken out of rotation and stopped, and then
// their locks are released. Wait returns cause, unless the candidate was ending already.
func (c *Candidate) Stop(cause error) { c.enqueue(func(time.Time) { c.end(cause) }) }

// Retire takes the workers out of rotation, for a caller that is about to stop them itself. It
// returns when the agent has dropped their instances, or after rules.WithdrawWithin.
func (c *Candidate) Retire() {
	if !c.cfg.Service {
		return
	}
	c.enqueue(func(time.Time) { c.machine.Retire() })
	inRotation := func(other api.Candidate) bool { return other.ID == c.cfg.ID && len(other.Owned) > 0 }
	ctx, cancel := context.WithTimeout(c.ctx, rules.WithdrawWithin)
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

// enqueue has the loop run event. It drops event if the loop has ended.
func (c *Candidate) enqueue(event func(now time.Time)) {
	select {
	case c.events <- event:
	case <-c.ctx.Done():
	}
}

func (c *Candidate) end(cause error) {
	if !c.ending {
		c.ending = true
		c.err = cause
		c.machine.Leave()
	}
}

func (c *Candidate) run(stop context.CancelFunc) {
	defer close(c.done)
	defer c.goroutines.Wait()
	defer stop()
	var changed <-chan struct{}
	if c.cfg.Announcer != nil {
		changed = c.cfg.Announcer.Changed()
	}
	if c.cfg.Board != nil {
		c.startPosters()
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
		if !d.Wake.IsZero() {
			timer.Reset(time.Until(d.Wake))
		}
		select {
		case <-timer.C:
		case <-changed:
			c.readAgent(time.Now())
		case event := <-c.events:
			event(time.Now())
		}
		for range len(c.events) { // one step serves all that have come
			(<-c.events)(time.Now())
		}
	}
}

func (c *Candidate) readAgent(now time.Time) {
	if c.ending && c.lastDecision.Withdrawn {
		return
	}
	c.machine.View(c.cfg.Announcer.Election())
	if err := c.cfg.Announcer.Err(); err != nil {
		c.machine.AgentLost(now, err.Error(), agentMayRestart(err))
	} else if err := c.machine.CountError(); err != nil {
		c.end(err)
	}
}

// agentMayRestart reports whether err is one that an agent causes while it restarts.
func agentMayRestart(err error) bool {
	if p, ok := errors.AsType[*api.Problem](err); ok {
		return p.Kind() == api.KindStopping || p.Kind() == api.KindNotJoined
	}
	_, unreachable := errors.AsType[*api.UnreachableError](err)
	return unreachable
}

func (c *Candidate) apply(d rules.Decision) {
	c.plan.Store(c.machine.Plan())
	c.announce(d)
	if c.cfg.Board != nil {
		c.rosterPoster.setText(d.Roster)
		c.requestPoster.setText(d.Request)
	}
	for _, a := range d.Actions {
		switch a.Kind {
		case rules.Acquire:
			c.acquire(a.Shard)
		case rules.Cancel:
			c.shards[a.Shard].cancel(context.Canceled)
		case rules.Look:
			c.startQueueRead(a.Shard, a.WithRoster)
		case rules.Start:
			c.startWorker(a.Shard)
		case rules.Stop:
			s := &c.shards[a.Shard]
			s.cancel(&StopError{Reason: a.Text, Restart: s.restarting, Hung: s.hung})
		case rules.Release:
			c.release(a.Shard)
		case rules.Tell:
			c.notify(a.Shard, a.Text, a.GivesUp)
		}
	}
}

// announce passes on what has changed since the last decision.
func (c *Candidate) announce(d rules.Decision) {
	last := c.lastDecision
	c.lastDecision = &d
	switch {
	case c.cfg.Announcer == nil, last != nil && last.Withdrawn:
	case d.Withdrawn:
		c.cfg.Announcer.Close()
	case last == nil || !slices.Equal(d.Claims, last.Claims) || !reflect.DeepEqual(d.State, last.State):
		c.cfg.Announcer.Announce(d.Claims, d.State)
	}
}

func (c *Candidate) notify(shard int, text string, givesUp bool) {
	note := Note{Shard: shard, Text: text, GivesUp: givesUp}
	if shard != rules.None {
		note.Lock = c.lockName(shard)
	}
	c.cfg.Notify(note)
}

func (c *Candidate) lockName(shard int) string { return LockName(c.cfg.Name, c.cfg.Shards, shard) }

// A StopError is the cause with which the context of a worker ends when the rules stop it. It
// matches context.Canceled.
type StopError struct {
	Reason  string
	Restart bool // the worker starts again, so Config.Run must not release the lock
	Hung    bool // its check has not passed for too long, so the stop is not a planned one
}

func (e *StopError) Error() string { return e.Reason }

// Is reports whether target is context.Canceled.
func (e *StopError) Is(target error) bool { return target == context.Canceled }
