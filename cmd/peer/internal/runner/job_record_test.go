//go:build unix

package runner

import (
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/locker"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/app/schedule"
	"github.com/peerhq/peer/lockclient"
)

// A memoryLocker has exclusive locks with minimum hold times, and a history.
type memoryLocker struct {
	locker.Locker
	holds map[string]*memoryHold
	runs  []api.Run
}

type memoryHold struct {
	locker.Hold
	name    string
	shown   api.LockHold
	atLeast time.Duration
}

func (h *memoryHold) Name() string  { return h.name }
func (h *memoryHold) Fence() uint64 { return h.shown.Fence }

func (h *memoryHold) AtLeast(d time.Duration) error {
	h.atLeast = d
	return nil
}

func (l *memoryLocker) Inspect(_ context.Context, name string) (api.Lock, error) {
	h := l.holds[name]
	if h == nil || h.shown.Released && time.Since(*h.shown.Since) >= h.atLeast {
		return api.Lock{}, nil
	}
	return api.Lock{Holders: []api.LockHold{h.shown}}, nil
}

func (l *memoryLocker) Acquire(ctx context.Context, r locker.Request, _ locker.Observer) (locker.Hold, error) {
	if lock, _ := l.Inspect(ctx, r.Name); len(lock.Holders) > 0 {
		return nil, &lockclient.HeldError{Name: r.Name}
	}
	holder := api.LockHolder{Node: "a", Command: r.Command, Since: new(time.Now())}
	l.holds[r.Name] = &memoryHold{name: r.Name, shown: api.LockHold{LockHolder: holder, Fence: uint64(time.Now().UnixMicro())}}
	return l.holds[r.Name], nil
}

func (l *memoryLocker) Release(h locker.Hold) error {
	h.(*memoryHold).shown.Released = true
	return nil
}

func (l *memoryLocker) Runs(context.Context, string) ([]api.Run, error) { return l.runs, nil }

// Each start is that long after midnight on 1 January, and each run succeeds at once.
func TestJobRunsOnceForEachScheduledTime(t *testing.T) {
	for _, tt := range []struct {
		expression, starts, want string
		hasHistory               bool
	}{
		{expression: "0 3 * * *", starts: "3h 3h1s 11h 26h58m 27h 27h1s", want: "3h 27h"},
		{expression: "0 3 * * *", starts: "3h 26h59m30s 27h 51h", want: "3h 26h59m30s 51h"},
		{expression: "0 3 * * *", starts: "3h 40h 41h 51h", want: "3h 40h 51h"},
		{expression: "* * * * *", starts: "0s 1s 50s 1m 1m58s 2m 3m", want: "0s 1m 1m58s 3m"},
		{expression: "@monthly", starts: "0s 167h 744h", want: "0s 744h"},
		{expression: "@monthly", starts: "0s 500h 744h", want: "0s 744h", hasHistory: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			midnight := time.Now()
			expect, _ := schedule.Parse("TZ=UTC " + tt.expression)
			locks := &memoryLocker{holds: map[string]*memoryHold{}}
			var ran []string
			for start := range strings.FieldsSeq(tt.starts) {
				after, _ := time.ParseDuration(start)
				time.Sleep(time.Until(midnight.Add(after)))
				spec := &Spec{Request: locker.Request{Name: "job"}, IsJob: true, Expect: expect, Began: time.Now(), Out: &output.Printer{Stderr: io.Discard}}
				attempt := NewAttempt(spec, locks)
				held, err := attempt.Acquire(t.Context(), nil)
				if err != nil {
					if code, quiet := exit.CodeOf(err); code != exit.OK || !quiet {
						t.Errorf("%s: the start at %s ends with status %d and %v, want a run or a silent skip", tt.expression, start, code, err)
					}
					continue
				}
				ran = append(ran, start)
				attempt.recordEnd(t.Context(), api.RunReport{Outcome: api.RunExited})
				_ = locks.Release(held)
				if tt.hasHistory {
					locks.runs = append(locks.runs, api.Run{Name: "job", Started: time.Now(), Ended: new(time.Now()), ExitCode: new(0)})
				}
			}
			if got := strings.Join(ran, " "); got != tt.want {
				t.Errorf("%s, started at %s, ran at %s; want %s", tt.expression, tt.starts, got, tt.want)
			}
		})
	}
}
