//go:build unix

package runner

import (
	"context"
	"errors"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/locker"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/retry"
	"github.com/peerhq/peer/lockclient"
)

// connectBackoff is the pause between two requests for a lock while Redis or the agent is away.
var connectBackoff = retry.Backoff{First: 100 * time.Millisecond, Max: time.Second}

// abandonedGrantWait is how long a lock client may need to release a grant whose reply was lost,
// counted from the return of Redis.
const abandonedGrantWait = 2 * time.Second

// acquireWhenReachable requests the lock. While Redis or the agent is unavailable it repeats the
// request, until --connect-wait has passed since the first failure.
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

	var giveUpAt time.Time
	afterOutage := false
	for failures := 0; ; failures++ {
		held, err := a.acquireOnce(ctx, quiet)
		if failures == 0 {
			giveUpAt = time.Now().Add(a.spec.ConnectWait)
		}
		pause := min(connectBackoff.Jittered(failures), time.Until(giveUpAt))
		switch {
		case errors.Is(err, errLate):
			return nil, err
		case afterOutage && a.spec.Wait == 0 && errors.Is(err, lockclient.ErrHeld):
			// The holder may be a request whose reply the outage has cut off. If all hosts took
			// that for a running job, the job would run nowhere.
			pause = abandonedGrantWait
			afterOutage = false
		case a.isUnavailable(err) && pause > 0:
			afterOutage = true
		default:
			return held, err
		}
		if !retry.Sleep(ctx, pause) {
			return nil, context.Cause(ctx)
		}
	}
}

// awaitRelease follows a release that has failed, which the lock client repeats in the background. It
// waits for --connect-wait until Redis is back, so that the end of the run gets into the history. It
// reports whether the lock is then as the release would have left it. A signal ends the wait.
func (a *Attempt) awaitRelease(ctx context.Context, held locker.Hold, signals <-chan os.Signal) bool {
	ctx, cancel := context.WithTimeout(ctx, a.spec.ConnectWait)
	defer cancel()
	isOurs := func(h api.LockHold) bool { return h.Fence == held.Fence() }
	lastFailure := time.Now()
	for failures := 0; ctx.Err() == nil; failures++ {
		lock, err := a.locks.Inspect(ctx, held.Name())
		switch {
		case err != nil:
			lastFailure = time.Now()
		case !slices.ContainsFunc(lock.Holds(), isOurs):
			return true
		case time.Since(lastFailure) > abandonedGrantWait+connectBackoff.Max:
			return a.spec.MinHold > 0
		}
		select {
		case <-time.After(connectBackoff.Jittered(failures)):
		case <-ctx.Done():
		case <-signals:
			return false
		}
	}
	return false
}

// isUnavailable reports whether err says that Redis or the agent cannot be reached, or is not ready.
func (a *Attempt) isUnavailable(err error) bool {
	if err == nil || errors.Is(err, lockclient.ErrHeld) { // --exit-on-timeout may give that any code
		return false
	}
	code, _ := exit.CodeOf(a.spec.acquireError(a.request.Name, err))
	return code == exit.Unavailable
}

// A quietObserver tells the user of an outage only when it has lasted for delay. Under cron, any
// output causes a mail.
type quietObserver struct {
	waitObserver
	delay time.Duration

	mu      sync.Mutex
	pending *time.Timer // shows the current outage; nil if there is none
}

func (o *quietObserver) Retrying(why error) {
	if why != nil {
		o.showLater(func() { o.waitObserver.Retrying(why) })
	} else if shown := o.stop(); shown {
		o.waitObserver.Retrying(nil)
	}
}

func (o *quietObserver) AgentEnded(addr string, why error) {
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
