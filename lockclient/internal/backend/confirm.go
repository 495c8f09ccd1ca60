package backend

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/internal/naming"
)

// A Confirmation asks how many replicas have received a command's writes. The command's batch then
// ends with one WAIT, which is in the same pipeline and so on the same connection, and a resend
// repeats both. The answer, Result.Confirmed, means nothing unless the command has written.
//
// The zero value asks for nothing. A Cluster is not supported.
type Confirmation struct {
	Replicas int           // WAIT returns as soon as this many have confirmed
	Timeout  time.Duration // or after this time, at least a millisecond
}

// DoConfirmed is like Do, with a Confirmation. Such commands have a lane of their own, so that missing
// replicas delay no others.
func (b *Backend) DoConfirmed(ctx context.Context, cmd Command, confirm Confirmation) Result {
	if confirm.Replicas == 0 {
		return b.Do(ctx, cmd, 0)
	}
	return b.single.await(&call{Command: cmd, lane: confirmedLane, confirm: confirm, callerCtx: ctx, probeAfter: defaultProbeAfter}, 0)
}

// addWait gives bt the WAIT that serves all its calls, if any of them needs one.
func (bt *batch) addWait(ctx context.Context) {
	replicas := 0
	for _, c := range bt.calls {
		replicas = max(replicas, c.confirm.Replicas)
		bt.waitTimeout = max(bt.waitTimeout, c.confirm.Timeout)
	}
	if replicas > 0 {
		bt.wait = newAttempt(ctx, "wait", replicas, bt.waitTimeout.Milliseconds())
	}
}

// pipeline returns the commands to send for bt.
func (bt *batch) pipeline() []redis.Cmder {
	if bt.wait == nil {
		return bt.cmds
	}
	return append(slices.Clip(bt.cmds), bt.wait)
}

// failure returns the error of one of bt's commands. If the command has run but the WAIT has failed,
// it returns the WAIT's error, and ofWait is true.
func (bt *batch) failure(cmd redis.Cmder) (ofWait bool, err error) {
	switch {
	case bt.wait == nil || cmd.(*attemptCmd).Val() == nil:
		return false, cmd.Err()
	case outlastedReadTimeout(bt.wait.Err()): // no replica has confirmed so far
		return false, nil
	}
	return true, bt.wait.Err()
}

// confirmed returns the answer to bt's WAIT, or 0 if there is none. bt must have been answered.
func (bt *batch) confirmed() int {
	if bt.wait == nil {
		return 0
	}
	replicas, _ := bt.wait.Int()
	return replicas
}

// MajoritySetting returns the name by which the user knows Config.MajorityOf.
func MajoritySetting() string { return naming.Choose("Config.MajorityOf", "redis.majority_of") }

// clusterConflict says why Config.MajorityOf is refused with a Cluster.
func clusterConflict() string {
	return MajoritySetting() + " does not work with a Redis Cluster, where locks move between primaries: remove it, or use Sentinel"
}

// explainMajority completes err, a failure of a batch, if Config.MajorityOf has a part in it.
func (b *Backend) explainMajority(err error, ofWait bool) {
	e, ok := errors.AsType[*Error](err)
	if !ok || b.cfg.MajorityOf == 0 {
		return
	}
	if ofWait {
		e.notExecuted = false
	}
	switch {
	case ofWait && e.Cause == CausePermission:
		e.Fix = MajoritySetting() + " needs WAIT: add +wait to the ACL of the Redis user"
	case ofWait && e.Cause == CauseCommand:
		e.Fix = MajoritySetting() + " needs WAIT: remove the setting, or use a Redis that has that command"
	case redis.HasErrorPrefix(e.Err, "CROSSSLOT"): // a Cluster that neither the URL nor the client reveals
		e.Fix = clusterConflict()
	}
}
