//go:build unix

package runner

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/guard"
	"github.com/peerhq/peer/cmd/peer/internal/locker"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/cmd/peer/internal/sdnotify"
	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/lockclient"
)

// progress tells the user, and systemd, how the work under one lock is going.
type progress struct {
	spec    *Spec
	locks   locker.Locker
	name    string // of the lock
	isShard bool   // the candidate reports for all its shards together
	systemd *sdnotify.Unit
}

func (a *Attempt) progress() progress {
	return progress{spec: a.spec, locks: a.locks, name: a.request.Name, isShard: a.isShard(), systemd: a.systemd}
}

// Waiting prints the position in the lock's queue, on a terminal only. It always warns if the
// holder is an outer peer command that runs this process, which is a deadlock.
func (p progress) Waiting(position int, holder lockclient.Holder) {
	p.systemd.SetStandby(holder.String())
	if p.runsUnder() {
		p.spec.Out.Note("%s is held by the outer command that runs this one, so both may wait for ever: take the lock only once, or use another NAME",
			output.Cell(p.name))
		return
	}
	if p.isShard || !output.IsTerminal(p.spec.Out.Stderr) {
		return
	}
	p.spec.Out.Note("%s is held by %s; %s in line", output.Cell(p.name), output.Cell(lockinfo.DescribeHolder(holder)), ordinal(position))
}

// runsUnder reports whether this process descends from a COMMAND that runs under the lock.
// Such a process inherits the lock's name and fence (fencing token) in its environment. The name
// alone is no proof, because a daemon may have inherited it from an earlier grant, so the fence
// must match the current grant.
func (p progress) runsUnder() bool {
	enclosing := p.spec.Environ.EnclosingFences(p.name)
	if len(enclosing) == 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), historyTimeout)
	defer cancel()
	lock, _ := p.locks.Inspect(ctx, p.name) // the wait itself reports an outage
	return slices.ContainsFunc(lock.Holders, func(hold api.LockHold) bool { return slices.Contains(enclosing, int64(hold.Fence)) })
}

// Retrying prints why the lock cannot be acquired now, or that it can again.
func (p progress) Retrying(why error) { p.showRetry("get", why) }

// AgentEnded prints that the wait is interrupted.
func (p progress) AgentEnded(addr string, why error) {
	if errors.Is(why, locker.ErrAgentSilent) {
		p.spec.Out.Note("the agent at %s does not respond: waiting for it; if this lasts, check its log and restart it", addr)
	} else {
		p.spec.Out.Note("the agent at %s has ended: waiting for it to restart", addr)
	}
	p.systemd.SetBlocked(fmt.Errorf("waiting for the agent: %w", why))
}

// showRetry prints why a lock currently cannot be acquired or renewed or, if why is nil, that Redis
// has recovered. It prints nothing for a shard of an election, because the candidate
// reports the error once for all shards.
func (p progress) showRetry(action string, why error) {
	p.systemd.SetBlocked(why)
	if p.isShard {
		return
	}
	if why == nil {
		p.spec.Out.Note("Redis works again for %s", output.Cell(p.name))
		return
	}
	p.spec.Out.Note("cannot %s %s, retrying: %v", action, output.Cell(p.name), why)
}

// showRenewal tells the user that renewals of the lock have begun to fail with the error current
// or, if current is nil, have recovered from the error previous.
func (p progress) showRenewal(previous, current error) {
	if errors.Is(previous, locker.ErrAgentAway) && !p.isShard {
		p.spec.Out.Note("the restarted agent has resumed %s", output.Cell(p.name))
		return
	}
	p.showRetry("renew", current)
}

// showBackgroundWait explains why a job has not ended with its COMMAND. It does so only on a terminal,
// because under cron any output causes a mail.
func (p progress) showBackgroundWait() {
	if output.IsTerminal(p.spec.Out.Stderr) {
		p.spec.Out.Note("COMMAND has exited; waiting for its background processes")
	}
}

// showCleanup tells the user if COMMAND's background processes were stopped.
func (p progress) showCleanup(res guard.Result) {
	subject := "COMMAND"
	if p.isShard {
		subject = output.Cell(p.name) + ": " + subject
	}
	switch {
	case res.Unfinished != "":
		p.spec.Out.Note("COMMAND has exited, but its background processes did not finish and were stopped: %s; "+
			"make COMMAND wait for them or stop them, or start a daemon with `setsid --fork`", res.Unfinished)
	case res.CleanedUp:
		p.spec.Out.Note("%s has exited, so its background processes were stopped", subject)
	}
}

// showFailedStop tells the user that COMMAND has exited with an error while it was being stopped.
func (p progress) showFailedStop(code int) {
	p.spec.Out.Note("%s: COMMAND exited with status %d while it was being stopped, so its cleanup may have failed", output.Cell(p.name), code)
}

// showSurvivors tells the user which processes have outlived SIGKILL. names may be empty.
func (p progress) showSurvivors(names string) {
	if names == "" {
		return
	}
	p.spec.Out.Note("%s: SIGKILL has not ended %s, probably because a disk or a mount does not respond; "+
		"peer keeps waiting and does not release the lock, so repair that, or turn this host off", output.Cell(p.name), names)
}

// showKill tells the user if COMMAND, or a process that it has left behind, was killed.
func (p progress) showKill(res guard.Result, seen supervision) {
	if !res.Killed {
		return
	}
	subject := "COMMAND"
	if res.Signal != syscall.SIGKILL {
		subject = "a process that COMMAND left behind"
	}
	if p.isShard {
		subject = output.Cell(p.name) + ": " + subject
	}
	p.spec.Out.Note("%s was killed: %s", subject, p.spec.killReason(res, seen.hung))
}

// ordinal formats n as "1st", "2nd", "3rd" and so on.
func ordinal(n int) string {
	suffix := "th"
	if n%100 < 11 || n%100 > 13 {
		switch n % 10 {
		case 1:
			suffix = "st"
		case 2:
			suffix = "nd"
		case 3:
			suffix = "rd"
		}
	}
	return fmt.Sprintf("%d%s", n, suffix)
}
