package balance

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// A Watch reads the loads that instances report every loadPollInterval, plus
// loadPollPerInstance for each instance, because the response for a large service is long. The
// agent keeps a reported load for 30 s.
const (
	loadPollInterval    = 3 * time.Second
	loadPollPerInstance = 3 * time.Millisecond
)

// pollLoads passes the loads that instances report to the selector, until ctx is done. It polls
// at random intervals. Clients that all got new loads at once would all choose the same idle
// instance.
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
		group, err := w.client.Service(ctx, w.cfg.Service, api.ServicesQuery{Eligible: true})
		loads := map[string]float64{}
		for _, inst := range group.Instances {
			if inst.Load != nil && err == nil {
				p := Peer{Name: inst.Node, Service: w.cfg.Service, ID: inst.ID}
				loads[p.id()] = *inst.Load
			}
		}
		w.peers.SetLoads(func(p *Peer) (float64, bool) {
			load, ok := loads[p.id()]
			return load, ok
		})
	}
}
