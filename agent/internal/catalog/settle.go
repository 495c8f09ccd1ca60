package catalog

import (
	"context"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/rotation"
)

// Settling reports whether this agent has restarted so recently that instances may still be missing.
func (c *Catalog) Settling() bool { return time.Now().Before(c.settledAt) }

// awaitInstance blocks while this agent is settling and q would miss an instance that may return. A
// new agent has no grace periods to fall back on, and a new client cannot know about the restart.
func (c *Catalog) awaitInstance(q api.NextQuery) {
	if q.Service == "" || q.Explain || !c.Settling() {
		return
	}
	// A comma may separate two tags, or be part of a missing instance's tag.
	if !c.cfg.MayReturn(q) && !c.cfg.MayReturn(c.splitLists(q)) {
		return
	}
	ctx, cancel := context.WithDeadline(context.Background(), c.settledAt)
	defer cancel()
	q.Exclude = nil // a caller that has tried every instance needs a prompt error
	for {
		s := c.State()
		filter := c.splitLists(q)
		selectable := func(e *Endpoint) bool { return e.Status() != rotation.Out && e.matches(filter) }
		if service := s.Find(q.Service); service != nil {
			if service.Drained() || slices.ContainsFunc(service.Endpoints, selectable) {
				return
			}
		}
		if c.cfg.WaitForChange(ctx, s.view.Index) != nil {
			return
		}
	}
}
