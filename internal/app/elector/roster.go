package elector

import (
	"context"
	"errors"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/elector/rules"
	"github.com/peerhq/peer/internal/base/retry"
)

// The roster is the list of an election's candidates, stored as a shared lock in Redis. Each
// candidate holds the lock, and stores a short text with it, its entry. The entry states the
// candidate's eligibility (its fitness to run workers). The roster also ensures that all candidates
// use the same number of shards.
const (
	// A shared lock's slots are its maximum number of holders. The roster has rosterSlots slots
	// plus one for each shard. All holders of a lock must request the same number of slots, so a
	// candidate with another number of shards is refused. rosterSlots is so large that the slots
	// never run out.
	rosterSlots = 1_000_000
	// The time between two reads of the roster is rosterInterval plus rosterIntervalPerCandidate
	// for each candidate, so that all candidates together read it at most 50 times a second.
	rosterInterval             = 2 * time.Second
	rosterIntervalPerCandidate = 20 * time.Millisecond
)

// ShardsOnRoster returns the number of shards on which the candidates of roster agree. It is 0 for a single leader, and
// without candidates.
func ShardsOnRoster(roster api.Lock) int {
	return min(max(roster.Slots-rosterSlots, 0), api.MaxShards)
}

// startEntryWriters starts the goroutines that keep this candidate's roster entry and priority request
// in Redis and the goroutine that reads the roster.
func (c *Candidate) startEntryWriters() {
	c.rosterWriter = &entryWriter{
		publish: func(ctx context.Context, text string) (Lock, error) {
			return c.cfg.Publisher.Publish(ctx, api.RosterLock(c.cfg.Name), c.node(), text, rosterSlots+c.cfg.Shards)
		},
		onPublished: func(text string) { c.enqueue(func(time.Time) { c.machine.OnRosterEntryWritten(text) }) },
		onError:     c.onRosterError,
		changed:     make(chan struct{}, 1),
	}
	lastError := "" // only priorityWriter's goroutine uses it
	c.priorityWriter = &entryWriter{
		publish: func(ctx context.Context, text string) (Lock, error) {
			return c.cfg.Publisher.Publish(ctx, api.RequestsLock(c.cfg.Name), c.node(), text, 0)
		},
		onPublished: func(string) { lastError = "" },
		onError: func(err error) {
			if reason := c.cfg.DescribeError(err); reason != lastError {
				lastError = reason
				c.enqueueNote(rules.None, "failed to publish this candidate's priority, so it has no effect; retrying: "+reason)
			}
		},
		changed: make(chan struct{}, 1),
	}
	c.goroutines.Go(func() { c.rosterWriter.run(c.ctx) })
	c.goroutines.Go(func() { c.priorityWriter.run(c.ctx) })
	c.goroutines.Go(c.watchRoster)
}

// onRosterError passes a failed write of the roster entry to the state machine, or ends the
// candidate if the error is permanent.
func (c *Candidate) onRosterError(err error) {
	if errors.Is(err, ErrSlotsDiffer) {
		if roster, err := c.readRoster(); err == nil && roster.Holder != nil {
			c.enqueue(func(time.Time) { c.machine.OnRosterRefused(roster.Slots-rosterSlots, roster.Holder.Node) })
		}
		return
	}
	if agentMayRestart(err) {
		return // the agent that relays the write is down; Redis itself may be fine
	}
	c.enqueue(func(time.Time) {
		transient := c.cfg.Retryable(err) || errors.Is(err, context.DeadlineExceeded)
		if !transient && c.machine.NeedsAgent() {
			c.beginShutdown(err)
			return
		}
		c.machine.OnRosterFailed(c.cfg.DescribeError(err))
	})
}

func (c *Candidate) readRoster() (api.Lock, error) {
	ctx, cancel := context.WithTimeout(c.ctx, publishTimeout)
	defer cancel()
	return c.cfg.Locker.Inspect(ctx, api.RosterLock(c.cfg.Name))
}

// watchRoster reads the roster periodically. The reads show whether this candidate reaches Redis,
// and whether gossip shows the other candidates that are listed there.
func (c *Candidate) watchRoster() {
	holders := 0
	for retry.Sleep(c.ctx, rosterInterval+time.Duration(holders)*rosterIntervalPerCandidate) {
		if c.node() == "" {
			continue // only an agent would pass the result on
		}
		roster, err := c.readRoster()
		if err != nil {
			c.rosterWriter.rewrite() // if the write fails too, onRosterError reports the cause
			continue
		}
		holders = len(roster.Holds())
		c.enqueue(func(now time.Time) { c.machine.OnRosterRead(now, roster) })
	}
}
