// Package recent remembers across a restart which services were in rotation, so that the new agent
// waits for those to return and fails other lookups at once. It also remembers that of this host's own
// instances, whose first probes the new agent's readiness waits for.
//
// What it stores is only a hint. It never makes an instance selectable, and if its file is missing
// or damaged, every service may return.
package recent

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/catalog"
	"github.com/peerhq/peer/agent/internal/sidefile"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/base/restart"
	"github.com/peerhq/peer/internal/base/retry"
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
	// readTimeout is short, because a hint is not worth delaying the agent's start.
	readTimeout = 250 * time.Millisecond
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

// A Tracker reads the previous agent's files, and keeps them up to date for the next agent.
type Tracker struct {
	services  ledger // of the whole cluster
	instances ledger // of this host
	catalog   Catalog
	cancel    context.CancelFunc
	running   sync.WaitGroup
}

// A ledger is one file, with what it held at the start and what has happened since.
type ledger struct {
	file     *sidefile.File[summary] // nil without a data directory
	previous summary                 // immutable; nil if unknown
	history  history
}

func openLedger(cfg Config, name, schema string) ledger {
	l := ledger{history: history{}}
	if cfg.DataDir != "" {
		l.file, l.previous = sidefile.Open[summary](sidefile.Config{
			Dir: cfg.DataDir, Name: name, Schema: schema, Field: "services", ReadTimeout: readTimeout, FS: cfg.FS, Logger: cfg.Logger,
		})
		l.history.observe(l.previous, time.Now())
	}
	return l
}

// store writes current, and the entries that left the rotation less than keep ago. It reports whether
// the file needed a write.
func (l ledger) store(current summary, keep time.Duration) bool {
	now := time.Now()
	l.history.observe(current, now)
	l.history.forget(now.Add(-keep))
	tried, _ := l.file.Store(l.history.summary()) // the next change tries again
	return tried
}

// Open reads what the previous agent has stored.
func Open(cfg Config) *Tracker {
	return &Tracker{
		services:  openLedger(cfg, "rotation.json", "peer.rotation/v1"),
		instances: openLedger(cfg, "local-rotation.json", "peer.local-rotation/v1"),
	}
}

// WasInRotation reports whether an instance of this host may have been in rotation before the restart.
// Releases up to v0.14.0 have recorded only its service. It is safe for concurrent use.
func (t *Tracker) WasInRotation(instance cluster.Service) bool {
	if t.instances.previous == nil {
		return t.MayReturn(api.NextQuery{Service: instance.Name})
	}
	return slices.Contains(t.instances.previous[instance.Name], instance.Key())
}

// MayReturn reports whether an instance that matches q may have been in rotation before the restart.
// It is safe for concurrent use.
func (t *Tracker) MayReturn(q api.NextQuery) bool {
	return t.services.previous == nil || t.services.previous.matches(q)
}

// WriteIsStuck reports whether a write of a file hangs. It is safe for concurrent use.
func (t *Tracker) WriteIsStuck() bool {
	return t.isStored() && (t.services.file.IsStuck() || t.instances.file.IsStuck())
}

func (t *Tracker) isStored() bool { return t.services.file != nil }

// Start follows c until Stop or Kill is called.
func (t *Tracker) Start(c Catalog) {
	ctx, cancel := context.WithCancel(context.Background())
	t.catalog = c
	t.cancel = cancel
	if t.isStored() {
		t.running.Go(func() { t.follow(ctx) })
	}
}

// Stop stores the services that are in rotation, or have left it so recently that they may be
// restarting too. It must be called before the agent withdraws its own services.
func (t *Tracker) Stop() {
	t.Kill()
	if t.isStored() {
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

// store updates the files from state, and keeps entries that left the rotation less than keep ago.
// It reports whether a file needed a write.
func (t *Tracker) store(state *catalog.State, keep time.Duration) (wrote bool) {
	if t.services.previous == nil && t.catalog.Settling() { // state may lack services that are about to return
		return false
	}
	wrote = t.services.store(summarize(state), keep)
	local := summarizeLocal(state)
	neverNeeded := len(local) == 0 && len(t.instances.history) == 0 && t.instances.previous == nil
	if !neverNeeded && t.instances.store(local, keep) {
		return true
	}
	return wrote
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
