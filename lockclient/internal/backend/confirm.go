package backend

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/internal/base/naming"
)

// A Confirmation asks how many replicas have received a command's writes. The command's batch then
// ends with one WAIT, which is in the same pipeline and so on the same connection, and a resend
// repeats both. The answer, Result.Confirmed, means nothing unless the command has written.
//
// The zero value asks for nothing. A Cluster is not supported.
type Confirmation struct {
	Replicas int           // WAIT returns as soon as this many have confirmed
	Timeout  time.Duration // or after this time, at least a millisecond

	// CountSyncs also asks for Result.FullSyncs, with an INFO that follows the WAIT.
	CountSyncs bool
	// Identify asks for Result.Server instead of a WAIT, so Replicas must be 0. See identity.go.
	Identify bool
}

// DoConfirmed is like Do, with a Confirmation. Commands that wait for replicas have a lane of their
// own, so that missing replicas delay no others.
func (b *Backend) DoConfirmed(ctx context.Context, cmd Command, confirm Confirmation) Result {
	if confirm == (Confirmation{}) {
		return b.Do(ctx, cmd, 0)
	}
	l := confirmedLane
	if confirm.Replicas == 0 {
		l = ordinaryLane
	}
	return b.single.await(&call{Command: cmd, lane: l, confirm: confirm, callerCtx: ctx, probeAfter: defaultProbeAfter}, 0)
}

// addWait gives bt the WAIT that serves all its calls, if any of them needs one.
func (bt *batch) addWait(ctx context.Context) {
	replicas := 0
	countSyncs := false
	for _, c := range bt.calls {
		countSyncs = countSyncs || c.confirm.CountSyncs
		replicas = max(replicas, c.confirm.Replicas)
		bt.waitTimeout = max(bt.waitTimeout, c.confirm.Timeout)
	}
	if replicas > 0 {
		bt.wait = newAttempt(ctx, "wait", replicas, bt.waitTimeout.Milliseconds())
	}
	if replicas > 0 && countSyncs {
		bt.stats = newAttempt(ctx, "info", "stats")
	}
}

// pipeline returns the commands to send for bt.
func (bt *batch) pipeline() []redis.Cmder {
	cmds := bt.mergedCmds()
	switch {
	case bt.identity != nil:
		return append(slices.Clip(cmds), &bt.identity[0], &bt.identity[1])
	case bt.wait == nil:
		return cmds
	case bt.stats != nil:
		return append(slices.Clip(cmds), bt.wait, bt.stats)
	}
	return append(slices.Clip(cmds), bt.wait)
}

// failure returns the error of one of bt's commands. If the command has run but its confirmation has
// failed, it returns that error, and the name of the failed command.
func (bt *batch) failure(cmd redis.Cmder) (failed string, err error) {
	switch {
	case bt.wait == nil || cmd.(*attemptCmd).Val() == nil:
		return "", cmd.Err()
	case outlastedReadTimeout(bt.wait.Err()): // no replica has confirmed so far
		return "", nil
	case bt.wait.Err() == nil && bt.stats != nil:
		return "INFO", bt.stats.Err()
	}
	return "WAIT", bt.wait.Err()
}

// confirmed returns the answers to bt's WAIT and INFO, or 0 where there is none. bt must have been
// answered.
func (bt *batch) confirmed() (replicas int, fullSyncs int64) {
	if bt.wait != nil {
		replicas, _ = bt.wait.Int()
	}
	if bt.stats != nil {
		stats, _ := bt.stats.Text()
		fullSyncs, _ = strconv.ParseInt(infoField(stats, "sync_full"), 10, 64)
	}
	return replicas, fullSyncs
}

// MajoritySetting returns the name by which the user knows Config.MajorityOf.
func MajoritySetting() string { return naming.Choose("Config.MajorityOf", "redis.majority_of") }

// MajorityOfOne names the setting with which the user vouches for a single primary.
func MajorityOfOne() string { return naming.Choose("Config.MajorityOf to 1", "redis.majority_of: 1") }

// AcceptRisk names the one way to use a Redis that cannot keep locks exclusive.
func AcceptRisk() string {
	setting := naming.Choose("Config.AllowTwoHolders", "redis.allow_two_holders: true")
	return "set " + setting + " to accept that two processes may hold the same lock"
}

// ClusterRisk says why a Cluster is refused.
const ClusterRisk = "a Redis Cluster can lose a lock in a failover"

// ClusterFix says what to do about ClusterRisk.
func ClusterFix() string { return "use one server or Sentinel, or " + AcceptRisk() }

// explainMajority completes err, a failure of a batch, if Config.MajorityOf has a part in it.
// failed comes from batch.failure.
func (b *Backend) explainMajority(err error, failed string) {
	e, ok := errors.AsType[*Error](err)
	if !ok || b.cfg.MajorityOf == 0 {
		return
	}
	ofConfirmation := failed != ""
	if ofConfirmation {
		e.notExecuted = false
	}
	switch {
	case ofConfirmation && e.Cause == CausePermission:
		e.Fix = fmt.Sprintf("add +%s to the ACL of the Redis user, or %s", strings.ToLower(failed), AcceptRisk())
	case ofConfirmation && e.Cause == CauseCommand:
		e.Fix = fmt.Sprintf("use a Redis that has %s, or %s", failed, AcceptRisk())
	case redis.HasErrorPrefix(e.Err, "CROSSSLOT"): // a Cluster that neither the URL nor the client reveals
		e.Fix = ClusterRisk + ": " + ClusterFix()
	}
}
