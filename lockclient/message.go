package lockclient

import (
	"github.com/peerhq/peer/lockclient/internal/backend"
	"github.com/peerhq/peer/lockclient/internal/lease"
	"github.com/peerhq/peer/lockclient/internal/script"
)

// A lossReport is another client's report that the lock granted with this fencing token was
// released by force or resumed, or that its key is gone.
type lossReport struct {
	fence  uint64
	reason error
}

func lossOf(m script.Message) lossReport {
	switch {
	case m.KeyWasMissing():
		return lossReport{m.Fence, goneError{}}
	case m.WasResumed():
		return lossReport{m.Fence, errResumed}
	}
	return lossReport{m.Fence, ErrForced}
}

// receive handles a pub/sub message from the Lua scripts in Redis: a grant, a loss, or a request to
// repeat an acquisition.
func (rt *requestTable) receive(payload string) {
	if m, ok := script.DecodeMessage(payload); ok {
		rt.deliver(m)
	}
}

// deliver passes m to the request that it names.
func (rt *requestTable) deliver(m script.Message) {
	var l *Lock
	rt.mu.Lock()
	r := rt.byID[m.ID]
	switch {
	case r == nil:
	case r.lock != nil:
		l = r.lock
	case m.Kind == script.KindLost:
		r.earlyLoss = lossOf(m)
	case m.Kind == script.KindRetry:
		r.retryNow()
	default:
		r.lastGrant = lease.Grant{Fence: m.Fence, Since: m.Since, Span: m.Claim, Evidence: m.Evidence}
		r.waiter.RecordGrant(r.lastGrant)
		r.signal()
	}
	rt.mu.Unlock()
	prefix := rt.c.cfg.Prefix
	if m.Kind == script.KindLost && l != nil && l.fence == m.Fence {
		l.handleReportedLoss(lossOf(m).reason)
	} else if name, ok := script.NameOf(prefix, m.Key); ok && m.Kind == script.KindGrant && r == nil {
		// Nobody waits for this grant: a delayed call has queued the request again after this
		// client gave it up. Release the lock.
		rt.c.store.withdrawRequest(&script.Request{Keys: script.KeysOf(prefix, name), ID: m.ID, TTL: max(m.Claim, MinTTL)}, 0)
	}
}

// handedOver returns the stored value of the shared hold that a message has last granted to r, or "".
func (rt *requestTable) handedOver(r *request) string {
	rt.mu.Lock()
	defer rt.mu.Unlock()
	if r.Limit == script.Exclusive || r.lastGrant.Fence == 0 {
		return ""
	}
	return r.Value(r.lastGrant.Fence, r.lastGrant.Since)
}

// channelChanged is called when Redis has confirmed the subscription to ch (refusal is nil), or has
// refused it permanently.
func (rt *requestTable) channelChanged(ch *backend.Channel, refusal error) {
	if refusal == nil {
		rt.retryAll(ch)
		return
	}
	rt.mu.Lock()
	defer rt.mu.Unlock()
	for _, r := range rt.on(ch) {
		if r.queued != nil {
			r.setFailure(asUnavailable(refusal, ""))
		}
		r.signal() // a Resume waits for this answer
	}
}

// retryAll makes every waiter on the channel ch, or all waiters if ch is nil, repeat its
// acquisition, because messages may have been missed. It also makes the holders renew, because
// Redis may have restarted without its data.
func (rt *requestTable) retryAll(ch *backend.Channel) {
	var held []*Lock
	rt.mu.Lock()
	for _, r := range rt.on(ch) {
		switch {
		case r.queued != nil:
			r.retryNow()
		case r.lock != nil:
			held = append(held, r.lock)
		default:
			r.signal() // a Resume waits for the subscription
		}
	}
	rt.mu.Unlock()
	for _, l := range held {
		l.updateLease(func(h *lease.Holder) { h.RenewNow(lease.Now()) })
	}
}
