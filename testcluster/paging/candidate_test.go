package paging

import (
	"context"
	"errors"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/elector"
	"github.com/peerhq/peer/internal/app/elector/rules"
	"github.com/peerhq/peer/internal/app/jobs/recorder"
	"github.com/peerhq/peer/internal/base/retry"
	"github.com/peerhq/peer/internal/ledger"
	"github.com/peerhq/peer/lockclient"
)

const (
	election   = "scheduler"
	defaultTTL = 15 * time.Second // the default of `peer elect`
)

// A candidate stands in for `peer elect --restart` through the agent. That command
// needs real sockets and processes, so it cannot run in virtual time. A candidate uses the same
// elector, and sends the same requests to its agent.
type candidate struct {
	agent   *api.Client
	ttl     time.Duration
	history *recorder.Recorder
	crashes <-chan struct{} // once it is closed, the leader's command exits with status 1 within two seconds
}

// startCandidate starts a candidate, and returns a function that stops it gracefully.
func startCandidate(ctx context.Context, agent *api.Client, ttl time.Duration, crashes <-chan struct{}) (stop func(), err error) {
	id := elector.NewID()
	campaign, err := agent.Stand(ctx, election, api.Candidacy{ID: id, State: &api.CandidateState{}})
	if err != nil {
		return nil, err
	}
	c := candidate{agent, ttl, recorder.New(), crashes}
	running, err := elector.Start(ctx, elector.Config{
		Name: election, ID: id, Announcer: campaign, Locker: c, Publisher: c, Run: c.lead,
		Retryable: func(error) bool { return true }, DescribeError: error.Error, Notify: func(elector.Note) {},
	})
	if err != nil {
		return nil, err
	}
	return func() {
		running.Stop(nil)
		<-running.Done()
		c.history.Close(time.Second)
	}, nil
}

// lead runs the leader's command, and records the run in the history.
func (c candidate) lead(ctx context.Context, term elector.Term) elector.Result {
	run := c.history.Begin(ledger.KindLeader, func(ctx context.Context, r api.RunReport) error {
		r.Lease = term.Lock.(*lock).lease.Lease
		return c.agent.RecordRun(ctx, election, r)
	})
	defer run.Submit()
	select {
	case <-c.crashes:
		retry.Sleep(ctx, 2*time.Second)
	case <-ctx.Done():
	}
	switch {
	case term.Lock.Err() != nil:
		run.End(recorder.LostReport(term.Lock.Err()))
		return elector.Result{Outcome: rules.Lost, Reason: term.Lock.Err().Error()}
	case ctx.Err() != nil:
		stop, _ := errors.AsType[*elector.StopError](context.Cause(ctx))
		run.End(stop.Report())
		return elector.Result{Outcome: rules.Stopped}
	}
	run.End(api.RunReport{Outcome: api.RunExited, ExitCode: 1})
	return elector.Result{Outcome: rules.Failed, Reason: "COMMAND ended with 1"}
}

// Acquire waits for the leader's lock, which the agent renews while the request lasts.
func (c candidate) Acquire(ctx context.Context, name, _ string) (elector.Lock, error) {
	l := c.newLock(ctx)
	defer context.AfterFunc(ctx, func() { l.end(ctx.Err()) })()
	acquired := make(chan struct{})
	go func() {
		defer l.end(lockclient.ErrReleased)
		for e, err := range c.agent.Hold(l.ctx, name, api.LockOptions{TTL: c.ttl, Resumable: true}) {
			switch {
			case err != nil:
				l.end(err)
			case e.Type == api.HoldLost:
				l.end(errors.New(e.Reason))
			case e.Type == api.HoldAcquired:
				l.lease = api.Lease{Name: name, Lease: e.Lease, Fence: e.Fence, Resumable: e.Resumable}
				close(acquired)
			}
		}
	}()
	select {
	case <-acquired:
		return l, nil
	case <-l.Lost():
		return nil, l.Err()
	}
}

// Publish takes one of the election's internal locks, and renews it until it is released or lost.
func (c candidate) Publish(ctx context.Context, name, _, text string, slots int) (elector.Lock, error) {
	ttl := elector.EntryTTL(c.ttl)
	lease, err := c.agent.Acquire(ctx, name, api.LockOptions{TTL: ttl, Command: text, Slots: slots, Shared: slots == 0, Resumable: true})
	if err != nil {
		return nil, err
	}
	l := c.newLock(ctx)
	l.lease = lease
	go func() {
		for pause := ttl / 3; retry.Sleep(l.ctx, pause); {
			renewed, err := c.agent.Renew(l.ctx, l.lease)
			switch {
			case err == nil:
				lease = renewed
				pause = ttl / 3
			case hasKind(err, api.KindLockLost), hasKind(err, api.KindNoLease), time.Now().After(lease.Deadline):
				l.end(err)
			default:
				pause = ttl / 10
			}
		}
	}()
	return l, nil
}

func (c candidate) Inspect(ctx context.Context, name string) (api.Lock, error) {
	info, err := c.agent.Lock(ctx, name)
	if hasKind(err, api.KindNoLock) {
		return api.Lock{Name: name}, nil
	}
	return info, err
}

func hasKind(err error, kind api.Kind) bool {
	p, ok := errors.AsType[*api.Problem](err)
	return ok && p.Kind() == kind
}

// A lock is held through the agent. It implements elector.Lock.
type lock struct {
	agent *api.Client
	lease api.Lease
	ctx   context.Context // ends when the lock is lost or released
	end   context.CancelCauseFunc
}

func (c candidate) newLock(ctx context.Context) *lock {
	l := &lock{agent: c.agent}
	l.ctx, l.end = context.WithCancelCause(context.WithoutCancel(ctx))
	return l
}

func (l *lock) Fence() uint64         { return l.lease.Fence }
func (l *lock) Lost() <-chan struct{} { return l.ctx.Done() }
func (l *lock) Err() error            { return context.Cause(l.ctx) }

func (l *lock) Release(ctx context.Context) error {
	defer l.end(lockclient.ErrReleased)
	if err := l.Err(); err != nil {
		return err
	}
	return l.agent.Release(ctx, l.lease)
}
