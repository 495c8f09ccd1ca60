// Package catalog knows which services run where in the cluster, and picks instances.
//
// Each answer is based on the cluster's newest View. The catalog first applies what has
// changed since the last question, so the cost depends on the changes and not on the size
// of the cluster. It does not know how members are found or checked, and starts no
// goroutine.
package catalog

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/selector"
)

// Config says whose catalog it is.
type Config struct {
	// View returns the newest picture of the cluster, and Changed returns when there
	// is one with another Index.
	View    func() *cluster.View
	Changed func(ctx context.Context, index uint64) error
	// Settled says why the View is not to be acted on, or returns nil.
	Settled func() error
	// Name is that of the peer beside it. It makes its rotation another one than
	// those of other peers.
	Name string
	// ZoneTag prefers members whose tag of this name is what Home returns, which may
	// change. Default: all are equal.
	ZoneTag string
	Home    func() string
	// Local returns what only this agent knows of its service of that key, or nil.
	Local func(key string) *api.LocalService
	// OnReport is called with the result of each request that Report accepts. Default: none.
	OnReport func(e *Endpoint, ok bool)
	// Now is the wall clock.
	Now func() time.Time
}

// Catalog is safe for use by many goroutines.
type Catalog struct {
	cfg    Config
	served Served

	mu        sync.Mutex
	state     *State
	selectors map[string]*cachedSelector // of those services that were asked for
}

// New returns the catalog of a cluster.
func New(cfg Config) *Catalog {
	return &Catalog{cfg: cfg, state: &State{view: &cluster.View{}, members: &Service{}}, selectors: map[string]*cachedSelector{}}
}

// State returns what runs where now.
func (c *Catalog) State() *State {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.refresh()
}

// refresh takes in the newest View. The caller holds c.mu.
func (c *Catalog) refresh() *State {
	v := c.cfg.View()
	if v.Index <= c.state.view.Index {
		return c.state
	}
	c.state = c.state.next(v)
	maps.DeleteFunc(c.selectors, func(name string, _ *cachedSelector) bool { return c.state.Find(name) == nil })
	return c.state
}

// cachedSelector is a selector, and what it was filled from.
type cachedSelector struct {
	selector   *selector.Selector[*Endpoint]
	service    *Service
	home       string
	filledAt   time.Time
	loadsSetAt time.Time // when it was told how busy the instances are
}

// refreshInterval is how old round trips may be for a choice by round trip.
const refreshInterval = time.Second

// Turns returns the selector of the service called name, or of the members
// themselves without a name, with round trips as of now if fresh; nil when nobody
// runs it.
func (c *Catalog) Turns(name string, fresh bool) *selector.Selector[*Endpoint] {
	c.mu.Lock()
	defer c.mu.Unlock()
	service := c.refresh().Find(name)
	if service == nil {
		return nil
	}
	t := c.selectors[name]
	if t == nil {
		t = &cachedSelector{selector: c.newSelector()}
		c.selectors[name] = t
	}
	home := c.home()
	if t.service != service || t.home != home || fresh && time.Since(t.filledAt) > refreshInterval {
		t.selector.SetHome(service.countWithTag(c.cfg.ZoneTag, home))
		t.selector.Set(service.eligible())
		t.service, t.home, t.filledAt = service, home, time.Now()
	}
	return t.selector
}

// refreshLoads tells the selector of the service called name how busy the instances say they
// are, once a second.
func (c *Catalog) refreshLoads(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if t := c.selectors[name]; t != nil && time.Since(t.loadsSetAt) > refreshInterval {
		t.selector.SetLoads((*Endpoint).Load)
		t.loadsSetAt = time.Now()
	}
}

// home is the zone of this peer, "" without one.
func (c *Catalog) home() string {
	if c.cfg.ZoneTag == "" {
		return ""
	}
	return c.cfg.Home()
}

func (c *Catalog) newSelector() *selector.Selector[*Endpoint] {
	cfg := selector.Config[*Endpoint]{
		ID:      (*Endpoint).id,
		Seed:    c.cfg.Name,
		Self:    c.cfg.Name,
		Weight:  (*Endpoint).Weight,
		Standby: (*Endpoint).standby,
		RTT: func(e *Endpoint) time.Duration {
			if e.Member.Self {
				return 1 // nobody is nearer
			}
			return e.Member.RTT()
		},
	}
	if tag := c.cfg.ZoneTag; tag != "" {
		cfg.Home = "home"
		cfg.Zone = func(e *Endpoint) string {
			if home := c.home(); home == "" || home == e.Member.Tags[tag] {
				return "home"
			}
			return "away"
		}
	}
	return selector.New(cfg)
}
