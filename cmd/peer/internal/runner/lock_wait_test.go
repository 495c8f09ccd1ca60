//go:build unix

package runner

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/locker"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/lockclient"
)

// A reply is the outcome of one request for a lock.
type reply struct {
	queued bool
	after  time.Duration
	err    error
}

// A replayLocker gives its replies in order, and notes how long each request was willing to wait.
type replayLocker struct {
	locker.Locker
	replies []reply
	waits   []string
}

func (l *replayLocker) Acquire(_ context.Context, r locker.Request, o locker.Observer) (locker.Hold, error) {
	if len(l.waits) == len(l.replies) {
		return nil, errors.New("one request too many")
	}
	next := l.replies[len(l.waits)]
	wait := fmt.Sprint(r.Wait.Truncate(10 * time.Second))
	if r.WaitForever {
		wait = "forever"
	}
	l.waits = append(l.waits, wait)
	if next.queued {
		o.Waiting(1, lockclient.Holder{})
	}
	time.Sleep(next.after)
	return stageHold{}, next.err
}

func TestRequestIsRepeatedWithWhatIsLeftOfItsWait(t *testing.T) {
	const forever = lockinfo.WaitForever
	down := reply{err: &lockclient.UnavailableError{Cause: lockclient.CauseRefused, Err: io.EOF}}
	silent := reply{after: 15 * time.Second, err: &lockclient.UnavailableError{Cause: lockclient.CauseTimeout, Err: io.EOF}}
	gone := reply{err: &locker.NoAgentError{Err: io.EOF}}
	ended := reply{queued: true, after: 15 * time.Second, err: &locker.NoAgentError{Err: io.EOF, HasAnswered: true}}
	stopping := reply{err: &locker.NoAgentError{Err: io.EOF, HasAnswered: true}}
	unclaimed := reply{queued: true, err: lockinfo.ErrNotClaimed}
	lost := reply{err: lockinfo.GrantLost(lockclient.ErrLost)}
	held := reply{err: &lockclient.HeldError{}}
	granted := reply{}
	for name, tt := range map[string]struct {
		wait, connectWait time.Duration
		replies           []reply
		waits             string // rounded down to tens of seconds
		code              int
	}{
		"never queued":                   {forever, 0, []reply{down}, "forever", exit.Unavailable},
		"no agent":                       {time.Minute, 0, []reply{gone}, "1m0s", exit.Unavailable},
		"the agent restarts":             {time.Minute, 0, []reply{ended, gone, granted}, "1m0s 40s 40s", exit.OK},
		"the agent is just stopping":     {forever, 0, []reply{stopping, gone, granted}, "forever forever forever", exit.OK},
		"the agent and Redis restart":    {time.Minute, 0, []reply{ended, down, down, granted}, "1m0s 40s 40s 40s", exit.OK},
		"the wait ends without an agent": {15 * time.Second, 0, []reply{ended}, "10s", exit.Unavailable},
		"three late claims":              {forever, 0, []reply{unclaimed, unclaimed, unclaimed, granted}, "forever forever forever forever", exit.OK},
		"a late claim, and no agent":     {forever, 0, []reply{unclaimed, gone, granted}, "forever forever forever", exit.OK},
		"a lost grant, and no Redis":     {time.Minute, 0, []reply{lost, down, granted}, "1m0s 50s 50s", exit.OK},
		"three lost grants":              {forever, 0, []reply{lost, lost, lost}, "forever forever forever", exit.Unavailable},
		"the wait starts over":           {time.Minute, time.Hour, []reply{silent, down, held, granted}, "0s 0s 0s 1m0s", exit.OK},
		"a refused probe":                {forever, time.Hour, []reply{down, granted}, "0s forever", exit.OK},
		"the first request counts":       {forever, 10 * time.Second, []reply{silent}, "0s", exit.Unavailable},
		"the time in the queue does not": {15 * time.Second, 10 * time.Second, []reply{held, ended, granted}, "0s 10s 0s", exit.OK},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				request := locker.Request{Name: "demo", Wait: max(tt.wait, 0), WaitForever: tt.wait < 0}
				spec := &Spec{Request: request, ConnectWait: tt.connectWait, Out: &output.Printer{Stderr: io.Discard}}
				locks := &replayLocker{replies: tt.replies}
				_, err := NewAttempt(spec, locks, AttemptOptions{}).Acquire(t.Context(), nil)
				code := exit.OK
				if err != nil {
					code, _ = exit.CodeOf(err)
				}
				if waits := strings.Join(locks.waits, " "); code != tt.code || waits != tt.waits {
					t.Errorf("Acquire = %v with status %d after the waits %q, want %d after %q", err, code, waits, tt.code, tt.waits)
				}
			})
		})
	}
}

// The agent returns after 8 s, but its Redis is down.
func TestAgentAndRedisShareOneConnectWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		down := &lockclient.UnavailableError{Cause: lockclient.CauseRefused, Err: errors.New("no")}
		attempt := NewAttempt(&Spec{ConnectWait: 10 * time.Second, Out: &output.Printer{}}, nil, AttemptOptions{})
		attempt.openLocks = func() (locker.Locker, error) {
			if time.Since(began) < 8*time.Second {
				return nil, &api.UnreachableError{Err: io.EOF}
			}
			return scriptedLocker{answer: func(time.Duration, locker.Observer) error { return down }}, nil
		}
		if _, err := attempt.Acquire(t.Context(), nil); !errors.Is(err, down) || time.Since(began) != 10*time.Second {
			t.Errorf("Acquire = %v after %v, want the error of Redis after 10s", err, time.Since(began))
		}
	})
}
