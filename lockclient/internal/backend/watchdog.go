package backend

import (
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"
)

// maxProbes bounds the probes of a server that wait for a ping, and those that wait for a script.
const maxProbes = 3

// A watchdog tells a dead connection from a slow server. A firewall that forgets a connection
// tells nobody. So when a reply is overdue, the server is probed over other connections. If it runs
// a script there, and still does not answer on the old one, the old one counts as broken. Nothing is
// sent twice to a server that is only slow, or that has paused writes.
type watchdog struct {
	timer          *time.Timer
	firesAt        time.Time     // when it fires; zero if it is not set
	probeAfter     time.Duration // the shortest of all calls since then
	lastProbe      time.Time     // when the last probe began
	pendingPings   int           // that wait for a ping
	pendingScripts int           // probes that wait for their script
	pausedAt       time.Time     // when a ping was answered, if no script has been since
}

// armWatchdog sets the watchdog for a new call. The caller holds s.mu.
func (s *Server) armWatchdog(probeAfter time.Duration) {
	if w := &s.watchdog; w.firesAt.IsZero() || probeAfter < w.probeAfter {
		w.probeAfter = probeAfter
		s.checkAt(time.Now().Add(probeAfter))
	}
}

// checkAt makes check run at t, or earlier if it was to. The caller holds s.mu.
func (s *Server) checkAt(t time.Time) {
	switch w := &s.watchdog; {
	case w.timer == nil:
		w.firesAt, w.timer = t, time.AfterFunc(time.Until(t), s.check)
	case w.firesAt.IsZero() || t.Before(w.firesAt):
		w.firesAt = t
		w.timer.Reset(time.Until(t))
	}
}

// callsPerTrip is how many calls TCP carries in a round trip at the least: its first window.
const callsPerTrip = 100

// allowedDuration returns how long bt may take. That is at least twice as long as the last batch, so that a
// slow server gets few connections, and longer if it is large.
func (s *Server) allowedDuration(bt *batch, atLeast time.Duration) time.Duration {
	return max(atLeast, time.Duration(2+len(bt.calls)/callsPerTrip)*time.Duration(s.b.lastRoundTrip.Load()))
}

// check probes s if its oldest batch is overdue.
func (s *Server) check() {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := &s.watchdog
	if w.firesAt = (time.Time{}); len(s.inFlight) == 0 || s.b.lifetime.Err() != nil {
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
		if since = time.Now(); w.pendingPings < maxProbes {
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

// probe ends the batches that began before start, if the server runs a script within patience.
func (s *Server) probe(start time.Time, timeout time.Duration) {
	if !s.admitScript(s.pingAll()) {
		return
	}
	sent := time.Now()
	ran := s.responds(sendPipeline, "eval", "return 1", 0) // CLIENT PAUSE WRITE holds back every script
	// If a pause has just ended, the overdue replies get one more round trip to arrive.
	alive := ran && time.Since(sent) < timeout && s.responds(sendPipeline, "ping")

	s.mu.Lock()
	s.watchdog.pendingScripts--
	if ran {
		s.watchdog.pausedAt = time.Time{}
	}
	silent := slices.DeleteFunc(slices.Clone(s.inFlight), func(bt *batch) bool {
		return !alive || start.Sub(bt.began) < s.allowedDuration(bt, 1)
	})
	for _, bt := range silent {
		for _, c := range bt.calls {
			c.usePipelinePool = true
		}
	}
	s.mu.Unlock()
	if len(silent) == 0 {
		return
	}
	// The idle connections and the subscription have most likely been forgotten too.
	s.b.dialer.drop(func(c *socket) bool { return c.server == s.addr && c.lastRead.Load() < int64(start.Sub(clockOrigin)) })
	for _, bt := range silent {
		s.start(s.finish(bt, slices.Repeat([]error{s.classifyError(io.ErrUnexpectedEOF)}, len(bt.calls))))
	}
}

// pingAll reports whether s answers a ping on any idle connection, or on one more. A dead one stays
// busy with its ping until its timeout, so no later command gets it.
func (s *Server) pingAll() bool {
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

// admitScript records the result of a probe's pings, and reports whether it may send its script.
func (s *Server) admitScript(answered bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := &s.watchdog
	w.pendingPings--
	if !answered {
		return false
	}
	w.pausedAt = time.Now()
	if w.pendingScripts == maxProbes {
		return false
	}
	w.pendingScripts++
	return true
}

// responds reports whether s answers a command, if only with an error.
func (s *Server) responds(via func(context.Context, sender, ...redis.Cmder), args ...any) bool {
	cmd := newAttempt(s.b.lifetime, args...)
	via(s.b.lifetime, s.node, cmd)
	_, refused := errors.AsType[redis.Error](cmd.Err())
	return refused || cmd.Err() == nil
}

// markWritePause makes err pass by itself, if it is the timeout of a command that was sent at sent,
// and s has answered only pings since.
func (s *Server) markWritePause(err error, sent time.Time) {
	e, ok := errors.AsType[*Error](err)
	if !ok || e.Cause != CauseTimeout || errors.Is(err, redis.ErrPoolTimeout) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.watchdog.pausedAt.After(sent) {
		e.Action = Retry
		e.broken = true
		e.text = "it answers pings, but has paused writes"
		e.Fix = "wait for the end of its failover, or of CLIENT PAUSE"
	}
}
