//go:build unix

package runner

import (
	"context"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/locker"
	"github.com/peerhq/peer/internal/app/jobs/recorder"
	"github.com/peerhq/peer/internal/base/retry"
)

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
