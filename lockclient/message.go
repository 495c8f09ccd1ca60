package lockclient

import (
	"github.com/peerhq/peer/lockclient/internal/backend"
	"github.com/peerhq/peer/lockclient/internal/lease"
	"github.com/peerhq/peer/lockclient/internal/script"
)

// A loss is another client's report that the hold with this fence has ended.
type loss struct {
	fence  uint64
	reason error
}

func lossOf(m script.Message) loss {
	if m.Gone() {
		return loss{m.Fence, goneError{}}
	}
	return loss{m.Fence, ErrForced}
}

// receive handles a pub/sub message from the scripts: a grant, a loss, or a request to repeat an
// acquisition.
func (rs *requestTable) receive(payload string) {
	m, ok := script.DecodeMessage(payload)
	if !ok {
		return
	}
	var l *Lock
	rs.mu.Lock()
	r := rs.byID[m.ID]
	switch {
	case r == nil:
	case r.lock != nil:
		l = r.lock
	case m.Kind == script.Lost:
		r.earlyLoss = lossOf(m)
	case m.Kind == script.Ask:
		r.askAgain()
	default:
		r.waiter.Granted(lease.Grant{Fence: m.Fence, Since: m.Since})
		r.signal()
	}
	rs.mu.Unlock()
	prefix := rs.c.cfg.Prefix
	// After Resume, this client also receives the grants that are meant for another client.
	own := clientOf(m.ID) == rs.c.id
	if m.Kind == script.Lost && l != nil && l.fence == m.Fence {
		l.handleReportedLoss(lossOf(m).reason)
	} else if name, ok := script.NameOf(prefix, m.Key); ok && m.Kind == script.Grant && r == nil && own {
		// A delayed call has queued the request again after it was withdrawn, so withdraw it again.
		rs.c.store.withdraw(&script.Request{Keys: script.KeysOf(prefix, name), ID: m.ID, TTL: max(m.Claim, MinTTL)}, 0)
	}
}

// channelChanged is called when Redis has confirmed the subscription to ch (refusal is nil), or has
// refused it permanently.
func (rs *requestTable) channelChanged(ch *backend.Channel, refusal error) {
	if refusal == nil {
		rs.askAgain(ch)
		return
	}
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for r := range rs.waitersOn(ch) {
		r.setFailure(unavailable(refusal, ""))
	}
}

// askAgain makes every waiter on the channel ch, or all waiters if ch is nil, repeat its
// acquisition, because messages may have been missed. It also makes the holders renew, because
// Redis may have restarted without its data.
func (rs *requestTable) askAgain(ch *backend.Channel) {
	rs.mu.Lock()
	for r := range rs.waitersOn(ch) {
		r.askAgain()
	}
	held := rs.heldLocks()
	rs.mu.Unlock()
	for _, l := range held {
		if ch == nil || l.r.channel == ch {
			l.update(func(h *lease.Holder) { h.RenewNow(lease.Now()) })
		}
	}
}

// waitersOn yields the waiters on the channel ch, or all waiters if ch is nil. The caller holds
// rs.mu.
func (rs *requestTable) waitersOn(ch *backend.Channel) func(yield func(*request) bool) {
	return func(yield func(*request) bool) {
		for _, q := range rs.queues {
			for _, r := range q.waiters {
				if (ch == nil || r.channel == ch) && !yield(r) {
					return
				}
			}
		}
	}
}
