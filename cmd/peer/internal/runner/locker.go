//go:build unix

package runner

import (
	"context"
	"errors"
	"runtime"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/guard"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/elector"
	"github.com/peerhq/peer/internal/lockinfo"
	"github.com/peerhq/peer/lockclient"
)

// Locker takes locks, directly in the Redis or through the agent of this host.
type Locker interface {
	// acquire gets j's lock and waits as j says. Shortly before its turn it prepares
	// the guard (j.ahead). Its errors are those of package lockclient, or of the
	// agent's client.
	acquire(ctx context.Context, j *Job) (Hold, error)
	// Inspect returns the holders and waiters of the lock name.
	Inspect(ctx context.Context, name string) (api.Lock, error)
	elector.Board
	// history returns the recorder for the runs under its locks. Close closes it.
	history() *recorder
	Close() error
}

// Hold is a held lock: a *lockclient.Lock or an *agentHold.
type Hold interface {
	Name() string
	Fence() uint64
	// Deadlines returns the current deadlines for a command with this grace.
	Deadlines(grace time.Duration) lockclient.Deadlines
	TopUp(ctx context.Context)
	Lost() <-chan struct{}
	Err() error
	// RenewErr returns why the last renewal failed, if it did.
	RenewErr() error
	// AtLeast keeps the lock held until d after its grant, and waits until Redis has stored that.
	AtLeast(d time.Duration) error
	Release(ctx context.Context) error
}

// attachHold makes sure that the lock is released when this process, the guard and the command
// have ended: either the guard releases it, or all three have the connection that holds
// it.
func attachHold(cfg *guard.Config, held Hold) {
	switch h := held.(type) {
	case *lockclient.Lock:
		cfg.Hold = h.Handle()
	case *agentHold:
		cfg.Conn = h.conn.raw
	}
}

// Locker returns the locker for j: direct if this user can read the settings of the
// Redis, otherwise through the agent.
func (j *Job) Locker(ctx context.Context, host Host) (Locker, error) {
	if runtime.GOOS != "linux" && output.IsTerminal(j.Out.Stderr) {
		j.Out.Note("on %s a child of COMMAND that starts its own session may outlive the lock, and so may COMMAND when the machine sleeps; see `peer help install`", runtime.GOOS)
	}
	client, err := host.Redis(ctx, func(c *lockclient.Config) {
		c.TTL, c.Command = j.TTL, j.commandName()
	})
	switch {
	case err != nil:
		return nil, err
	case client == nil && j.NeedsRedis != nil:
		return nil, j.NeedsRedis
	case client == nil:
		return agentLocker{NewAgentBoard(host, j.TTL), recordAtAgent(host)}, nil
	}
	board := elector.NewRedis(client)
	board.SetTTL(j.TTL)
	return redisLocker{client, board, recordInRedis(client)}, nil
}

// redisLocker takes locks directly in the Redis.
type redisLocker struct {
	*lockclient.Client
	board    *elector.Redis
	recorder *recorder
}

func (r redisLocker) history() *recorder { return r.recorder }

// Close implements Locker.
func (r redisLocker) Close() error {
	r.recorder.close()
	return r.Client.Close()
}

func (r redisLocker) acquire(ctx context.Context, j *Job) (Hold, error) {
	l, err := r.acquireLock(ctx, j)
	if err != nil {
		return nil, err
	}
	return l, nil
}

// Inspect implements Locker.
func (r redisLocker) Inspect(ctx context.Context, name string) (api.Lock, error) {
	return r.board.Inspect(ctx, name)
}

// Post implements elector.Board.
func (r redisLocker) Post(ctx context.Context, name, node, text string, slots int) (elector.Lock, error) {
	return r.board.Post(ctx, name, node, text, slots)
}

// acquireLock gets the lock. If --wait is shorter than a Redis may take to answer, it first tries
// without waiting: so a free lock is obtained, and a held lock and a Redis that does
// not answer have different exit codes.
func (r redisLocker) acquireLock(ctx context.Context, j *Job) (*lockclient.Lock, error) {
	onWait := lockclient.OnWait(func(w lockclient.Waiting) {
		if w.Position <= 2 { // the lock may be granted before position 1 is reported
			j.prepareGuard(guard.Config{Hold: w.Handle()})
		}
		j.showWaiting(j.Name, w.Position, w.Holder)
	})
	onRetry := lockclient.OnRetry(func(err error) { j.showRetry("get", j.Name, err) })
	opts := append(lockinfo.Sharing(j.Slots, j.Shared), onWait, onRetry)
	if j.member != "" {
		opts = append(opts, lockclient.WithNode(j.member))
	}
	if j.Forever {
		return r.Acquire(ctx, j.Name, opts...)
	}
	waitCtx, cancel := context.WithTimeoutCause(ctx, j.Wait, errWaitTimeout)
	defer cancel()
	var tryErr error
	if j.Wait < redisReplyTimeout {
		tryCtx, cancel := context.WithTimeoutCause(ctx, redisReplyTimeout, errWaitTimeout)
		defer cancel()
		l, err := r.TryAcquire(tryCtx, j.Name, lockinfo.Sharing(j.Slots, j.Shared)...)
		// A refusal may pass during the wait. A request that was cut may have got the lock.
		u, ok := errors.AsType[*lockclient.UnavailableError](err)
		refused := ok && u.Cause != lockclient.CauseCut && waitCtx.Err() == nil
		if tryErr = err; !refused && !errors.Is(err, lockclient.ErrHeld) {
			return l, err
		}
	}
	l, err := r.Acquire(waitCtx, j.Name, opts...)
	if tryErr != nil && errors.Is(err, errWaitTimeout) && !errors.Is(err, lockclient.ErrHeld) {
		return nil, tryErr
	}
	return l, err
}
