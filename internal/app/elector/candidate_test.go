package elector

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/elector/rules"
	"github.com/peerhq/peer/internal/base/retry"
)

// noAgent is the Announcer of a candidate on a host without an agent.
type noAgent struct{ soleCandidate }

func (noAgent) Election() api.Election { return api.Election{} }

// A runLog notes when the workers of a leader start and end.
type runLog struct {
	began        time.Time
	mu           sync.Mutex
	starts, ends []time.Duration
}

func (l *runLog) note(times *[]time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	*times = append(*times, time.Since(l.began))
}

// lead runs an election with a single candidate until play returns.
func lead(t *testing.T, check *Check, work func(context.Context) rules.Outcome, play func(*Candidate)) *runLog {
	log := &runLog{began: time.Now()}
	c, err := Start(t.Context(), Config{
		Name: "work", ID: "id", Locker: freeLocks{}, Announcer: noAgent{}, Check: check, Notify: func(Note) {},
		Run: func(ctx context.Context, _ Term) Result {
			log.note(&log.starts)
			defer log.note(&log.ends)
			return Result{Outcome: work(ctx)}
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	play(c)
	c.Stop(nil)
	_ = c.Wait()
	return log
}

func untilStopped(ctx context.Context) rules.Outcome {
	<-ctx.Done()
	return rules.Stopped
}

func TestUnhealthyWorkerTimeoutStartsAtLastPassingCheck(t *testing.T) {
	for name, tt := range map[string]struct{ passesUntil, stopped time.Duration }{
		"never passes":      {-1, 30 * time.Second},
		"passes for 45 s":   {45 * time.Second, 70 * time.Second},
		"passes to the end": {time.Hour, 5 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				check := &Check{Interval: 10 * time.Second, FailAfter: 30 * time.Second, Probe: func(context.Context, int) error {
					if time.Since(began) > tt.passesUntil {
						return errors.New("no answer")
					}
					return nil
				}}
				log := lead(t, check, untilStopped, func(*Candidate) { time.Sleep(5 * time.Minute) })
				if log.ends[0] != tt.stopped {
					t.Errorf("the worker was stopped after %v, want %v", log.ends[0], tt.stopped)
				}
			})
		})
	}
}

func TestReloadResetsFailureBackoff(t *testing.T) {
	for name, reload := range map[string]func(*Candidate){"restart": (*Candidate).RestartWorkers, "forward": (*Candidate).ForgetFailures} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const reloadAt = 10 * time.Minute
				log := lead(t, nil, func(context.Context) rules.Outcome { return rules.Failed }, func(c *Candidate) {
					time.Sleep(reloadAt)
					reload(c)
					time.Sleep(time.Second)
				})
				// The backoff is reset too, so the first delay is at most a second.
				if i, found := slices.BinarySearch(log.starts, reloadAt); !found || len(log.starts) < i+2 {
					t.Errorf("the workers started at %v, want a start at the reload (%v) and another within a second", log.starts, reloadAt)
				}
			})
		})
	}
}

func TestLeadersPauseGrowsOnlyIfItExitsWithinASecond(t *testing.T) {
	for runTime, want := range map[time.Duration]func(starts int) bool{
		time.Second:            func(starts int) bool { return starts >= 30 && starts <= 40 }, // each pause is 0.5 to 1 s
		999 * time.Millisecond: func(starts int) bool { return starts < 15 },
	} {
		synctest.Test(t, func(t *testing.T) {
			work := func(ctx context.Context) rules.Outcome {
				retry.Sleep(ctx, runTime)
				return rules.Exited
			}
			log := lead(t, nil, work, func(*Candidate) { time.Sleep(59500 * time.Millisecond) })
			if !want(len(log.starts)) {
				t.Errorf("workers that succeed after %v were started %d times in a minute, want 30 to 40 if they run for 1s and fewer than 15 otherwise", runTime, len(log.starts))
			}
		})
	}
}

// A testEntry is a fake published entry that records its release.
type testEntry struct {
	freeLocks
	text  string
	lost  chan struct{}
	steps chan<- string
}

func (e *testEntry) Lost() <-chan struct{} { return e.lost }

func (e *testEntry) Release(context.Context) error {
	e.steps <- "release " + e.text
	return nil
}

func TestEntryWriterPublishesChangedTextAndRetriesOnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		steps := make(chan string, 100)
		var failures atomic.Int32
		var newest atomic.Pointer[testEntry]
		w := &entryWriter{
			publish: func(_ context.Context, text string) (Lock, error) {
				if failures.Add(-1) >= 0 {
					return nil, errors.New("refused")
				}
				steps <- "publish " + text
				newest.Store(&testEntry{text: text, lost: make(chan struct{}), steps: steps})
				return newest.Load(), nil
			},
			onPublished: func(string) {},
			onError:     func(err error) { steps <- err.Error() },
			changed:     make(chan struct{}, 1),
		}
		ctx, stop := context.WithCancel(t.Context())
		go w.run(ctx)
		expect := func(want ...string) {
			t.Helper()
			time.Sleep(time.Minute)
			var got []string
			for range len(steps) {
				got = append(got, <-steps)
			}
			if !slices.Equal(got, want) {
				t.Errorf("entryWriter steps = %q, want %q", got, want)
			}
		}
		w.setText("one")
		expect("publish one")
		w.setText("one")
		expect()
		failures.Store(2)
		w.setText("two") // readers never see a gap
		expect("refused", "refused", "publish two", "release one")
		close(newest.Load().lost)
		expect("release two", "publish two")
		w.rewrite()
		expect("publish two", "release two")
		stop()
		expect("release two")
	})
}
