package api

import (
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/peerhq/peer/internal/restart"
)

// An outageTracker tells a restart of the agent, which is worth waiting for, from a longer outage,
// in which calls must fail at once so that they do not pile up.
type outageTracker struct {
	addr address

	mu        sync.Mutex
	reached   bool
	downSince time.Time
}

func (o *outageTracker) recordResponse() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.reached = true
	o.downSince = time.Time{}
}

// recordFailure records that the agent is down, and reports whether it may just be restarting. That
// takes evidence that there was an agent, unless the caller has asked to wait.
func (o *outageTracker) recordFailure(askedToWait bool) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.downSince.IsZero() {
		o.downSince = time.Now()
	}
	if time.Since(o.downSince) >= restart.Allowance {
		return false
	}
	return o.reached || askedToWait || slices.ContainsFunc(o.addr.sockets(), restart.RanRecently)
}

// agentDown reports whether a restart of the agent can cause err.
func agentDown(err error) bool {
	return interrupted(err) || restart.NoListener(err)
}

// interrupted reports whether the agent stopped or died while it had the request.
func interrupted(err error) bool { return hasKind(err, KindStopping) || restart.ConnectionCut(err) }

func hasKind(err error, kind Kind) bool {
	p, ok := errors.AsType[*Problem](err)
	return ok && p.Kind() == kind
}
