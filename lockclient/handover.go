package lockclient

import (
	"time"

	"github.com/peerhq/peer/lockclient/internal/lease"
)

// spanOfHandOver returns for how long the message with the grant g lets the waiter r hold its lock. last is r's last
// answer from Redis, and g is newer than that.
//
// It returns 0 if the message is only a hint to ask again, because an acquisition must check the server's uptime, its
// term or its replicas. internal/script/README.md explains each condition.
func (c *Client) spanOfHandOver(r *request, g lease.Grant, last lease.QueueState) time.Duration {
	if g.Fence == 0 {
		return 0
	}
	if c.cfg.QuietAfterStart == 0 && c.rules().Count == 0 { // there is nothing to check
		return r.Claim
	}
	isSameTerm := func(t *trustedTerm) bool { return t != nil && t.evidence == g.Evidence }
	isProven := isSameTerm(r.queuedUnder) && isSameTerm(c.terms.trustedFor(r))
	isKnownToBeNew := last.Fence != 0 // another library's holder has no fence
	if !isProven || !isKnownToBeNew || c.refusal() != nil {
		return 0
	}
	return min(g.Span, r.TTL)
}
