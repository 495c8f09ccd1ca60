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

// A Locker acquires locks, directly in Redis or through the agent of this host.
type Locker interface {
	// acquire acquires j's lock, and waits as long as j allows. Near the front of the queue it
	// starts the guard (the helper process that supervises COMMAND) in advance. It returns the
	// errors of package lockclient or of the agent's client.
	acquire(ctx context.Context, j *Job) (Hold, error)
	// Inspect returns the holders and waiters of the lock name.
	Inspect(ctx context.Context, name string) (api.Lock, error)
	elector.Publisher
	// history returns the recorder that writes the run history for this Locker's locks. Close also
	// closes the recorder.
	history() *recorder
	Close() error
}

// Hold is a held lock: a *lockclient.Lock or an *agentHold.
type Hold interface {
	Name() string
	Fence() uint64
	// Deadlines returns when the lease ends, and when a command with this grace period must get
	// SIGTERM and SIGKILL to be gone by then.
	Deadlines(grace time.Duration) lockclient.Deadlines
	// TopUp renews the lease unless more than two thirds of its TTL are left.
	TopUp(ctx context.Context)
	Lost() <-chan struct{}
	Err() error
	// RenewErr returns why the last renewal failed, if it did.
	RenewErr() error
	// AtLeast keeps the lock held until d after its grant, and waits until Redis has stored that.
	AtLeast(d time.Duration) error
	Release(ctx context.Context) error
}

// attachHold configures the guard process so that the lock is released once this process, the guard
// and COMMAND have all ended. With direct Redis access the guard gets a handle to release the lock.
// With the agent, all three processes share the connection that holds it.
func attachHold(cfg *guard.Config, held Hold) {
	switch h := held.(type) {
	case *lockclient.Lock:
		cfg.Hold = h.Handle()
	case *agentHold:
		cfg.Conn = h.conn.raw
	}
}

// OpenLocker returns a Locker for j. It uses Redis directly if this user can read the Redis
// settings, and otherwise goes through the agent.
func (j *Job) OpenLocker(ctx context.Context, connector Connector) (Locker, error) {
	if runtime.GOOS != "linux" && output.IsTerminal(j.Out.Stderr) {
		j.Out.Note("on %s a child of COMMAND that starts its own session may outlive the lock, and so may COMMAND when the machine sleeps; see `peer help install`", runtime.GOOS)
	}
	client, err := connector.Redis(ctx, func(c *lockclient.Config) {
		c.TTL = j.TTL
		c.Command = j.commandName()
	})
	switch {
	case err != nil:
		return nil, err
	case client == nil && j.ErrWithoutRedis != nil:
		return nil, j.ErrWithoutRedis
	case client == nil:
		return agentLocker{NewAgentPublisher(connector, j.TTL), newAgentRecorder(connector)}, nil
	}
	publisher := elector.NewRedis(client)
	publisher.SetLockTTL(j.TTL)
	return redisLocker{client, publisher, newRedisRecorder(client)}, nil
}

// redisLocker acquires locks directly in Redis.
type redisLocker struct {
	*lockclient.Client
	publisher *elector.Redis
	recorder  *recorder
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
	return r.publisher.Inspect(ctx, name)
}

// Publish implements elector.Publisher.
func (r redisLocker) Publish(ctx context.Context, name, node, text string, slots int) (elector.Lock, error) {
	return r.publisher.Publish(ctx, name, node, text, slots)
}

// acquireLock acquires the lock. If --wait is shorter than Redis may take to answer, it first tries
// without queueing and with a longer timeout. So even a short wait obtains a free lock. The caller
// can also tell a held lock from an unresponsive Redis, which have different exit codes.
func (r redisLocker) acquireLock(ctx context.Context, j *Job) (*lockclient.Lock, error) {
	onWait := lockclient.OnWait(func(w lockclient.Waiting) {
		if w.Position <= 2 { // the lock may be granted before position 1 is reported
			j.prepareGuard(guard.Config{Hold: w.Handle()})
		}
		j.showWaiting(j.Name, w.Position, w.Holder)
	})
	onRetry := lockclient.OnRetry(func(err error) { j.showRetry("get", j.Name, err) })
	opts := append(lockinfo.SharingOptions(j.Slots, j.Shared), onWait, onRetry)
	if j.member != "" {
		opts = append(opts, lockclient.WithNode(j.member))
	}
	if j.WaitForever {
		return r.Acquire(ctx, j.Name, opts...)
	}
	waitCtx, cancel := context.WithTimeoutCause(ctx, j.Wait, errWaitTimeout)
	defer cancel()
	var tryErr error
	if j.Wait < redisReplyTimeout {
		tryCtx, cancel := context.WithTimeoutCause(ctx, redisReplyTimeout, errWaitTimeout)
		defer cancel()
		l, err := r.TryAcquire(tryCtx, j.Name, lockinfo.SharingOptions(j.Slots, j.Shared)...)
		// If Redis was unavailable, it may recover during the wait. But a request whose connection
		// broke (CauseCut) is not retried, because it may have acquired the lock.
		u, ok := errors.AsType[*lockclient.UnavailableError](err)
		mayRecover := ok && u.Cause != lockclient.CauseCut && waitCtx.Err() == nil
		tryErr = err
		if !mayRecover && !errors.Is(err, lockclient.ErrHeld) {
			return l, err
		}
	}
	l, err := r.Acquire(waitCtx, j.Name, opts...)
	if tryErr != nil && errors.Is(err, errWaitTimeout) && !errors.Is(err, lockclient.ErrHeld) {
		return nil, tryErr
	}
	return l, err
}
