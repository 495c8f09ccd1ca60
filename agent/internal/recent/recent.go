// Package recent remembers across a restart which services were in rotation, so that the new agent
// waits for those to return and fails other lookups at once.
//
// What it stores is only a hint. It never makes an instance selectable, and if its file is missing
// or damaged, every service may return.
package recent

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/catalog"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/restart"
	"github.com/peerhq/peer/internal/retry"
)

const (
	// retention is how long a service stays in the file after it has left the rotation, so that a
	// service that comes and goes causes no writes.
	retention = time.Minute
	// samplePause combines changes that come together.
	samplePause = time.Second
	// The changes of a deployment are stored promptly, and constant changes once a minute.
	writeBurst    = 10
	writeInterval = time.Minute
)

// Config connects a Tracker to its agent.
type Config struct {
	DataDir string     // if empty, nothing is stored
	FS      cluster.FS // default: the disk
	Logger  hclog.Logger
}

// Catalog is the part of [catalog.Catalog] that a Tracker follows.
type Catalog interface {
	State() *catalog.State
	ServicesChanged(ctx context.Context, name string, index uint64) error
	Settling() bool
}

// A Tracker reads the previous agent's file, and keeps it up to date for the next agent.
type Tracker struct {
	file     *file   // nil without a data directory
	previous summary // immutable; nil if unknown
	history  history
	catalog  Catalog
	cancel   context.CancelFunc
	running  sync.WaitGroup
}

// Open reads what the previous agent has stored.
func Open(cfg Config) *Tracker {
	t := &Tracker{history: history{}}
	if cfg.DataDir != "" {
		t.file = newFile(cfg)
		t.previous = t.file.read()
		t.history.observe(t.previous, time.Now())
	}
	return t
}

// MayReturn reports whether an instance that matches q may have been in rotation before the restart.
// It is safe for concurrent use.
func (t *Tracker) MayReturn(q api.NextQuery) bool {
	return t.previous == nil || t.previous.matches(q)
}

// WriteIsStuck reports whether a write of the file hangs. It is safe for concurrent use.
func (t *Tracker) WriteIsStuck() bool { return t.file != nil && t.file.queue.IsStuck() }

// Start follows c until Stop or Kill is called.
func (t *Tracker) Start(c Catalog) {
	ctx, cancel := context.WithCancel(context.Background())
	t.catalog = c
	t.cancel = cancel
	if t.file != nil {
		t.running.Go(func() { t.follow(ctx) })
	}
}

// Stop stores the services that are in rotation, or have left it so recently that they may be
// restarting too. It must be called before the agent withdraws its own services.
func (t *Tracker) Stop() {
	t.Kill()
	if t.file != nil {
		t.store(t.catalog.State(), restart.AgentWindow)
	}
}

// Kill stops t without a final write.
func (t *Tracker) Kill() {
	t.cancel()
	t.running.Wait()
}

func (t *Tracker) follow(ctx context.Context) {
	var budget writeBudget
	for retry.Sleep(ctx, max(samplePause, budget.wait(time.Now()))) {
		settling := t.catalog.Settling()
		state := t.catalog.State()
		if t.store(state, retention) {
			budget.spend(time.Now())
		}
		if !settling {
			idle, cancel := context.WithTimeout(ctx, retention)
			_ = t.catalog.ServicesChanged(idle, "", state.Index) // a timeout lets old entries expire
			cancel()
		}
	}
}

// store updates the file from state, and keeps entries that left the rotation less than keep ago.
// It reports whether the file needed a write.
func (t *Tracker) store(state *catalog.State, keep time.Duration) bool {
	if t.previous == nil && t.catalog.Settling() { // state may lack services that are about to return
		return false
	}
	now := time.Now()
	t.history.observe(summarize(state), now)
	t.history.forget(now.Add(-keep))
	return t.file.write(t.history.summary())
}

// writeBudget is a token bucket. The zero value is full.
type writeBudget struct{ fullAt time.Time }

func (b *writeBudget) spend(now time.Time) {
	b.fullAt = now.Add(max(b.fullAt.Sub(now), 0) + writeInterval)
}

// wait returns the time until the next write is allowed, which is negative if it is allowed already.
func (b *writeBudget) wait(now time.Time) time.Duration {
	return max(b.fullAt.Sub(now), 0) - (writeBurst-1)*writeInterval
}
