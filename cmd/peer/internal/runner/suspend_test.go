//go:build unix

package runner

import (
	"context"
	"fmt"
	"os"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/locker"
)

// A queueLocker logs its calls. It grants every request but the first, which waits until it is cancelled
// and then ends as onCancel says.
type queueLocker struct {
	locker.Locker
	log      func(event string)
	onCancel func() (locker.Hold, error)
	asked    bool
}

func (l *queueLocker) Acquire(ctx context.Context, r locker.Request, _ locker.Observer) (locker.Hold, error) {
	l.log(fmt.Sprint("wait for ", r.Wait))
	if l.asked {
		return stageHold{}, nil
	}
	l.asked = true
	<-ctx.Done()
	return l.onCancel()
}

func (l *queueLocker) Release(locker.Hold) error {
	l.log("release")
	return nil
}

// A slowWithdrawal is the error of a request that takes this long to leave the queue.
type slowWithdrawal time.Duration

func (slowWithdrawal) Error() string { return "cancelled" }

func (d slowWithdrawal) AwaitWithdrawal(context.Context) { time.Sleep(time.Duration(d)) }

// ^Z comes one second into a wait. The process stays stopped for a minute.
func TestSuspendedWaiterLeavesTheQueueAndRejoinsIt(t *testing.T) {
	leavesAfter := func(d time.Duration) func() (locker.Hold, error) {
		return func() (locker.Hold, error) { return nil, slowWithdrawal(d) }
	}
	granted := func() (locker.Hold, error) { return stageHold{}, nil }
	for name, c := range map[string]struct {
		wait     time.Duration
		onCancel func() (locker.Hold, error)
		then     os.Signal // arrives 100 ms after ^Z
		want     []string  // after the first request
	}{
		"the stop counts towards --wait": {2 * time.Minute, leavesAfter(0), nil, []string{"1s stop", "1m1s wait for 59s"}},
		"--wait runs out":                {time.Minute, leavesAfter(0), nil, []string{"1s stop", "1m1s wait for 0s"}},
		"a grant at the same time":       {time.Minute, granted, nil, []string{"1s release", "1s stop", "1m1s wait for 0s"}},
		"Redis is slow":                  {time.Minute, leavesAfter(200 * time.Millisecond), nil, []string{"1.2s stop", "1m1.2s wait for 0s"}},
		"Redis hangs":                    {time.Minute, leavesAfter(time.Hour), nil, []string{"1.5s stop", "1h0m1s wait for 0s"}},
		"a second ^Z":                    {time.Minute, leavesAfter(200 * time.Millisecond), syscall.SIGTSTP, []string{"1.2s stop", "1m1.2s wait for 0s"}},
		"fg before the stop":             {time.Minute, leavesAfter(200 * time.Millisecond), syscall.SIGCONT, []string{"1.2s wait for 58.8s"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				var mu sync.Mutex
				var events []string
				log := func(event string) {
					mu.Lock()
					defer mu.Unlock()
					events = append(events, fmt.Sprint(time.Since(began), " ", event))
				}
				s := &suspender{signals: make(chan os.Signal, 1)}
				s.stop = func() {
					log("stop")
					time.AfterFunc(time.Minute, func() { s.signals <- syscall.SIGCONT })
					time.Sleep(time.Minute)
				}
				time.AfterFunc(time.Second, s.suspend)
				if c.then != nil {
					time.AfterFunc(1100*time.Millisecond, func() { s.signals <- c.then })
				}
				spec := &Spec{Request: locker.Request{Name: "demo", Wait: c.wait}}
				attempt := newAttempt(spec, &queueLocker{log: log, onCancel: c.onCancel}, attemptOptions{waits: &s.waits})
				if _, err := attempt.Acquire(t.Context(), nil); err != nil {
					t.Errorf("Acquire() = %v, want the lock", err)
				}
				synctest.Wait()
				if len(s.signals) > 0 {
					t.Errorf("%v is still pending, want no signal left that could cancel the next ^Z", <-s.signals)
				}
				if got := events[1:]; !slices.Equal(got, c.want) {
					t.Errorf("events = %q, want %q", got, c.want)
				}
			})
		})
	}
}
