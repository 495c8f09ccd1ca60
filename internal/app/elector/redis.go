package elector

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/jobs"
	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/internal/base/private"
	"github.com/peerhq/peer/lockclient"
)

// EntryTTL returns the TTL for the entries of a candidate whose locks have the time to live ttl. An
// entry is a short text that a candidate publishes by holding a shared lock. If the candidate dies,
// its entries must expire after its locks. A lease is renewed when two thirds of its TTL are left,
// so an entry with twice the TTL always has more than ttl left.
func EntryTTL(ttl time.Duration) time.Duration { return min(2*ttl, lockclient.MaxTTL) }

// Redis implements Locker and Publisher on a direct connection to Redis.
type Redis struct {
	client   *lockclient.Client
	opts     []lockclient.Option
	entryTTL atomic.Int64 // a time.Duration; 0 until SetLockTTL or the first Publish sets it
}

// NewRedis returns a Redis that takes locks with these options.
func NewRedis(client *lockclient.Client, opts ...lockclient.Option) *Redis {
	return &Redis{client: client, opts: slices.Clip(opts)}
}

func withNode(opts []lockclient.Option, node string) []lockclient.Option {
	if node == "" {
		return opts
	}
	return append(opts, lockclient.WithNode(node))
}

// Acquire waits for the lock name. node is the member name to show as its holder, or empty.
func (r *Redis) Acquire(ctx context.Context, name, node string) (Lock, error) {
	lock, err := r.client.Acquire(ctx, name, append(withNode(r.opts, node), lockclient.WithRole(lockclient.RoleShard))...)
	if err != nil {
		return nil, err
	}
	return lock, nil
}

// Inspect returns the holders and waiters of the lock name.
func (r *Redis) Inspect(ctx context.Context, name string) (api.Lock, error) {
	info, err := r.client.Inspect(ctx, name)
	return lockinfo.APILock(info), err
}

// Suspension returns the suspension of the election name, or nil.
func (r *Redis) Suspension(ctx context.Context, name string) (*api.Suspension, error) {
	return jobs.ReadSuspension(ctx, r.client, name)
}

// Publish publishes text as an entry on the shared lock name, until the returned Lock is released.
// slots is the lock's maximum number of holders, or 0 for no limit.
func (r *Redis) Publish(ctx context.Context, name, node, text string, slots int) (Lock, error) {
	opts := slices.Concat(withNode(r.opts, node), lockinfo.SharingOptions(slots, true), []lockclient.Option{lockclient.WithCommand(text), lockclient.WithRole(lockclient.RoleRecord)})
	if r.entryTTL.Load() == 0 {
		// The TTL of the locks is unknown, so acquire the lock once with that TTL and read its
		// deadline.
		probe, err := r.tryAcquire(ctx, name, opts)
		if err != nil {
			return nil, err
		}
		defer probe.Release(ctx) // if the release fails, the lock expires
		lockTTL := max(time.Until(probe.Deadline()), lockclient.MinTTL)
		r.entryTTL.Store(int64(EntryTTL(lockTTL)))
	}
	entry, err := r.tryAcquire(ctx, name, append(opts, lockclient.WithTTL(time.Duration(r.entryTTL.Load()))))
	if err != nil {
		return nil, err
	}
	return entry, nil
}

// SetLockTTL declares the TTL of the locks, so that the first Publish need not spend two round
// trips on measuring it.
func (r *Redis) SetLockTTL(ttl time.Duration) { r.entryTTL.Store(int64(EntryTTL(ttl))) }

func (r *Redis) tryAcquire(ctx context.Context, name string, opts []lockclient.Option) (*lockclient.Lock, error) {
	advisory := lockclient.Private(private.LockOptions{Advisory: true}).Option()
	lock, err := r.client.TryAcquire(ctx, name, append(slices.Clip(opts), advisory)...)
	if _, differ := errors.AsType[*lockclient.SlotsError](err); differ {
		return nil, fmt.Errorf("%w: %w", ErrSlotsDiffer, err)
	}
	return lock, err
}

// releaseTimeout bounds the release of a lock in Redis, because a candidate does not ask for the
// lock again before that has ended. The lock client completes the release in the background.
const releaseTimeout = 3 * time.Second

// releaseLock releases lock. Only a lock of package lockclient gets a deadline: other Lockers
// decide themselves how long a release may take.
func releaseLock(ctx context.Context, lock Lock) error {
	if _, inRedis := lock.(*lockclient.Lock); inRedis {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, releaseTimeout)
		defer cancel()
	}
	return lock.Release(ctx)
}
