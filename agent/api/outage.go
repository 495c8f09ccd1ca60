package api

import (
	"errors"
	"io"
	"io/fs"
	"sync"
	"syscall"
	"time"
)

const (
	// restartTime is how long a restart may take: the agent needs up to 2 s to stop, systemd waits
	// 1 s, and the rest is for starting.
	restartTime = 5 * time.Second
	// restartPause is the time between two attempts during a restart.
	restartPause = 100 * time.Millisecond
)

// An outageTracker tells a restart of the agent, which is worth waiting for, from a longer outage,
// in which calls must fail at once so that they do not pile up.
type outageTracker struct {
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

// recordFailure records that the agent is down, and reports whether it may just be restarting.
func (o *outageTracker) recordFailure() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.downSince.IsZero() {
		o.downSince = time.Now()
	}
	return o.reached && time.Since(o.downSince) < restartTime
}

// agentDown reports whether a restart of the agent can cause err.
func agentDown(err error) bool {
	return interrupted(err) || errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, fs.ErrNotExist)
}

// interrupted reports whether the agent stopped or died while it had the request.
func interrupted(err error) bool { return hasKind(err, KindStopping) || connectionCut(err) }

// connectionCut reports whether the response was lost, so that the request may have had an effect.
func connectionCut(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

func hasKind(err error, kind Kind) bool {
	p, ok := errors.AsType[*Problem](err)
	return ok && p.Kind() == kind
}
