//go:build unix

package runner

import (
	"context"
	"errors"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/locker"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/internal/app/recorder"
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

// acquireWhenReachable requests the lock. While Redis or the agent is unavailable it repeats the
// request, until --connect-wait has passed since the first failure. The wait for a new Redis primary
// does not count.
func (a *Attempt) acquireWhenReachable(ctx context.Context) (locker.Hold, error) {
	observer := waitObserver{a.progress(), a}
	if a.spec.ConnectWait == 0 {
		return a.acquireOnce(ctx, observer)
	}
	quiet := &quietObserver{waitObserver: observer, delay: a.spec.ConnectWait}
	if output.IsTerminal(a.spec.Out.Stderr) {
		quiet.delay = 0
	}
	defer quiet.stop()

	var giveUpAt, lastFailure time.Time
	var doubt holderDoubt
	extensionLeft := maxPrimaryWaits * a.request.TTL
	for failures := 0; ; failures++ {
		held, err := a.acquireOnce(ctx, quiet)
		if failures == 0 {
			giveUpAt = time.Now().Add(a.spec.ConnectWait - a.connectWaitUsed)
			lastFailure = time.Now()
		}
		if lockinfo.IsPause(err) {
			extension := min(time.Since(lastFailure), extensionLeft)
			extensionLeft -= extension
			giveUpAt = giveUpAt.Add(extension)
		}
		lastFailure = time.Now()
		pause := min(connectBackoff.Jittered(failures), time.Until(giveUpAt))
		refusal, isHeld := errors.AsType[*lockclient.HeldError](err)
		noAgent, _ := errors.AsType[*locker.NoAgentError](err)
		switch {
		case errors.Is(err, errLate), noAgent != nil && noAgent.HasWaited:
			return nil, err
		case isHeld && a.spec.Wait == 0 && doubt.asksAgain(refusal.Holder, pause > 0):
			pause = abandonedGrantWait
		case isHeld && a.spec.Wait == 0 && doubt.unstored != nil:
			return nil, doubt.unstored
		case isHeld:
			wasInterrupted := failures > 0 || quiet.agentHasEnded.Load()
			if wasInterrupted && a.isOwnAbandonedGrant(ctx, refusal.Holder) {
				return nil, errAbandonedGrant
			}
			return nil, err
		case obstacleOf(err) == outage && pause > 0:
			doubt.recordFailure(err)
			if lockinfo.IsPause(err) && a.spec.Wait == 0 && quiet.delay == 0 {
				quiet.showPause(err)
			}
		default:
			return held, err
		}
		if !retry.Sleep(ctx, pause) {
			return nil, context.Cause(ctx)
		}
	}
}

// retryWhileAgentIsDown repeats call while the agent is unreachable or not ready, and keepsWaiting returns
// true. A terminating signal ends the wait.
func retryWhileAgentIsDown[T any](sigs *Signals, call func() (T, error), keepsWaiting func(why error) bool) (T, error) {
	for {
		result, err := call()
		problem, answered := errors.AsType[*api.Problem](err)
		isDown := locker.AgentGone(err) || answered && agentMayRecover(problem)
		if !isDown || !keepsWaiting(err) {
			return result, err
		}
		if s := sleepUnlessSignaled(sigs.exceptReloads, locker.AgentRetryInterval); s != 0 {
			return result, exit.BySignal(s)
		}
	}
}

// awaitEnd waits until the release of held and the end of run have reached Redis, for at most
// --connect-wait. A signal ends the wait. releaseErr is the result of the first release; awaitEnd
// returns it unless the lock has been released since.
func (a *Attempt) awaitEnd(ctx context.Context, held locker.Hold, releaseErr error, run *recorder.Run, signals <-chan os.Signal) error {
	if a.spec.ConnectWait == 0 {
		return releaseErr
	}
	var watcher sync.WaitGroup
	defer watcher.Wait()
	ctx, cancel := context.WithTimeout(ctx, a.spec.ConnectWait)
	defer cancel()
	watcher.Go(func() {
		select {
		case <-signals:
			cancel()
		case <-ctx.Done():
		}
	})
	if releaseErr != nil && a.awaitRelease(ctx, held) {
		releaseErr = nil
	}
	a.awaitReport(ctx, run)
	return releaseErr
}

// awaitRelease follows a release that has failed. It waits until Redis and the agent are back, and
// reports whether the lock is then as the release would have left it.
func (a *Attempt) awaitRelease(ctx context.Context, held locker.Hold) bool {
	stillHeld := func(h api.LockHold) bool { return h.Fence == held.Fence() && !h.Released }
	lastFailure := time.Now()
	for failures := 0; ctx.Err() == nil; failures++ {
		locker.RepeatRelease(ctx, held)
		lock, err := a.locks.Inspect(ctx, held.Name())
		switch {
		case err != nil:
			lastFailure = time.Now()
		case !slices.ContainsFunc(lock.Holds(), stillHeld):
			return true
		case time.Since(lastFailure) > abandonedGrantWait+connectBackoff.Max:
			return a.spec.MinHold > 0
		}
		retry.Sleep(ctx, connectBackoff.Jittered(failures))
	}
	return false
}

// awaitReport writes the end of run to the history, and retries during an outage. It gives up if the
// write fails although the lock can be read, because waiting does not fix a full Redis or its ACL.
func (a *Attempt) awaitReport(ctx context.Context, run *recorder.Run) {
	reachable := false
	for failures := 0; ctx.Err() == nil; failures++ {
		written := run.Flush(ctx)
		if written || reachable {
			return
		}
		_, err := a.locks.Inspect(ctx, a.request.Name)
		reachable = err == nil
		retry.Sleep(ctx, connectBackoff.Jittered(failures))
	}
}

// A quietObserver tells the user of an outage only when it has lasted for delay. Under cron, any
// output causes a mail.
type quietObserver struct {
	waitObserver
	delay time.Duration

	mu      sync.Mutex
	pending *time.Timer // shows the current outage; nil if there is none

	pauseShown    sync.Once
	agentHasEnded atomic.Bool
}

// showPause explains the pause of a new primary, once. A request that does not wait for the lock
// returns that error instead of reporting it to its observer.
func (o *quietObserver) showPause(why error) {
	o.pauseShown.Do(func() { o.waitObserver.Retrying(why) })
}

func (o *quietObserver) Retrying(why error) {
	if lockinfo.IsPause(why) && o.delay > 0 {
		o.stop()
	} else if why != nil {
		o.showLater(func() { o.waitObserver.Retrying(why) })
	} else if shown := o.stop(); shown {
		o.waitObserver.Retrying(nil)
	}
}

func (o *quietObserver) AgentEnded(addr string, why error) {
	o.agentHasEnded.Store(true)
	o.showLater(func() { o.waitObserver.AgentEnded(addr, why) })
}

// Waiting ends an outage too: a new agent reports only the position in the queue.
func (o *quietObserver) Waiting(position int, holder lockclient.Holder) {
	o.stop()
	o.waitObserver.Waiting(position, holder)
}

func (o *quietObserver) showLater(show func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.pending == nil {
		o.pending = time.AfterFunc(o.delay, show)
	}
}

// stop ends the current outage, and reports whether the user has been told of it.
func (o *quietObserver) stop() (shown bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	shown = o.pending != nil && !o.pending.Stop()
	o.pending = nil
	return shown
}
