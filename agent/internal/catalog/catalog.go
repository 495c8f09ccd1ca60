// Package catalog knows which services run where in the cluster, and picks instances.
//
// Each answer is based on the newest cluster.View, a snapshot of the members and their services.
// The catalog first applies the changes since the last query, so the cost depends on the changes
// and not on the size of the cluster. It does not know how members are found or checked, and
// starts no goroutine.
package catalog

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/rotation"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/base/restart"
	"github.com/peerhq/peer/selector"
)

// Config connects a Catalog to its agent.
type Config struct {
	// View returns the newest snapshot of the cluster.
	View func() *cluster.View
	// WaitForChange blocks until there is a View whose Index differs from index.
	WaitForChange func(ctx context.Context, index uint64) error
	// CheckSettled returns an error while the View is incomplete, as before the agent has joined.
	// Such a View must not be used for answers.
	CheckSettled func() error
	// Name is the name of the local member. It seeds the selectors, so that each agent has a
	// different round-robin order.
	Name string
	// ZoneTag is the member tag that holds the zone, and LocalZone returns the local zone, which may
	// change. Instances in that zone are preferred. Default: no zones.
	ZoneTag   string
	LocalZone func() string
	// LocalService returns the details of a service on this host that are not gossiped, or nil.
	// key identifies the instance on this host (cluster.Service.Key).
	LocalService func(key string) *api.LocalService
	// OnReport is called with the result of each request that is passed to Catalog.Report.
	// Default: none.
	OnReport func(e *Endpoint, ok bool)
	// Restarted says that an earlier agent ran on this host, whose instances may not be back yet.
	Restarted bool
	// MayReturn reports whether that agent may have had a match for q. It is required if Restarted is set.
	MayReturn func(q api.NextQuery) bool
	// Now is the wall clock.
	Now func() time.Time
}

// Catalog indexes the cluster's services and load-balances among their instances. It is safe
// for concurrent use.
type Catalog struct {
	cfg       Config
	picks     PickCounts
	settledAt time.Time // until then, Next waits for a missing instance

	mu        sync.Mutex
	state     *State
	graces    *graceTable
	selectors map[selectorKey]*cachedSelector // created on first use
}

// New returns the catalog of a cluster.
func New(cfg Config) *Catalog {
	c := &Catalog{cfg: cfg, state: &State{view: &cluster.View{}, members: &Service{}}, graces: newGraceTable(), selectors: map[selectorKey]*cachedSelector{}}
	if cfg.Restarted {
		c.settledAt = time.Now().Add(restart.CatchUpWindow)
	}
	return c
}

// Observe must be called after each change of the cluster, so that the catalog notices when an
// agent stops even if there is no query at that moment.
func (c *Catalog) Observe(v *cluster.View) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.graces.update(v, time.Now())
}

// State returns a snapshot of the services and their instances.
func (c *Catalog) State() *State {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.refresh()
}

// refresh updates c.state to the newest View and returns it. The caller holds c.mu.
func (c *Catalog) refresh() *State {
	v := c.cfg.View()
	c.graces.update(v, time.Now())
	restarting := c.graces.takeChanges()
	if v.Index <= c.state.view.Index && len(restarting) == 0 {
		return c.state
	}
	c.state = c.state.withView(v, restarting)
	c.state.expires = c.graces.nextEnd
	maps.DeleteFunc(c.selectors, func(key selectorKey, _ *cachedSelector) bool { return c.state.Find(key.service) == nil })
	return c.state
}

// selectorKey names a selector. A service has one for each status that can be selected.
type selectorKey struct {
	service string
	status  rotation.Status
}

// cachedSelector is the selector of one service, with the inputs of its last Set call.
type cachedSelector struct {
	selector   *selector.Selector[*Endpoint]
	service    *Service
	zone       string
	peersSetAt time.Time // when the instances were last passed to the selector
	loadsSetAt time.Time // when the reported loads were last passed to the selector
}

// refreshInterval is the maximum age of the round-trip times and loads that a pick is based on.
const refreshInterval = time.Second

// Selector returns the selector that load-balances the service called name, or the members
// themselves if name is empty. It returns nil if no member runs the service. matches is the filter
// that the caller will apply: if no instance in rotation passes it, the selector has the damped,
// restarting or slow instances. policy says whether its loads or round-trip times must be current.
func (c *Catalog) Selector(name string, matches func(*Endpoint) bool, policy selector.Policy) *selector.Selector[*Endpoint] {
	c.mu.Lock()
	defer c.mu.Unlock()
	service := c.refresh().Find(name)
	if service == nil {
		return nil
	}
	key := selectorKey{name, service.selected(matches)}
	cached := c.selectors[key]
	if cached == nil {
		cached = &cachedSelector{selector: c.newSelector()}
		c.selectors[key] = cached
	}
	zone := c.localZone()
	staleRTTs := policy == selector.Nearest && time.Since(cached.peersSetAt) > refreshInterval
	if cached.service != service || cached.zone != zone || staleRTTs {
		// SetHome takes the size of the local zone, including its failed instances.
		cached.selector.SetHome(service.countWithTag(c.cfg.ZoneTag, zone))
		cached.selector.Set(service.withStatus(key.status))
		cached.service = service
		cached.zone = zone
		cached.peersSetAt = time.Now()
	}
	needsLoads := policy == selector.LeastLoaded || policy == selector.Fastest
	if needsLoads && time.Since(cached.loadsSetAt) > refreshInterval {
		cached.selector.SetLoads((*Endpoint).Load)
		cached.loadsSetAt = time.Now()
	}
	return cached.selector
}

// localZone returns the zone of the local member, or "" without zones.
func (c *Catalog) localZone() string {
	if c.cfg.ZoneTag == "" {
		return ""
	}
	return c.cfg.LocalZone()
}

func (c *Catalog) newSelector() *selector.Selector[*Endpoint] {
	cfg := selector.Config[*Endpoint]{
		ID:      (*Endpoint).id,
		Seed:    c.cfg.Name,
		Self:    c.cfg.Name,
		Weight:  (*Endpoint).Weight,
		Standby: (*Endpoint).isLastResort,
		RTT: func(e *Endpoint) time.Duration {
			if e.Member.Self {
				return 1 // the shortest possible time; 0 would mean unknown
			}
			return e.Member.RTT()
		},
	}
	if tag := c.cfg.ZoneTag; tag != "" {
		// cfg.Home, the selector's preferred zone, is fixed, but the local zone may change. So the
		// selector gets two pseudo-zones: "home" for the local zone, and "away" for all others.
		cfg.Home = "home"
		cfg.Zone = func(e *Endpoint) string {
			if zone := c.localZone(); zone == "" || zone == e.Member.Tags[tag] {
				return "home"
			}
			return "away"
		}
	}
	return selector.New(cfg)
}
