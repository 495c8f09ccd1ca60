//go:build unix

package runner

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/locker"
	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/internal/base/retry"
	"github.com/peerhq/peer/lockclient"
)

// connectBackoff is the pause between two requests for a lock while Redis or the agent is away.
var connectBackoff = retry.Backoff{First: 100 * time.Millisecond, Max: time.Second}

// abandonedGrantWait is how long a lock client may need to release a grant whose reply was lost,
// counted from the return of Redis.
const abandonedGrantWait = 2 * time.Second

// maxPrimaryWaits is for how many new primaries --connect-wait is extended. One failover may follow
// another, but jobs must not pile up in silence while Redis keeps crashing.
const maxPrimaryWaits = 2

// A lockWait has the rules by which Attempt.Acquire repeats a request for a lock. It makes no request itself.
//
// A request that has been queued outlasts any outage until --wait ends. Apart from that, an outage is retried
// until one deadline, which is --connect-wait after its beginning, and --wait then starts over. A request that
// waits could outlast that deadline, so until Redis has responded, each request is a probe that does not wait.
type lockWait struct {
	*outageNotes
	spec    *Spec
	request locker.Request
	boot    *bootWait
	doubt   holderDoubt

	queue         *lockinfo.Wait
	wasQueued     atomic.Bool // since queue was started
	agentAnswered bool        // since queue was started
	agentIsGone   bool
	isProbing     bool // the next request is a probe
	wasStopped    func() bool

	deadline      time.Time // zero until the first outage
	extensionLeft time.Duration
	lastFailure   time.Time // of an outage; before that, the start of the wait
	outages       int       // the requests that an outage has ended
}

// newLockWait starts a wait. The caller must call its stop method.
func (a *Attempt) newLockWait() *lockWait {
	w := &lockWait{
		outageNotes: newOutageNotes(a), spec: a.spec, request: a.request, boot: newBootWait(a.spec),
		extensionLeft: maxPrimaryWaits * a.request.TTL, lastFailure: time.Now(), isProbing: a.spec.ConnectWait > 0,
	}
	w.startOver()
	return w
}

// startOver begins --wait anew.
func (w *lockWait) startOver() {
	w.queue = lockinfo.NewWait(w.request.Limit(), w.request.TTL, w.Retrying)
	w.wasQueued.Store(false)
	w.agentAnswered = false
}

// Waiting implements locker.Observer.
func (w *lockWait) Waiting(position int, holder lockclient.Holder) {
	w.wasQueued.Store(true)
	w.outageNotes.Waiting(position, holder)
}

// nextRequest returns the request to make now.
func (w *lockWait) nextRequest() locker.Request {
	r := w.request
	left := w.queue.Left()
	if w.isProbing {
		left = 0
	}
	r.WaitForever = left < 0
	r.Wait = max(left, 0)
	if r.Wait > 0 {
		w.wasStopped = watchForStopAt(time.Now().Add(r.Wait))
	}
	return r
}

// pauseAfter returns how long to pause before the request that follows the failure err, or else the error
// that ends the wait.
func (w *lockWait) pauseAfter(err error) (time.Duration, error) {
	wasProbe := w.isProbing
	wasStopped := w.wasStopped != nil && w.wasStopped()
	w.isProbing = false
	w.wasStopped = nil
	refusal, isHeld := errors.AsType[*lockclient.HeldError](err)
	waits := w.request.Limit() != 0
	switch {
	case errors.Is(err, errLate):
		return 0, err
	case wasStopped:
		// All timers have fired at once, so err says nothing about the present. The pause lets the failed
		// request be withdrawn, so that it is not taken for a holder.
		return connectBackoff.First, nil
	case wasProbe && waits && (isHeld || w.outages == 0 && isPromptRefusal(err)):
		w.startOver()
		return 0, nil
	case isHeld && !waits && w.doubt.asksAgain(refusal.Holder, time.Now().Before(w.deadline)):
		return abandonedGrantWait, nil
	case isHeld && !waits && w.doubt.unstored != nil:
		return 0, w.doubt.unstored
	case isHeld:
		return 0, err
	}
	pause, err := w.pauseInQueue(err)
	if err == nil {
		return pause, nil
	}
	if w.boot.continuesAfter(err) {
		w.startOver()
		return locker.AgentRetryInterval, nil
	}
	return w.pauseInOutage(err)
}

// isPromptRefusal reports whether err is a failure of Redis other than its silence. A request that waits may
// outlast it, as it does the pause after a failover.
func isPromptRefusal(err error) bool {
	u, ok := lockinfo.UnavailableOf(err)
	return ok && u.Cause != lockclient.CauseTimeout && !errors.As(err, new(*exit.Error))
}

// pauseInQueue is pauseAfter for the failures that a waiter outlasts within --wait.
func (w *lockWait) pauseInQueue(err error) (time.Duration, error) {
	if errors.As(err, new(*exit.Error)) { // not a failure of the wait itself
		return 0, err
	}
	w.queue.Queued = w.queue.Queued || w.wasQueued.Load()
	noAgent, isGone := errors.AsType[*locker.NoAgentError](err)
	wasGone := w.agentIsGone
	w.agentIsGone = isGone
	w.agentAnswered = w.agentAnswered || w.queue.Queued || isGone && noAgent.HasAnswered
	if !isGone {
		return w.queue.PauseAfter(err)
	}
	if !w.agentAnswered || !w.queue.Outlasts(locker.AgentRetryInterval) {
		return 0, err
	}
	if noAgent.HasAnswered || !wasGone {
		w.AgentEnded(noAgent.Addr, err)
	}
	return locker.AgentRetryInterval, nil
}

// pauseInOutage is pauseAfter for --connect-wait. The wait for a new Redis primary does not count.
func (w *lockWait) pauseInOutage(err error) (time.Duration, error) {
	if w.spec.ConnectWait == 0 || obstacleOf(err) != outage {
		return 0, err
	}
	if w.deadline.IsZero() {
		if w.queue.Queued { // the outage has begun since
			w.lastFailure = time.Now()
		}
		w.deadline = w.lastFailure.Add(w.spec.ConnectWait)
		if until := w.spec.ConnectUntil; !until.IsZero() && until.Before(w.deadline) {
			w.deadline = until
		}
	}
	if lockinfo.IsPause(err) {
		extension := min(time.Since(w.lastFailure), w.extensionLeft)
		w.extensionLeft -= extension
		w.deadline = w.deadline.Add(extension)
	}
	w.lastFailure = time.Now()
	pause := min(connectBackoff.Jittered(w.outages), time.Until(w.deadline))
	if pause <= 0 {
		return 0, err
	}
	w.outages++
	w.doubt.recordFailure(err)
	w.startOver()
	w.isProbing = !lockinfo.IsPause(err)
	if lockinfo.IsPause(err) && w.request.Limit() == 0 {
		w.showPause(err)
	}
	return pause, nil
}

// wasInterrupted reports whether an outage may have cut off a request that Redis has granted.
func (w *lockWait) wasInterrupted() bool { return w.outages > 0 || w.agentHasEnded.Load() }

// maxTimerDelay is the delay of a timer beyond which this process must have been stopped, or starved of CPU time.
const maxTimerDelay = 100 * time.Millisecond

// watchForStopAt returns a function that reports whether this process was stopped at the time t. It must be
// called at most once.
func watchForStopAt(t time.Time) (wasStopped func() bool) {
	delay := make(chan time.Duration, 1)
	timer := time.AfterFunc(time.Until(t), func() { delay <- time.Since(t) })
	return func() bool {
		if timer.Stop() {
			return time.Since(t) > maxTimerDelay
		}
		return <-delay > maxTimerDelay
	}
}
