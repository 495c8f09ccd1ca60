package elector

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/elector/rules"
	"github.com/peerhq/peer/internal/base/retry"
)

// freeLocks is a Locker that grants each lock at once, and a Lock that is never lost.
type freeLocks struct{}

func (freeLocks) Acquire(context.Context, string, string) (Lock, error) { return freeLocks{}, nil }
func (freeLocks) Inspect(context.Context, string) (api.Lock, error)     { return api.Lock{}, nil }
func (freeLocks) Fence() uint64                                         { return 1 }
func (freeLocks) Lost() <-chan struct{}                                 { return nil }
func (freeLocks) Err() error                                            { return nil }
func (freeLocks) Release(context.Context) error                         { return nil }

// soleCandidate is the Announcer of the only candidate for two shards.
type soleCandidate struct{}

func (soleCandidate) Election() api.Election {
	return api.Election{Name: "work", Node: "a", Candidates: []api.Candidate{{ID: "id", Node: "a", Shards: 2}}}
}
func (soleCandidate) Err() error                               { return nil }
func (soleCandidate) Changed() <-chan struct{}                 { return nil }
func (soleCandidate) Announce([]api.Owned, api.CandidateState) {}
func (soleCandidate) Close()                                   {}

// A rolling restart moves to the next shard once the new worker has run for a second. Time spent
// starting or cleaning up does not count.
func TestRollingRestartWaitsUntilWorkerHasRunForOneSecond(t *testing.T) {
	const never = -1
	for name, c := range map[string]struct {
		start, run, cleanup time.Duration // timings of shard 0's new worker
		want                time.Duration // when the worker of shard 1 is stopped
	}{
		"runs":                     {run: time.Hour, want: time.Second},
		"runs after a slow start":  {start: 3 * time.Second, run: time.Hour, want: 4 * time.Second},
		"fails":                    {run: 900 * time.Millisecond, want: never},
		"fails after a slow start": {start: 3 * time.Second, run: 900 * time.Millisecond, want: never},
		"fails with slow cleanup":  {run: 900 * time.Millisecond, cleanup: 3 * time.Second, want: never},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				restartAt := time.Now().Add(time.Minute)
				var stoppedAfter atomic.Int64
				stoppedAfter.Store(never)
				work := func(ctx context.Context, term Term) Result {
					exited := make(chan struct{})
					if term.Shard == 1 || time.Now().Before(restartAt) {
						term.OnStarted(exited)
						<-ctx.Done()
						if term.Shard == 1 {
							stoppedAfter.CompareAndSwap(never, int64(time.Since(restartAt)))
						}
						return Result{Outcome: rules.Stopped}
					}
					retry.Sleep(ctx, c.start)
					term.OnStarted(exited)
					if !retry.Sleep(ctx, c.run) {
						return Result{Outcome: rules.Stopped}
					}
					close(exited)
					retry.Sleep(ctx, c.cleanup)
					return Result{Outcome: rules.Failed, Reason: "it has failed"}
				}
				candidate, err := Start(t.Context(), Config{
					Name: "work", ID: "id", Shards: 2, Locker: freeLocks{}, Announcer: soleCandidate{},
					Run: work, Notify: func(Note) {},
				})
				if err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Until(restartAt))
				candidate.RestartWorkers()
				time.Sleep(time.Minute)
				if got := time.Duration(stoppedAfter.Load()); got != c.want {
					t.Errorf("the second worker was stopped after %v, want %v", got, c.want)
				}
				candidate.Stop(nil)
				_ = candidate.Wait()
			})
		})
	}
}
