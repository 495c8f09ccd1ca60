package leases

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/internal/base/private"
	"github.com/peerhq/peer/lockclient"
)

// alertLogLifetime counts from the last write. `peer alerts` writes at least daily.
const alertLogLifetime = 40 * 24 * time.Hour

// AlertLog returns what the recipient name has been told. Like the record of a job, the log is stored beside its lock.
func (t *Table) AlertLog(ctx context.Context, name string) (api.AlertLog, error) {
	if t == nil {
		return api.AlertLog{}, NoRedisProblem()
	}
	text, _, _, err := lockclient.Private(private.LockOptions{}).ReadJob(ctx, t.client, api.AlertsLock(name))
	var log api.AlertLog
	if json.Unmarshal([]byte(text), &log) != nil {
		log = api.AlertLog{}
	}
	return log, Problem(name, err)
}

// UpdateAlertLog replaces that log.
func (t *Table) UpdateAlertLog(ctx context.Context, name string, u api.AlertLogUpdate) error {
	if t == nil {
		return NoRedisProblem()
	}
	u.Log.Version = api.AlertLogVersion
	text, err := json.Marshal(u.Log)
	if err != nil {
		return api.KindBadRequest.Problem(fmt.Sprintf("the log is invalid: %v", err), "leave it to `peer alerts`")
	}
	return Problem(name, lockinfo.WriteRecord(ctx, t.client, api.AlertsLock(name), u.Fence, string(text), alertLogLifetime))
}
