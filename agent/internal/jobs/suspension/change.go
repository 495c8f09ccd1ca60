package suspension

import (
	"context"
	"fmt"
	"strings"
	"time"
	"unicode"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/access"
	"github.com/peerhq/peer/agent/internal/leases"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/app/jobs"
	"github.com/peerhq/peer/internal/ledger"
)

const (
	maxReason   = 200
	maxDuration = 366 * day
	// maxRecords bounds what each agent reads every second. It is the number of watched names.
	maxRecords = 1000
)

// Suspensions returns the suspensions in force: that of name, or all if name is empty.
func (k *Keeper) Suspensions(ctx context.Context, name string) (api.Suspensions, error) {
	out := api.Suspensions{Suspensions: []api.Suspension{}}
	if k == nil {
		return out, leases.NoRedisProblem()
	}
	if name == "" {
		state, err := k.Sync(ctx)
		out.Suspensions = append(out.Suspensions, state.InForce()...)
		return out, leases.Problem(name, err)
	}
	s, err := jobs.ReadSuspension(ctx, k.cfg.Locks, name)
	if s != nil {
		out.Suspensions = append(out.Suspensions, *s)
	}
	return out, leases.Problem(name, err)
}

// Suspend suspends name, or replaces its suspension. It does not wait for the work to stop.
func (k *Keeper) Suspend(ctx context.Context, name string, r api.SuspendRequest) (api.Suspension, error) {
	if err := validate(r); err != nil {
		return api.Suspension{}, err
	}
	work, err := k.Work(ctx, name)
	if err == nil && !r.Force {
		err = jobs.SuspendRefusal(name, work)
	}
	if err != nil {
		return api.Suspension{}, err
	}
	s, err := k.change(ctx, name, func(old ledger.Suspension, now time.Time) (ledger.Suspension, error) {
		if old.Stamp == 0 && len(k.Known().Records) >= maxRecords {
			return old, api.KindNotPossible.Problem(fmt.Sprintf("%d names have been suspended in the last 40 days, which is the limit", maxRecords),
				"use fixed names for jobs and elections")
		}
		s := ledger.Suspension{Name: name, Reason: r.Reason, By: k.describeCaller(ctx), Since: now, Skipped: old.Skipped}
		if old.InForce(now) {
			s.Since = old.Since
		}
		if r.ForMS > 0 {
			s.Until = now.Add(time.Duration(r.ForMS) * time.Millisecond)
		}
		return s, nil
	})
	return jobs.APISuspension(s), err
}

func validate(r api.SuspendRequest) error {
	switch {
	case len(r.Reason) > maxReason || strings.ContainsFunc(r.Reason, unicode.IsControl):
		return api.KindBadRequest.Problem("the reason is too long, or has a control character", fmt.Sprintf("write one line of at most %d bytes", maxReason))
	case r.ForMS < 0 || r.ForMS > maxDuration.Milliseconds():
		return api.KindBadRequest.Problem("the duration is negative, or longer than a year", "leave it out to suspend the name until it is resumed")
	}
	return nil
}

func (k *Keeper) describeCaller(ctx context.Context) string {
	if caller := access.CallerOf(ctx); caller.HasUID {
		return caller.Name() + " on " + k.cfg.Node
	}
	return "an operator on " + k.cfg.Node
}

// Resume ends the suspension of name.
func (k *Keeper) Resume(ctx context.Context, name string) error {
	if k == nil {
		return leases.NoRedisProblem()
	}
	_, err := k.change(ctx, name, func(s ledger.Suspension, now time.Time) (ledger.Suspension, error) {
		if !s.InForce(now) {
			return s, jobs.NotSuspended(name)
		}
		s.Until = now
		s.Resumed = true
		return s, nil
	})
	return err
}

// RecordSkip notes that the suspension of name has just made a start of that job skip.
func (k *Keeper) RecordSkip(ctx context.Context, name string) error {
	if k == nil {
		return leases.NoRedisProblem()
	}
	return leases.Problem(name, jobs.Ledger(k.cfg.Locks).RecordSkip(ctx, name))
}

// change replaces the record of name with what update makes of it. It reads no other record from Redis.
func (k *Keeper) change(ctx context.Context, name string, update func(ledger.Suspension, time.Time) (ledger.Suspension, error)) (ledger.Suspension, error) {
	old, now, err := jobs.Ledger(k.cfg.Locks).Suspension(ctx, name)
	if err != nil {
		return old, leases.Problem(name, err)
	}
	s, err := update(old, now)
	if err != nil {
		return s, err
	}
	s.Stamp = max(now.UnixMilli(), old.Stamp+1)
	if err := jobs.Ledger(k.cfg.Locks).StoreSuspension(ctx, s); err != nil {
		return s, leases.Problem(name, err)
	}
	k.add(s, now)
	k.cfg.File.Logger.Info("changed a suspension", "name", name, "resumed", s.Resumed, "by", k.describeCaller(ctx),
		"suspension", describe.Suspension(jobs.APISuspension(s), now))
	return s, nil
}
