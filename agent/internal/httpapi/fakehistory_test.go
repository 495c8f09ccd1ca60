package httpapi_test

import (
	"context"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/web"
)

// fakeHistory has no runs, and accepts every report.
type fakeHistory struct{}

func (fakeHistory) History(context.Context, api.HistoryQuery) (api.History, error) {
	return api.History{}, nil
}

func (fakeHistory) RecordRun(context.Context, string, api.RunReport) error { return nil }

func (fakeHistory) ForgetHistory(context.Context, string) error { return nil }

func (fakeHistory) RecordedElections(context.Context) (web.ElectionIndex, error) { return nil, nil }

func (fakeHistory) ExpectedElections() web.ElectionIndex { return nil }

// fakeRecords has no record of any job, and accepts every update.
type fakeRecords struct{}

func (fakeRecords) JobState(context.Context, string) (api.JobState, error) {
	return api.JobState{}, nil
}

func (fakeRecords) UpdateJob(context.Context, string, api.JobUpdate) error { return nil }

// fakeJobs has no jobs.
type fakeJobs struct{}

func (fakeJobs) Jobs(context.Context) (api.Jobs, error) { return api.Jobs{Jobs: []api.Job{}}, nil }

func (fakeJobs) RecentJobs() (api.Jobs, bool) { return api.Jobs{}, true }
