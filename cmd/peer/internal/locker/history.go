//go:build unix

package locker

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/jobs"
	"github.com/peerhq/peer/internal/app/jobs/recorder"
	"github.com/peerhq/peer/internal/app/jobs/schedule"
	"github.com/peerhq/peer/internal/ledger"
)

func (l redisJobs) RecordRun(held Hold, kind ledger.RunKind, expect schedule.Expectation, role api.Role) *recorder.Run {
	return l.history.Begin(kind, recorder.ToRedis(l.client, held.Name(), "", held.Fence()).Expecting(expect).InRole(role))
}

func (l redisJobs) Runs(ctx context.Context, name string) ([]api.Run, error) {
	if l.noHistory {
		return nil, nil
	}
	history, err := jobs.ReadHistory(ctx, l.client, api.HistoryQuery{Name: name})
	return history.Runs, err
}

func (l redisJobs) ConfirmHistory(context.Context, Hold, ledger.RunKind) error {
	if l.noHistory {
		return recorder.ErrNoHistory
	}
	return nil
}

// RecordRun reports to the agent that has granted the lock.
func (a agentJobs) RecordRun(held Hold, kind ledger.RunKind, expect schedule.Expectation, role api.Role) *recorder.Run {
	return a.history.Begin(kind, a.runWriter(held).Expecting(expect).InRole(role))
}

func (a agentJobs) runWriter(held Hold) recorder.Writer {
	return func(ctx context.Context, r api.RunReport) error {
		client, err := a.connector.Client(api.WithDialer(held.(*agentHold).dialer.dial))
		if err != nil {
			return err
		}
		defer client.Close()
		r.Lease = held.(*agentHold).leaseID
		err = client.RecordRun(ctx, held.Name(), r)
		p, refused := errors.AsType[*api.Problem](err)
		transient := refused && (p.Status >= http.StatusInternalServerError || p.Kind() == api.KindNoLease)
		if refused && !transient {
			return recorder.ErrNoHistory
		}
		return err
	}
}

func (a agentJobs) Runs(ctx context.Context, name string) ([]api.Run, error) {
	client, err := a.client()
	if err != nil {
		return nil, err
	}
	defer client.Close()
	history, err := client.History(ctx, api.HistoryQuery{Name: name})
	return history.Runs, err
}

// ConfirmHistory records the start of the next run and reads it back, because only operators may
// read the agent's settings. RecordRun later updates the same record.
func (a agentJobs) ConfirmHistory(ctx context.Context, held Hold, kind ledger.RunKind) error {
	write := a.runWriter(held)
	err := write(ctx, api.RunReport{Number: a.history.NextNumber(), Kind: string(kind)})
	if err != nil {
		return err
	}
	runs, err := a.Runs(ctx, held.Name())
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(runs, func(run api.Run) bool { return run.Fence == held.Fence() }) {
		return recorder.ErrNoHistory
	}
	return nil
}
