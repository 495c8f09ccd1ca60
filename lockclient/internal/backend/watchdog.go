package backend

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"
)

// maxProbes bounds the concurrent probes of a server. A probe tests the server in two steps, first
// with pings and then with a trivial Lua script. The limit applies to each step separately.
const maxProbes = 3

// A watchdog distinguishes a dead connection from a slow server. A firewall may drop a connection
// silently. So when a reply is overdue, the server is probed over other connections. If it runs a
// script there, and still does not answer on the old connection, the old one counts as broken. No
// command is resent to a server that is only slow, or that has paused writes.
type watchdog struct {
	timer          *time.Timer
	firesAt        time.Time     // when timer fires; zero if it is not set
	probeAfter     time.Duration // shortest call.probeAfter since timer was set
	lastProbe      time.Time     // when the last probe began
	pendingPings   int           // probes that await their pings
	pendingScripts int           // probes that await their script
	pingOnlyAt     time.Time     // when a probe's ping was last answered; zeroed when a script runs
}

// armWatchdog makes the watchdog check a new call no later than probeAfter from now. The caller
// holds s.mu.
func (s *Server) armWatchdog(probeAfter time.Duration) {
	if w := &s.watchdog; w.firesAt.IsZero() || probeAfter < w.probeAfter {
		w.probeAfter = probeAfter
		s.checkAt(time.Now().Add(probeAfter))
	}
}

// checkAt schedules checkOverdue for t, unless it is scheduled earlier already. The caller holds
// s.mu.
func (s *Server) checkAt(t time.Time) {
	switch w := &s.watchdog; {
	case w.timer == nil:
		w.firesAt = t
		w.timer = time.AfterFunc(time.Until(t), s.checkOverdue)
	case w.firesAt.IsZero() || t.Before(w.firesAt):
		w.firesAt = t
		w.timer.Reset(time.Until(t))
	}
}

// callsPerTrip is a low estimate of how many calls fit into TCP's initial congestion window, and so
// into one round trip.
const callsPerTrip = 100

// dialRoundTrips is how much longer a batch takes if it must open its connection first: TCP's handshake, and HELLO.
const dialRoundTrips = 2

// allowedDuration returns how long bt may take before it is overdue: at least atLeast, and at least two recent round
// trips, so that a slow server gets few connections. A large batch gets longer, and so does one that ends with a WAIT.
// So does one that must dial: a probe occupies all idle connections, and would otherwise cause the next probe.
func (s *Server) allowedDuration(bt *batch, atLeast time.Duration) time.Duration {
	roundTrips := 2 + len(bt.calls)/callsPerTrip
	if bt.mustDial {
		roundTrips += dialRoundTrips
	}
	return max(atLeast, bt.waitTimeout+time.Duration(roundTrips)*time.Duration(s.b.lastRoundTrip.Load()))
}

// checkOverdue probes s if its oldest batch is overdue.
func (s *Server) checkOverdue() {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := &s.watchdog
	w.firesAt = time.Time{}
	if len(s.inFlight) == 0 || s.b.lifetime.Err() != nil {
		return
	}
	w.probeAfter = defaultProbeAfter
	for _, calls := range append(s.inFlightCalls(), s.queues[:]...) {
		for _, c := range calls {
			w.probeAfter = min(w.probeAfter, c.probeAfter)
		}
	}
	allowed := s.allowedDuration(s.inFlight[0], w.probeAfter)
	since := slices.MaxFunc([]time.Time{s.inFlight[0].began, w.lastProbe}, time.Time.Compare)
	if time.Since(since) >= allowed {
		since = time.Now()
		if w.pendingPings < maxProbes {
			w.pendingPings++
			w.lastProbe = since
			s.b.tasks.Go(func() { s.probe(since, allowed) })
		}
	}
	s.checkAt(since.Add(allowed))
}

func (s *Server) inFlightCalls() (all [][]*call) {
	for _, bt := range s.inFlight {
		all = append(all, bt.calls)
	}
	return all
}

// probe tests whether the server runs a script within timeout on another connection. If it does,
// the batches that were already overdue at the time start are resent.
func (s *Server) probe(start time.Time, timeout time.Duration) {
	if !s.beginScriptProbe(s.anyPingAnswered()) {
		return
	}
	sent := time.Now()
	ran := s.responds(sendPipeline, "eval", "return 1", 0) // CLIENT PAUSE WRITE holds back every script
	// If a pause has just ended, the overdue replies get one more round trip to arrive.
	alive := ran && time.Since(sent) < timeout && s.responds(sendPipeline, "ping")

	s.mu.Lock()
	s.watchdog.pendingScripts--
	if ran {
		s.watchdog.pingOnlyAt = time.Time{}
	}
	s.mu.Unlock()
	if alive {
		s.resendOverdue(start)
	}
}

// errSilentConnection is the error of a batch on a connection that the watchdog has given up.
var errSilentConnection = fmt.Errorf("silent connection: %w", io.ErrUnexpectedEOF)

// resendOverdue fails the batches that were overdue at the time start as if their connection had
// broken, so that their commands are resent.
func (s *Server) resendOverdue(start time.Time) {
	s.mu.Lock()
	silent := slices.DeleteFunc(slices.Clone(s.inFlight), func(bt *batch) bool {
		return start.Sub(bt.began) < s.allowedDuration(bt, 1)
	})
	for _, bt := range silent {
		if bt.overlaps { // a proxy at its limit accepts a further connection, and then lets it wait
			s.overlap.serialUntil = time.Now().Add(serialAfterRefusal)
		}
		for _, c := range bt.calls {
			c.usePipelinePool = true
		}
	}
	s.mu.Unlock()
	if len(silent) == 0 {
		return
	}
	// The idle connections and the subscription have most likely been dropped too.
	s.b.dialer.drop(func(c *socket) bool {
		silentSinceStart := c.lastRead.Load() < int64(start.Sub(clockOrigin))
		return c.server == s.addr && silentSinceStart
	})
	for _, bt := range silent {
		errs := slices.Repeat([]error{s.classifyError(errSilentConnection)}, len(bt.calls))
		s.startBatch(s.finishBatch(bt, errs))
	}
}

// anyPingAnswered reports whether s answers a ping on any idle connection, or on a new one. It
// pings on all of them at once. That also takes dead connections out of the pool: each stays busy
// with its ping until it times out.
func (s *Server) anyPingAnswered() bool {
	commands, pipelines := s.idleByPool()
	pings := commands + pipelines + 1
	answers := make(chan bool, pings)
	for i := range pings {
		via := sendPipeline
		if i < commands {
			via = send
		}
		if !s.b.tasks.Go(func() { answers <- s.responds(via, "ping") }) {
			return false
		}
	}
	for range pings {
		if <-answers {
			s.b.health.recordReply(false)
			return true
		}
	}
	return false
}

// beginScriptProbe records the result of a probe's pings, and reports whether it may send its
// script.
func (s *Server) beginScriptProbe(answered bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := &s.watchdog
	w.pendingPings--
	if !answered {
		return false
	}
	w.pingOnlyAt = time.Now()
	if w.pendingScripts == maxProbes {
		return false
	}
	w.pendingScripts++
	return true
}

// responds sends a command with via, and reports whether s answers, even with an error reply.
func (s *Server) responds(via func(context.Context, sender, ...redis.Cmder), args ...any) bool {
	cmd := newAttempt(s.b.lifetime, args...)
	via(s.b.lifetime, s.node, cmd)
	_, refused := errors.AsType[redis.Error](cmd.Err())
	return refused || cmd.Err() == nil
}

// markWritePause makes err retryable if Redis has paused writes: err is the timeout of a command
// that was sent at sent, and s has answered only pings since.
func (s *Server) markWritePause(err error, sent time.Time) {
	e, ok := errors.AsType[*Error](err)
	if !ok || e.Cause != CauseTimeout || errors.Is(err, redis.ErrPoolTimeout) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.watchdog.pingOnlyAt.After(sent) {
		e.Action = Retry
		e.broken = true
		e.text = "it answers pings, but has paused writes"
		e.Fix = "wait until the failover or CLIENT PAUSE has ended"
	}
}
