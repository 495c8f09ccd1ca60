package checks

import (
	"context"
	"slices"
	"time"
)

// An answer counts as late rather than missing for minLateWindow, or for lateTimeouts timeouts if
// that is longer. The window outlasts the queue of a busy server, and still ends the traffic to a
// frozen one before its callers pile up.
const (
	minLateWindow = 15 * time.Second
	lateTimeouts  = 3
)

// OnlySlow reports whether some of a service's checks are critical, and all of those only because
// their good answers come late.
func OnlySlow(all []Status) bool {
	hasOtherFault := func(st Status) bool { return st.Health == Critical && !st.Late }
	return len(all) > 0 && Worst(all).Health == Critical && !slices.ContainsFunc(all, hasOtherFault)
}

// lateness is what a check needs to tell a slow target from a frozen one.
type lateness struct {
	hasPassed bool // the target has answered well in time at least once, so it is not still loading
	listening bool // a probe that has timed out is still open
	timedOut  bool // the latest probe timed out
}

// observe updates st.Late after res has been applied to st.Health, and reports whether that changes
// the result of OnlySlow. A slow target stays so while it counts toward Rise.
func (l *lateness) observe(st *Status, res result) bool {
	isGood := res.health != Critical
	l.hasPassed = l.hasPassed || isGood
	l.timedOut = !isGood && res.cause == causeTimeout
	isRising := isGood && st.Health == Critical
	if l.timedOut || isRising {
		return false
	}
	return setLate(st, false)
}

// observeLate is like observe, for the end of the probe that was left open.
func (l *lateness) observeLate(st *Status, res result) bool {
	l.listening = false
	if !l.timedOut { // a later probe has ended in time, which says more
		return false
	}
	return setLate(st, res.health != Critical)
}

func setLate(st *Status, late bool) (matters bool) {
	matters = st.Late != late && st.Health == Critical
	st.Late = late
	return matters
}

// mayListen reports whether the next probe of chk stays open after its timeout.
func (c *Checker) mayListen(chk *check) bool {
	// The kernel answers a TCP probe, not the target. A slow leader or shard is replaced instead.
	if chk.spec.TCP != "" || chk.spec.Eager {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return chk.lateness.hasPassed && !chk.lateness.listening
}

// probeAndListen is like probe, but a probe that times out stays open, and its failure is passed to
// onEarlyResult too. The late answer is no result: it only sets Status.Late.
func (c *Checker) probeAndListen(chk *check, onEarlyResult func(result)) result {
	ctx, cancel := context.WithCancel(chk.ctx)
	patient := chk.spec
	patient.Timeout = max(minLateWindow, lateTimeouts*patient.Timeout)
	early := make(chan result, 1)
	done := make(chan result, 1)
	p := &progress{onEarlyResult: func(res result) { early <- res }}
	c.wg.Go(func() {
		defer cancel()
		done <- c.probeWith(ctx, patient, p)
	})

	timeout := time.NewTimer(chk.spec.Timeout)
	defer timeout.Stop()
	select {
	case res := <-done:
		return res
	case res := <-early:
		onEarlyResult(res)
		select {
		case res = <-done:
			return res
		case <-timeout.C: // a slow body gets no extra time
			cancel()
			return <-done
		}
	case <-timeout.C:
	}
	failure := chk.spec.timedOut()
	if p.upgraded.Load() { // the handshake may be blocking a worker of a server without TLS
		cancel()
		return chk.spec.afterUpgrade(failure)
	}
	onEarlyResult(failure) // before the late answer can arrive
	c.mu.Lock()
	chk.lateness.listening = true
	c.mu.Unlock()
	c.wg.Go(func() {
		defer cancel()
		c.awaitLateAnswer(chk, early, done)
	})
	return failure
}

func (c *Checker) awaitLateAnswer(chk *check, early, done <-chan result) {
	var res result
	select {
	case res = <-early:
	case res = <-done:
	}
	c.mu.Lock()
	changed := chk.lateness.observeLate(&chk.status, res)
	c.mu.Unlock()
	if changed && chk.ctx.Err() == nil {
		c.cfg.OnChange(chk.service)
	}
}
