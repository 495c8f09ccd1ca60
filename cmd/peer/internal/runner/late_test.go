//go:build unix

package runner

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/locker"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/ledger"
)

// A lateLocker grants the lock after a delay, and has a history.
type lateLocker struct {
	locker.Locker
	locker.JobStore
	delay      time.Duration
	runs       []api.Run
	released   int
	releaseErr error
}

type keptHold struct{ locker.Hold }

func (keptHold) AtLeast(time.Duration) error { return nil }

func (l *lateLocker) Acquire(context.Context, locker.Request, locker.Observer) (locker.Hold, error) {
	time.Sleep(l.delay)
	return keptHold{}, nil
}

func (l *lateLocker) Inspect(context.Context, string) (api.Lock, error) {
	return api.Lock{Holder: &api.LockHolder{Since: new(time.Now())}}, nil
}

func (l *lateLocker) Jobs() locker.JobStore { return l }

func (l *lateLocker) Runs(context.Context, string) ([]api.Run, error) { return l.runs, nil }

func (*lateLocker) ConfirmHistory(context.Context, locker.Hold, ledger.RunKind) error { return nil }

func (l *lateLocker) Release(locker.Hold) error {
	l.released++
	return l.releaseErr
}

func TestDelayedHostSkipsAJobThatAnotherHostAlreadyRan(t *testing.T) {
	const s = time.Second
	for name, tt := range map[string]struct {
		delay, otherRanAt, wait time.Duration // --at-least is 30 s
		reportDelay             time.Duration
		noHistory               bool
		code                    int
	}{
		"another host was in time":        {delay: 42 * s, code: exit.Timeout},
		"another host was less late":      {delay: 90 * s, otherRanAt: 50 * s, code: exit.Timeout},
		"another host's clock is ahead":   {delay: 25 * s, otherRanAt: -10 * s, code: exit.Timeout},
		"just as the lock expires":        {delay: 30 * s, otherRanAt: s / 10, code: exit.Timeout},
		"its start was recorded late":     {delay: 32 * s, reportDelay: 4 * s, code: exit.Timeout},
		"Redis was away for all":          {delay: 42 * s, otherRanAt: -60 * s},
		"an old run's token was ahead":    {delay: 42 * s, reportDelay: -time.Hour},
		"released by force, to repeat it": {delay: 2 * s, otherRanAt: -5 * s},
		"it asked to wait":                {delay: 30 * s, wait: 60 * s},
		"a little late, without history":  {delay: 20 * s, otherRanAt: -60 * s, noHistory: true},
		"too late, without history":       {delay: 42 * s, otherRanAt: -60 * s, noHistory: true, code: exit.Unavailable},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				spec := &Spec{
					Name: "job", Wait: tt.wait, Began: time.Now(), MinHold: 30 * s, ConnectWait: 120 * s,
					NoHistory: tt.noHistory, TimeoutExitCode: exit.Timeout, Out: &output.Printer{Name: "lock", Stderr: io.Discard},
				}
				granted := time.Now().Add(tt.otherRanAt)
				other := api.Run{Name: "job", Node: "b", Fence: uint64(granted.UnixMicro()), Started: granted.Add(tt.reportDelay)}
				locks := &lateLocker{delay: tt.delay, runs: []api.Run{other}}
				_, err := NewAttempt(spec, locks, AttemptOptions{}).Acquire(t.Context(), nil)
				code := exit.OK
				if err != nil {
					code, _ = exit.CodeOf(err)
				}
				if code != tt.code || locks.released != min(tt.code, 1) {
					t.Errorf("the attempt ended with status %d (error: %v) and %d lock releases, want status %d, with one release only if that status is nonzero", code, err, locks.released, tt.code)
				}
			})
		})
	}
}

func TestLateSkipFailsIfItLeavesTheLockTaken(t *testing.T) {
	for want, releaseErr := range map[int]error{exit.OK: nil, exit.Unavailable: errors.New("no majority")} {
		synctest.Test(t, func(t *testing.T) {
			spec := &Spec{
				Name: "job", Began: time.Now(), MinHold: 30 * time.Second, ConnectWait: time.Minute,
				Out: &output.Printer{Name: "lock", Stderr: io.Discard},
			}
			other := api.Run{Name: "job", Node: "b", Started: time.Now()}
			locks := &lateLocker{delay: 42 * time.Second, runs: []api.Run{other}, releaseErr: releaseErr}
			_, err := NewAttempt(spec, locks, AttemptOptions{}).Acquire(t.Context(), nil)
			if code, _ := exit.CodeOf(err); code != want || locks.released != 1 {
				t.Errorf("if the release returns %v, the status is %d (%v) after %d releases, want %d after one", releaseErr, code, err, locks.released, want)
			}
		})
	}
}
