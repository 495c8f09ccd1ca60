//go:build unix

package runner

import (
	"context"
	"errors"
	"io"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/locker"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/app/jobs/recorder"
	"github.com/peerhq/peer/internal/ledger"
	"github.com/peerhq/peer/lockclient"
)

// A scriptedLocker's response to a lock request depends on the time elapsed since began.
type scriptedLocker struct {
	locker.Locker
	began  time.Time
	answer func(elapsed time.Duration, o locker.Observer) error
}

func (l scriptedLocker) Acquire(_ context.Context, _ locker.Request, o locker.Observer) (locker.Hold, error) {
	if err := l.answer(time.Since(l.began), o); err != nil {
		return nil, err
	}
	return stageHold{}, nil
}

func TestConnectWaitOptionLimitsRetriesWhileRedisIsDown(t *testing.T) {
	down := &lockclient.UnavailableError{Cause: lockclient.CauseRefused, Err: errors.New("no")}
	held := &lockclient.HeldError{Name: "demo"}
	paused := &lockclient.UnavailableError{Cause: lockclient.CauseNewPrimary, Err: errors.New("wait")}
	lagging := &lockclient.UnavailableError{Cause: lockclient.CauseReadOnly, Err: lockclient.ErrNotReplicated}
	unstored := exit.WithCode(exit.Unavailable, ErrNotStored)
	// until makes the locker return first until d has elapsed, and second after that.
	until := func(d time.Duration, first, second error) func(time.Duration, locker.Observer) error {
		return func(elapsed time.Duration, _ locker.Observer) error {
			if elapsed < d {
				return first
			}
			return second
		}
	}
	outageWhileWaiting := func(d time.Duration) func(time.Duration, locker.Observer) error {
		return func(_ time.Duration, o locker.Observer) error {
			o.Retrying(down)
			time.Sleep(d)
			o.Retrying(nil)
			return nil
		}
	}
	for name, tt := range map[string]struct {
		connectWait time.Duration
		answer      func(time.Duration, locker.Observer) error
		code        int
		from, to    time.Duration // when the result is due
		notes       int
	}{
		"without the flag":   {0, until(time.Second, down, nil), exit.Unavailable, 0, 0, 0},
		"Redis returns":      {time.Minute, until(20*time.Second, down, nil), exit.OK, 20 * time.Second, 21 * time.Second, 0},
		"the agent returns":  {time.Minute, until(20*time.Second, &locker.NoAgentError{Err: down}, nil), exit.OK, 20 * time.Second, 21 * time.Second, 0},
		"Redis stays away":   {time.Minute, until(time.Hour, down, nil), exit.Unavailable, time.Minute, time.Minute, 0},
		"a wrong password":   {time.Minute, until(time.Hour, &lockclient.UnavailableError{Cause: lockclient.CausePassword, Err: down}, nil), exit.Refused, 0, 0, 0},
		"held":               {time.Minute, until(time.Second, held, nil), exit.Timeout, 0, 0, 0},
		"held after a break": {time.Minute, until(20*time.Second, down, held), exit.Timeout, 22 * time.Second, 23 * time.Second, 0},
		"held by a request that the outage has cut off": {time.Minute, func(elapsed time.Duration, o locker.Observer) error {
			return until(20*time.Second, down, until(21500*time.Millisecond, held, nil)(elapsed, o))(elapsed, o)
		}, exit.OK, 22 * time.Second, 23 * time.Second, 0},
		"held by one unconfirmed grant after another": {time.Minute, func(elapsed time.Duration, o locker.Observer) error {
			shortLived := &lockclient.HeldError{Holder: lockclient.Holder{Since: time.Now()}}
			return until(time.Millisecond, lagging, until(20*time.Second, shortLived, nil)(elapsed, o))(elapsed, o)
		}, exit.OK, 20 * time.Second, 22 * time.Second, 0},
		"held after a lag":                        {time.Minute, until(20*time.Second, lagging, held), exit.Timeout, 22 * time.Second, 23 * time.Second, 0},
		"held after --at-least was not confirmed": {time.Minute, until(time.Millisecond, unstored, held), exit.Unavailable, 2 * time.Second, 3 * time.Second, 0},
		"a new primary":                           {time.Second, until(25*time.Second, paused, nil), exit.OK, 25 * time.Second, 26 * time.Second, 0},
		"one new primary after another":           {time.Second, until(time.Hour, paused, nil), exit.Unavailable, 31 * time.Second, 31 * time.Second, 0},
		"a new primary in the queue": {time.Second, func(_ time.Duration, o locker.Observer) error {
			o.Retrying(down)
			o.Retrying(paused)
			time.Sleep(time.Minute)
			o.Retrying(nil)
			return nil
		}, exit.OK, time.Minute, time.Minute, 0},
		"a short outage in the queue": {time.Minute, outageWhileWaiting(59 * time.Second), exit.OK, 59 * time.Second, 59 * time.Second, 0},
		"a long outage in the queue":  {time.Minute, outageWhileWaiting(61 * time.Second), exit.OK, 61 * time.Second, 61 * time.Second, 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				notes := make(lineChannel, 100)
				spec := &Spec{
					Name: "demo", TTL: 15 * time.Second, ConnectWait: tt.connectWait, TimeoutExitCode: exit.Timeout,
					Out: &output.Printer{Name: "lock", Stderr: notes},
				}
				began := time.Now()
				_, err := NewAttempt(spec, scriptedLocker{began: began, answer: tt.answer}, AttemptOptions{}).Acquire(t.Context(), nil)
				code := exit.OK
				if err != nil {
					code, _ = exit.CodeOf(err)
				}
				if took := time.Since(began); code != tt.code || took < tt.from || took > tt.to || len(notes) != tt.notes {
					t.Errorf("Acquire() = %v\nexit status = %d, want %d\nduration = %v, want %v to %v\nmessages printed = %d, want %d", err, code, tt.code, took, tt.from, tt.to, len(notes), tt.notes)
				}
			})
		})
	}
}

func (l scriptedLocker) Inspect(context.Context, string) (api.Lock, error) {
	return api.Lock{}, l.answer(time.Since(l.began), nil)
}

// If Redis goes down between the release and the final report, peer waits up to --connect-wait to
// write the report.
func TestConnectWaitAlsoAppliesToRecordingTheJobsResult(t *testing.T) {
	for name, tt := range map[string]struct {
		outage, signalAfter, wait time.Duration
		refused, written          bool
	}{
		"no outage":                {written: true},
		"Redis returns":            {outage: 20 * time.Second, wait: 20 * time.Second, written: true},
		"Redis stays down":         {outage: time.Hour, wait: time.Minute},
		"a signal":                 {outage: time.Hour, signalAfter: 5 * time.Second, wait: 5 * time.Second},
		"Redis refuses the report": {refused: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				locks := scriptedLocker{began: time.Now(), answer: func(elapsed time.Duration, _ locker.Observer) error {
					if elapsed < tt.outage {
						return errors.New("connection refused")
					}
					return nil
				}}
				written := false
				run := recorder.New().Begin(ledger.KindJob, func(ctx context.Context, r api.RunReport) error {
					if tt.refused {
						return errors.New("OOM")
					}
					_, err := locks.Inspect(ctx, "")
					if err == nil && r.Outcome == api.RunExited {
						written = true
					}
					return err
				})
				run.End(api.RunReport{Outcome: api.RunExited})
				signals := make(chan os.Signal, 1)
				if tt.signalAfter > 0 {
					time.AfterFunc(tt.signalAfter, func() { signals <- os.Interrupt })
				}
				err := NewAttempt(&Spec{ConnectWait: time.Minute}, locks, AttemptOptions{}).awaitEnd(t.Context(), stageHold{}, nil, run, signals)
				if took := time.Since(locks.began); err != nil || written != tt.written || took < tt.wait || took > tt.wait+time.Second {
					t.Errorf("awaitEnd = %v after %v, result recorded = %v; want nil after about %v, result recorded = %v", err, took, written, tt.wait, tt.written)
				}
			})
		})
	}
}

type lineChannel chan string

func (c lineChannel) Write(b []byte) (int, error) {
	c <- strings.TrimSpace(string(b))
	return len(b), nil
}

// A historyLocker is a scriptedLocker with these recorded runs.
type historyLocker struct {
	scriptedLocker
	locker.JobStore
	runs []api.Run
}

func (historyLocker) Node(context.Context) (string, error) { return "a", nil }

func (l historyLocker) Jobs() locker.JobStore { return l }

func (l historyLocker) Runs(context.Context, string) ([]api.Run, error) { return l.runs, nil }

// The agent has restarted during the job's request, and the lock is then held under this process's ID.
func TestJobDoesNotTakeItsOwnAbandonedGrantForARun(t *testing.T) {
	since := time.Unix(1000, 0)
	own := lockclient.Holder{Node: "a", PID: os.Getpid(), Since: since}
	for name, tt := range map[string]struct {
		holder      lockclient.Holder
		runs        []api.Run
		noOutage    bool
		wantFailure bool
	}{
		"no run has begun":                     {holder: own, wantFailure: true},
		"the last run is older":                {holder: own, runs: []api.Run{{Node: "a", Started: since.Add(-time.Hour)}}, wantFailure: true},
		"a container with the same ID runs it": {holder: own, runs: []api.Run{{Node: "a", Started: since}}},
		"another process holds the lock":       {holder: lockclient.Holder{Node: "a", PID: os.Getpid() + 1}},
		"another host has the same ID":         {holder: lockclient.Holder{Node: "b", PID: os.Getpid(), Since: since}},
		"no request was interrupted":           {holder: own, noOutage: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				answer := func(elapsed time.Duration, _ locker.Observer) error {
					if elapsed == 0 && !tt.noOutage {
						return &locker.NoAgentError{Err: io.EOF}
					}
					return &lockclient.HeldError{Holder: tt.holder}
				}
				spec := &Spec{ConnectWait: time.Minute, Out: &output.Printer{Stderr: io.Discard}}
				_, err := NewAttempt(spec, historyLocker{began: time.Now(), answer: answer, runs: tt.runs}, AttemptOptions{}).Acquire(t.Context(), nil)
				want := exit.OK
				if tt.wantFailure {
					want = exit.Unavailable
				}
				if code, _ := exit.CodeOf(err); code != want {
					t.Errorf("Acquire = %v with status %d, want %d", err, code, want)
				}
			})
		})
	}
}

func TestConnectUntilOnlyShortensConnectWait(t *testing.T) {
	down := &lockclient.UnavailableError{Cause: lockclient.CauseRefused, Err: io.EOF}
	for until, want := range map[time.Duration]time.Duration{20 * time.Second: 20 * time.Second, time.Hour: time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			spec := &Spec{ConnectWait: time.Minute, ConnectUntil: began.Add(until), Out: &output.Printer{Stderr: io.Discard}}
			locks := scriptedLocker{began: began, answer: func(time.Duration, locker.Observer) error { return down }}
			_, err := NewAttempt(spec, locks, AttemptOptions{}).Acquire(t.Context(), nil)
			if waited := time.Since(began); waited != want || !IsOutage(err) {
				t.Errorf("with %v left, Acquire returned %v after %v, want an outage after %v", until, err, waited, want)
			}
		})
	}
}
