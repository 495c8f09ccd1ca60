package elector

import (
	"context"
	"errors"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/elector/rules"
	"github.com/peerhq/peer/internal/retry"
)

const (
	// rosterSlots plus the number of shards is the number of slots of the roster. Redis refuses a
	// holder with another number, and no election has so many candidates that one would wait.
	rosterSlots = 1_000_000
	// The roster is read each rosterInterval plus rosterPerHolder for each candidate, so that all
	// together read at most 50 rosters a second.
	rosterInterval  = 2 * time.Second
	rosterPerHolder = 20 * time.Millisecond
)

// IsLeaderRoster reports whether roster is that of an election without shards.
func IsLeaderRoster(roster api.Lock) bool { return roster.Slots == rosterSlots }

func (c *Candidate) startPosters() {
	c.rosterPoster = &poster{
		post: func(ctx context.Context, text string) (Lock, error) {
			return c.cfg.Board.Post(ctx, api.RosterLock(c.cfg.Name), c.node, text, rosterSlots+c.cfg.Shards)
		},
		onPosted: func(text string) { c.enqueue(func(time.Time) { c.machine.Posted(text) }) },
		onError:  c.onRosterError,
		changed:  make(chan struct{}, 1),
	}
	lastError := "" // only the poster's goroutine uses it
	c.requestPoster = &poster{
		post: func(ctx context.Context, text string) (Lock, error) {
			return c.cfg.Board.Post(ctx, api.RequestsLock(c.cfg.Name), c.node, text, 0)
		},
		onPosted: func(string) { lastError = "" },
		onError: func(err error) {
			if reason := c.cfg.Describe(err); reason != lastError {
				lastError = reason
				c.enqueueNote(rules.None, "its priority has no effect, retrying: "+reason)
			}
		},
		changed: make(chan struct{}, 1),
	}
	c.goroutines.Go(func() { c.rosterPoster.run(c.ctx) })
	c.goroutines.Go(func() { c.requestPoster.run(c.ctx) })
	if c.cfg.Announcer != nil {
		c.goroutines.Go(c.watchRoster)
	}
}

// onRosterError reports why the roster has not taken a post.
func (c *Candidate) onRosterError(err error) {
	if errors.Is(err, ErrSlotsDiffer) {
		if roster, err := c.readRoster(); err == nil && roster.Holder != nil {
			c.enqueue(func(time.Time) { c.machine.PostRefused(roster.Slots-rosterSlots, roster.Holder.Node) })
		}
		return
	}
	if c.cfg.Announcer != nil && agentMayRestart(err) {
		return // the post went through the agent, whose absence says nothing about Redis
	}
	c.enqueue(func(time.Time) {
		transient := c.cfg.Retryable(err) || errors.Is(err, context.DeadlineExceeded)
		if !transient && c.cfg.Announcer != nil {
			c.end(err)
			return
		}
		c.machine.PostFailed(c.cfg.Describe(err))
	})
}

func (c *Candidate) readRoster() (api.Lock, error) {
	ctx, cancel := context.WithTimeout(c.ctx, postTimeout)
	defer cancel()
	return c.cfg.Locker.Inspect(ctx, api.RosterLock(c.cfg.Name))
}

// watchRoster reads the roster at intervals. That tells whether this candidate reaches Redis, and
// whether gossip shows the others that do.
func (c *Candidate) watchRoster() {
	holders := 0
	for retry.Sleep(c.ctx, rosterInterval+time.Duration(holders)*rosterPerHolder) {
		roster, err := c.readRoster()
		if err != nil {
			c.rosterPoster.repost() // if that fails too, it says why
			continue
		}
		holders = len(roster.Holds())
		c.enqueue(func(now time.Time) { c.machine.RosterRead(now, roster) })
	}
}
