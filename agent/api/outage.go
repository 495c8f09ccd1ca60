package api

import (
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/peerhq/peer/internal/base/restart"
)

// An outageTracker tells a restart of the agent, which is worth waiting for, from a longer outage,
// in which calls must fail at once so that they do not pile up.
type outageTracker struct {
	addr        address
	logBootWait sync.Once

	mu        sync.Mutex
	reached   bool
	downSince time.Time
	failedAt  time.Time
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
	ranRecently := slices.ContainsFunc(o.addr.sockets(), restart.RanRecently)
	// The agent may have come back, and stopped again, while this client made no calls.
	newOutage := ranRecently && time.Since(o.failedAt) >= restart.AgentWindow
	o.failedAt = time.Now()
	if o.downSince.IsZero() || newOutage {
		o.downSince = o.failedAt
	}
	if time.Since(o.downSince) >= restart.AgentWindow {
		return false
	}
	return o.reached || askedToWait || ranRecently
}

// mayBeBoot reports whether the agent may not have started yet, as at boot.
func (o *outageTracker) mayBeBoot() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	age := time.Since(restart.ProgramStart) // negative under testing/synctest
	if o.reached || age.Abs() >= restart.BootWindow {
		return false
	}
	return !slices.ContainsFunc(o.addr.sockets(), restart.RanSinceBoot)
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
