package probe

import (
	"context"
	"time"

	"github.com/peerhq/peer/cluster/internal/wire"
)

const (
	lossSample   = 100                   // datagrams
	lossInterval = 20 * time.Millisecond // between two of them; a burst could overflow a healthy queue
	lossWait     = time.Second           // for the last replies, on top of two round trips
)

// MeasureLoss sends requests by UDP, and returns the percentage that get no reply. rtt is the
// round-trip time, if it is known. The error is the cause of ctx.
func (pr *Prober) MeasureLoss(ctx context.Context, to Target, rtt time.Duration) (percent int, err error) {
	id, replies := pr.pending.register(lossSample)
	defer pr.pending.unregister(id)
	next := time.NewTicker(lossInterval)
	defer next.Stop()
	var timeout <-chan time.Time
	for sent, answered := 0, 0; answered < lossSample; {
		select {
		case <-replies:
			answered++
		case <-next.C:
			_ = pr.send(to, byUDP, wire.FrameProbe, func(string) any { // a failed send counts as a lost datagram
				return request{From: pr.local.Self(), ID: id, Via: byUDP, ReplyVia: []transport{byUDP}}
			})
			sent++
			if sent == lossSample {
				next.Stop()
				timeout = time.After(lossWait + 2*rtt)
			}
		case <-timeout:
			return 100 * max(lossSample-answered-len(replies), 0) / lossSample, nil
		case <-ctx.Done():
			return 0, context.Cause(ctx)
		}
	}
	return 0, nil
}
