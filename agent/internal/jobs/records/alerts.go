package records

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/leases"
	"github.com/peerhq/peer/internal/app/jobs"
	"github.com/peerhq/peer/internal/app/jobs/jobapi"
	"github.com/peerhq/peer/internal/base/private"
	"github.com/peerhq/peer/lockclient"
)

// alertLogLifetime counts from the last write. `peer alerts` writes at least daily.
const alertLogLifetime = 40 * 24 * time.Hour

// AlertLog returns what the recipient name has been told. Like the record of a job, the log is stored beside its lock.
func (s *Store) AlertLog(ctx context.Context, name string) (jobapi.AlertLog, error) {
	if s == nil {
		return jobapi.AlertLog{}, leases.NoRedisProblem()
	}
	text, _, _, err := lockclient.Private(private.LockOptions{}).ReadFencedValue(ctx, s.cfg.Locks, jobapi.AlertsLock(name))
	var log jobapi.AlertLog
	if json.Unmarshal([]byte(text), &log) != nil {
		log = jobapi.AlertLog{}
	}
	return log, leases.Problem(name, err)
}

// UpdateAlertLog replaces that log.
func (s *Store) UpdateAlertLog(ctx context.Context, name string, u jobapi.AlertLogUpdate) error {
	if s == nil {
		return leases.NoRedisProblem()
	}
	u.Log.Version = jobapi.AlertLogVersion
	text, err := json.Marshal(u.Log)
	if err != nil {
		return api.KindBadRequest.Problem(fmt.Sprintf("the log is invalid: %v", err), "leave it to `peer alerts`")
	}
	return leases.Problem(name, jobs.WriteRecord(ctx, s.cfg.Locks, jobapi.AlertsLock(name), u.Fence, string(text), alertLogLifetime))
}
