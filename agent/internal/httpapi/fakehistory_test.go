package httpapi_test

import (
	"context"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/web"
	"github.com/peerhq/peer/internal/app/jobs/jobapi"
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

func (fakeRecords) UpdateJob(context.Context, string, jobapi.JobUpdate) error { return nil }

// fakeJobs has no jobs.
type fakeJobs struct{}

func (fakeJobs) Jobs(context.Context) (api.Jobs, error) { return api.Jobs{Jobs: []api.Job{}}, nil }

func (fakeJobs) RecentJobs() (api.Jobs, bool) { return api.Jobs{}, true }

// fakeSuspensions knows no name, and fakeAlerts has no problems.
type (
	fakeSuspensions struct{}
	fakeAlerts      struct{}
)

func (fakeSuspensions) Suspensions(context.Context, string) (api.Suspensions, error) {
	return api.Suspensions{Suspensions: []api.Suspension{}}, nil
}

func (fakeSuspensions) Work(context.Context, string) (api.Work, error) {
	return api.Work{Running: []api.LockHolder{}, Obstacles: []string{}}, nil
}

func (fakeSuspensions) Suspend(_ context.Context, name string, r api.SuspendRequest) (api.Suspension, error) {
	return api.Suspension{Name: name, Reason: r.Reason}, nil
}

func (fakeSuspensions) Resume(context.Context, string) error { return nil }

func (fakeAlerts) Alerts(context.Context) api.Alerts {
	return api.Alerts{Problems: []api.StatusProblem{}, Unknown: []api.SubjectKind{}, Rebooting: []string{}, Alive: []string{}}
}

func (fakeAlerts) AlertLog(context.Context, string) (jobapi.AlertLog, error) {
	return jobapi.AlertLog{}, nil
}

func (fakeAlerts) UpdateAlertLog(context.Context, string, jobapi.AlertLogUpdate) error { return nil }

func (fakeSuspensions) RecordSkip(context.Context, string) error { return nil }

// fakeCrontabs forgets every declaration.
type fakeCrontabs struct{}

func (fakeCrontabs) Crontabs(context.Context) (jobapi.Crontabs, error) {
	return jobapi.Crontabs{Crontabs: []jobapi.CalledCrontab{}}, nil
}

func (fakeCrontabs) DeclareCrontab(context.Context, string, jobapi.Crontab) error { return nil }
