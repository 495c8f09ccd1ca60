package balance

import (
	"context"
	"fmt"
	"iter"
	"sync"
	"sync/atomic"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/base/naming"
	"github.com/peerhq/peer/selector"
)

// Watch follows a service and picks its live peers. It keeps a [View], a snapshot of the
// peers that it long-polls from the local agent.
//
// All methods may be called from any
// goroutine. Picking a peer takes no lock and sends no request. A Watch has up to four
// goroutines, which Close stops.
type Watch struct {
	cfg         Config
	client      *api.Client
	ownsClient  bool                   // Close closes client
	selectorCfg selector.Config[*Peer] // the configuration that peers was created with
	peers       *selector.Selector[*Peer]
	hedging     hedgePolicy

	inFlight *inFlight                     // requests in progress, to cancel those to a dead host
	owners   atomic.Pointer[owners]        // the owner of each shard; nil unless keys go to the owners of shards
	updated  atomic.Pointer[chan struct{}] // closed and replaced after each view

	view  atomic.Pointer[View] // never nil
	ready chan struct{}        // closed with the first view

	cancel  context.CancelCauseFunc
	ctx     context.Context // done when Close begins
	running sync.WaitGroup
}

// Start returns a Watch that follows the service in cfg. The error says what is wrong
// with cfg. Start does not wait for the agent, and succeeds even if the agent is down.
// Until the agent answers there are no peers, and View.Err says why. Ready, NextWait and
// Transport wait for the agent's first answer.
func Start(cfg Config) (*Watch, error) {
	cfg = cfg.withDefaults()
	if err := cfg.validate(); err != nil {
		return nil, fmt.Errorf("start watch: %w", err)
	}
	if cfg.Client != nil && cfg.Agent != "" {
		naming.WarnIgnored(nil, "Config.Agent", "beside Config.Client")
	}
	w := &Watch{cfg: cfg, client: cfg.Client, ready: make(chan struct{}), inFlight: newInFlight()}
	if w.client == nil {
		c, err := api.NewClientFromEnv(cfg.Agent)
		if err != nil {
			return nil, fmt.Errorf("start watch: %w", err)
		}
		w.client = c
		w.ownsClient = true
	}
	w.selectorCfg = cfg.selectorConfig()
	w.peers = selector.New(w.selectorCfg)
	w.view.Store(&View{Service: cfg.Service})
	w.updated.Store(new(make(chan struct{})))
	if cfg.Policy == Owner {
		w.owners.Store(newOwners(nil, nil))
	}
	w.ctx, w.cancel = context.WithCancelCause(context.Background())
	w.running.Go(func() { w.follow(w.ctx) })
	if cfg.Service != "" {
		w.running.Go(func() { w.reportOutcomes(w.ctx) })
		w.running.Go(func() { w.inFlight.run(w.ctx) })
	}
	if cfg.Service != "" && (cfg.Policy == selector.LeastLoaded || cfg.Policy == selector.Fastest) {
		w.running.Go(func() { w.pollLoads(w.ctx) })
	}
	return w, nil
}

// selectorConfig returns the configuration of the selector.
func (c Config) selectorConfig() selector.Config[*Peer] {
	s := selector.Config[*Peer]{
		ID:       (*Peer).id,
		Seed:     c.Seed,
		Policy:   c.Policy,
		Overflow: c.Overflow,
		Weight:   func(p *Peer) int { return max(p.Weight, 1) },
		Standby:  (*Peer).hasWarning,
		RTT: func(p *Peer) time.Duration {
			if p.Self {
				return 1 // 1 ns, the shortest possible time; 0 would mean unknown
			}
			return p.RTT
		},
		// A new instance may have cold caches, or may be back from an ejection for errors.
		SlowStart: 5 * time.Second,
	}
	if c.ZoneTag != "" {
		// The selector only needs to know whether a peer is in this program's zone.
		s.Home = "home"
		s.Zone = func(p *Peer) string {
			if p.inHomeZone {
				return "home"
			}
			return "away"
		}
	}
	if c.Tune != nil {
		c.Tune(&s)
	}
	return s
}

// Close stops the Watch and returns when its goroutines have ended. The last view can
// still be used.
func (w *Watch) Close() {
	w.cancel(ErrClosed)
	w.running.Wait()
	if w.ownsClient {
		w.client.Close()
	}
}

// View returns the current view.
func (w *Watch) View() View { return *w.view.Load() }

// Ready waits for the first view, which may have no peers. If ctx is done first, the
// error is a *NoPeersError that says what is wrong with the agent.
func (w *Watch) Ready(ctx context.Context) error {
	select {
	case <-w.ready:
		return nil
	case <-ctx.Done():
		return w.noPeersError(fmt.Errorf("%w: %w", selector.ErrNoPeers, context.Cause(ctx)))
	case <-w.ctx.Done():
		return w.noPeersError(fmt.Errorf("%w: %w", selector.ErrNoPeers, ErrClosed))
	}
}

// Next picks the next peer, and never waits. If there is none, as right after Start, the
// error is a *NoPeersError.
func (w *Watch) Next() (*Peer, error) {
	p, err := w.peers.Next()
	if err != nil {
		err = w.noPeersError(err)
	}
	return p, err
}

// NextFor is like Next, for a key under the policy ByKey or Owner. For a sharded service, both
// pick the owner of the key's shard.
func (w *Watch) NextFor(key string) (p *Peer, err error) {
	s, err := w.selectorFor(key)
	if err == nil {
		p, err = s.NextFor(key)
	}
	if err != nil {
		err = w.noPeersError(err)
	}
	return p, err
}

// NextWait is like Next, but waits until there is a peer. If ctx is done or the Watch is
// closed first, the error is a *NoPeersError that unwraps to the cause.
func (w *Watch) NextWait(ctx context.Context) (*Peer, error) {
	p, err := w.Next()
	if err == nil || w.cfg.Policy == Owner {
		return p, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stop := context.AfterFunc(w.ctx, func() { cancel(ErrClosed) })
	defer stop()
	p, err = w.peers.NextWait(ctx)
	if err != nil {
		err = w.noPeersError(err)
	}
	return p, err
}

// Take picks a peer and counts a request as in flight to it, until the caller calls Done or
// Cancel on the result. To exclude a peer, put its Peer.Name into want.Exclude. If its Peer.ID
// differs from the name of the service, use Name + "/" + ID.
func (w *Watch) Take(want selector.Want) (t selector.Turn[*Peer], err error) {
	s, err := w.selectorFor(want.Key)
	if err == nil {
		t, err = s.Take(want)
	}
	if err != nil {
		err = w.noPeersError(err)
	}
	return t, err
}

// selectorFor returns the selector that picks for key.
func (w *Watch) selectorFor(key string) (*selector.Selector[*Peer], error) {
	table := w.owners.Load()
	takesTurns := key == "" && w.cfg.Policy != Owner
	if table == nil || takesTurns {
		return w.peers, nil
	}
	return table.selectorFor(key)
}

// All returns a sequence of all peers in the order in which to try them. Each range over
// it advances the rotation by one pick.
func (w *Watch) All() iter.Seq[*Peer] { return w.peers.All() }

// Report reports the result of a request to p. After a failure p is avoided for a while,
// if there are others.
func (w *Watch) Report(p *Peer, err error, latency time.Duration) { w.peers.Report(p, err, latency) }

// Explain returns the state of every peer in the rotation. It does not advance the rotation. If
// want.Key belongs to a shard, the result has only the owner of that shard, if there is one.
func (w *Watch) Explain(want selector.Want) []selector.Standing[*Peer] {
	s, err := w.selectorFor(want.Key)
	if err != nil {
		return nil
	}
	return s.Explain(want)
}

// Selector returns the underlying selector, for its other functions: filters, policies,
// cursors. Only the Watch may change its peers.
func (w *Watch) Selector() *selector.Selector[*Peer] { return w.peers }

// noPeersError wraps an error of the selector in a *NoPeersError.
func (w *Watch) noPeersError(err error) error {
	if w.cfg.Policy == Owner && err == selector.ErrNoPeers {
		err = errNoKey
	}
	v := w.view.Load()
	return &NoPeersError{Service: v.Service, Known: v.Known, Age: v.Age(), Err: err, Agent: v.Err}
}
