package balance

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// A Watch reads the loads that instances report every loadPollInterval, plus
// loadPollPerInstance for each instance, because the answer for a large service is long. A
// reported load is valid for 30 s.
const (
	loadPollInterval    = 3 * time.Second
	loadPollPerInstance = 3 * time.Millisecond
)

// pollLoads passes the loads that instances report to the selector, until ctx is done. It reads
// them at random times, so that not all clients choose the same idle instance.
func (w *Watch) pollLoads(ctx context.Context) {
	if w.Ready(ctx) != nil {
		return
	}
	for {
		wait := loadPollInterval + time.Duration(w.View().Known)*loadPollPerInstance
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait/2 + rand.N(wait)):
		}
		g, err := w.client.Service(ctx, w.cfg.Service, api.ServicesQuery{Eligible: true})
		loads := map[string]float64{}
		for _, i := range g.Instances {
			if i.Load != nil && err == nil {
				p := Peer{Name: i.Node, Service: w.cfg.Service, ID: i.ID}
				loads[p.id()] = *i.Load
			}
		}
		w.peers.SetLoads(func(p *Peer) (float64, bool) {
			load, ok := loads[p.id()]
			return load, ok
		})
	}
}
