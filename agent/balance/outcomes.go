package balance

import (
	"context"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// reportOutcomes reports the results of requests to the agent every second, until ctx is
// done. The agents combine the reports of all hosts, and take an instance out of rotation
// that fails most callers. Reports are lost if the agent is down or has an earlier
// version.
func (w *Watch) reportOutcomes(ctx context.Context) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		var o api.Outcomes
		w.peers.Tally(func(p *Peer, requests, failed int) {
			o.Instances = append(o.Instances, api.InstanceOutcomes{Node: p.Name, ID: p.ID, Requests: requests, Failed: failed})
		})
		for len(o.Instances) > 0 {
			batch := o.Instances[:min(len(o.Instances), maxOutcomes)]
			o.Instances = o.Instances[len(batch):]
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			err := w.client.Outcomes(ctx, w.cfg.Service, api.Outcomes{Instances: batch})
			cancel()
			if err != nil {
				break
			}
		}
	}
}

// maxOutcomes is how many instances one report may have, so that its body stays below 64
// KiB.
const maxOutcomes = 200
