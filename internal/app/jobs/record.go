package jobs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/jobs/jobapi"
	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/internal/base/private"
	"github.com/peerhq/peer/internal/ledger"
	"github.com/peerhq/peer/lockclient"
)

const (
	// jobRecordLifetime counts from the job's next scheduled time. It matches that of the history.
	jobRecordLifetime = 40 * 24 * time.Hour
	// maxJobRecord is twice what a full record takes with the longest names.
	maxJobRecord = 64 << 10
)

// Succeeded decides whether a run has succeeded, for the hosts that skip a job, the status and the page. The
// history's script applies the same test to find the last success. A job that was cut off never has the status 0.
func Succeeded(outcome api.RunOutcome, exitCode int) bool {
	return outcome == api.RunExited && exitCode == 0
}

// ReadJob returns the state of the job name, without its Node. A record that cannot be parsed counts as missing.
func ReadJob(ctx context.Context, c *lockclient.Client, name string) (api.JobState, error) {
	text, lock, now, err := lockclient.Private(private.LockOptions{}).ReadFencedValue(ctx, c, name)
	if err != nil {
		return api.JobState{}, err
	}
	state := api.JobState{Now: now}
	if holds := lockinfo.APILock(lock).Holders; len(holds) > 0 {
		state.Hold = &holds[0]
	}
	var record api.JobRecord
	if json.Unmarshal([]byte(text), &record) == nil {
		state.Record = &record
	}
	suspension, now, err := Ledger(c).Suspension(ctx, name)
	if suspension.Stamp != 0 {
		state.Suspension = new(APISuspension(suspension))
		state.IsSuspended = suspension.InForce(now)
	}
	return state, err
}

// IsInRecord reports whether run, from the history, was started by a `peer job` that keeps a record and obeys
// suspensions. state must have been read after run.
func IsInRecord(run ledger.Run, state api.JobState) bool {
	return state.Record != nil && state.Record.Last.Fence >= run.Fence
}

// WriteJob replaces the record of the job name. If that is refused, the error is an *api.Problem.
func WriteJob(ctx context.Context, c *lockclient.Client, name string, u jobapi.JobUpdate) error {
	u.Record.Version = api.JobRecordVersion
	text, err := json.Marshal(u.Record)
	if err != nil || len(text) > maxJobRecord {
		return api.KindBadRequest.Problem(fmt.Sprintf("the record is invalid, or longer than %d bytes", maxJobRecord), "leave it to `peer job`")
	}
	lifetime := jobRecordLifetime
	for _, run := range u.Record.Taken {
		lifetime = max(lifetime, jobRecordLifetime+time.Until(run.Next))
	}
	last := u.Record.Last
	isEnd := last.Fence == u.Fence && last.Outcome != api.RunRunning
	return writeRecord(ctx, c, name, private.FencedValue{Fence: u.Fence, Text: string(text), Lifetime: lifetime, IsEnd: isEnd})
}

// WriteRecord replaces the text that is stored beside the lock name. If fence is out of date, the error is an *api.Problem.
func WriteRecord(ctx context.Context, c *lockclient.Client, name string, fence uint64, text string, lifetime time.Duration) error {
	return writeRecord(ctx, c, name, private.FencedValue{Fence: fence, Text: text, Lifetime: lifetime})
}

func writeRecord(ctx context.Context, c *lockclient.Client, name string, u private.FencedValue) error {
	err := lockclient.Private(private.LockOptions{}).WriteFencedValue(ctx, c, name, u)
	if errors.Is(err, lockclient.ErrNotHeld) {
		return api.KindLockLost.Problem(fmt.Sprintf("the fence %d no longer holds the lock %q", u.Fence, name), "acquire the lock again")
	}
	return err
}
