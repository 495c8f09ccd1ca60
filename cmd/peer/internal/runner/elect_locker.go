//go:build unix

package runner

import (
	"context"
	"errors"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/elector"
	"github.com/peerhq/peer/lockclient"
)

// electionLocker implements elector.Locker and elector.Publisher for `peer elect`. Its errors carry
// exit codes.
type electionLocker struct {
	lockers  *lockerPool
	template *Job // the settings that newJob copies
	sharded  bool
	prefixer *prefixer // nil without --prefix-output
}

// newJob returns the job for one attempt at a lock.
func (l electionLocker) newJob(name, node string) *Job {
	template := l.template
	return &Job{
		Name: name, WaitForever: true, TTL: template.TTL, Slots: template.Slots, Grace: template.Grace, StopTimeout: template.StopTimeout,
		Path: template.Path, Args: template.Args, Environ: template.Environ, Stdin: template.Stdin, Out: template.Out,
		StopDescendants: true, // a surviving daemon would run alongside the lock's next owner
		member:          node,
		systemd:         template.systemd,
		isShard:         l.sharded,

		inElection: true,
		NoHistory:  template.NoHistory,

		prefixed: l.prefixer.newOutput(name),
	}
}

func (l electionLocker) Acquire(ctx context.Context, name, node string) (elector.Lock, error) {
	j := l.newJob(name, node)
	locker := l.lockers.get()
	held, err := j.Acquire(ctx, locker, nil)
	if err != nil {
		j.Close()
		l.lockers.reopenIfRefused(err, locker)
		locker.unref()
		return nil, err
	}
	return &jobLock{Hold: held, job: j, locker: locker}, nil
}

func (l electionLocker) Inspect(ctx context.Context, name string) (api.Lock, error) {
	locker := l.lockers.get()
	defer locker.unref()
	lock, err := locker.Inspect(ctx, name)
	if err != nil {
		return lock, l.handleError(err, locker)
	}
	return lock, nil
}

func (l electionLocker) Publish(ctx context.Context, name, node, text string, slots int) (elector.Lock, error) {
	locker := l.lockers.get()
	entry, err := locker.Publish(ctx, name, node, text, slots)
	if err != nil {
		defer locker.unref()
		if errors.Is(err, elector.ErrSlotsDiffer) {
			return nil, err
		}
		return nil, l.handleError(err, locker)
	}
	return &entryLock{entry, locker}, nil
}

// handleError adds an exit code to an error of locker. If access was refused, it also has the pool
// open a new Locker, in case the password has changed.
func (l electionLocker) handleError(err error, locker *sharedLocker) error {
	if errors.Is(err, lockclient.ErrHeld) { // a lock that candidates must share is held exclusively
		return exit.WithCode(exit.Unavailable, err)
	}
	err = l.template.acquireError(err)
	l.lockers.reopenIfRefused(err, locker)
	return err
}

// A jobLock is a held lock, and the job that runs under it.
type jobLock struct {
	Hold
	job    *Job
	locker *sharedLocker
}

// Release releases the lock, unless Job.Run has done so.
func (l *jobLock) Release(context.Context) error {
	defer l.locker.unref()
	defer l.job.Close()
	return l.job.release(l.Hold)
}

// An entryLock is the shared lock that a candidate holds to publish an entry, a short text for the
// other candidates. It keeps its Locker open until the lock is released.
type entryLock struct {
	elector.Lock
	locker *sharedLocker
}

// Release removes the entry. On a direct connection to Redis it does not wait for the answer:
// lockerPool.close does that, within its own timeout. Waiting here too would delay the exit by one
// more timeout if Redis is unresponsive.
func (l *entryLock) Release(ctx context.Context) error {
	if _, direct := l.locker.Locker.(redisLocker); direct {
		l.locker.releases.Go(func() {
			defer l.locker.unref()
			_ = l.Lock.Release(context.WithoutCancel(ctx))
		})
		return nil
	}
	defer l.locker.unref()
	return l.Lock.Release(ctx)
}
