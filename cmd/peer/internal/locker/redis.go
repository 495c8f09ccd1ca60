//go:build unix

package locker

import (
	"context"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/elector"
	"github.com/peerhq/peer/internal/lockinfo"
	"github.com/peerhq/peer/internal/recorder"
	"github.com/peerhq/peer/internal/schedule"
	"github.com/peerhq/peer/lockclient"
)

// redisReplyTimeout is how long Redis may take to answer, even if --wait is shorter. It leaves room
// for opening a TLS connection to another continent, which takes about one second.
const redisReplyTimeout = 2 * time.Second

// redisLocker acquires locks directly in Redis.
type redisLocker struct {
	client    *lockclient.Client
	publisher *elector.Redis
	history   *recorder.Recorder
	noHistory bool
}

func (l redisLocker) Acquire(ctx context.Context, r Request, o Observer) (Hold, error) {
	onWait := lockclient.OnWait(func(w lockclient.Waiting) {
		if isNearFront(w.Position) {
			o.NearFront(Tie{Handle: w.Handle()})
		}
		o.Waiting(w.Position, w.Holder)
	})
	opts := append(lockinfo.SharingOptions(r.Slots, r.Shared), onWait, lockclient.OnRetry(o.Retrying))
	if r.Node != "" {
		opts = append(opts, lockclient.WithNode(r.Node))
	}
	wait := r.Wait
	if r.WaitForever {
		wait = lockinfo.WaitForever
	}
	lock, err := lockinfo.AcquireWithin(ctx, l.client, r.Name, wait, redisReplyTimeout, errWaitTimeout, opts)
	if err != nil {
		return nil, err
	}
	return lock, nil
}

func (l redisLocker) Inspect(ctx context.Context, name string) (api.Lock, error) {
	return l.publisher.Inspect(ctx, name)
}

func (l redisLocker) Publish(ctx context.Context, name, node, text string, slots int) (elector.Lock, error) {
	return l.publisher.Publish(ctx, name, node, text, slots)
}

func (l redisLocker) RecordRun(held Hold, kind lockclient.RunKind, expect schedule.Expectation) *recorder.Run {
	return l.history.Begin(kind, recorder.ToRedis(l.client, held.Name(), "", held.Fence()).Expecting(expect))
}

func (l redisLocker) Runs(ctx context.Context, name string) ([]api.Run, error) {
	if l.noHistory {
		return nil, nil
	}
	history, err := lockinfo.ReadHistory(ctx, l.client, api.HistoryQuery{Name: name})
	return history.Runs, err
}

func (l redisLocker) ConfirmHistory(context.Context, Hold, lockclient.RunKind) error {
	if l.noHistory {
		return recorder.ErrNoHistory
	}
	return nil
}

func (l redisLocker) Release(held Hold) error {
	return release(held, ReleaseTimeout, l.history, nil)
}

func (l redisLocker) Close() error {
	l.history.Close(flushTimeout)
	return l.client.Close()
}

// isNearFront reports whether a waiter may get the lock next. The lock may be granted before
// position 1 is reported.
func isNearFront(position int) bool { return position <= 2 }
