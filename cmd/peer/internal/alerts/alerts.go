package alerts

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/base/retry"
)

const (
	// lockWait outlasts the failing commands of two other hosts.
	lockWait = 2*SendTimeout + 15*time.Second
	// rewriteAfter keeps the log of a quiet cluster from expiring.
	rewriteAfter = 24 * time.Hour
)

// Agent is the part of *api.Client that Run uses.
type Agent interface {
	Alerts(ctx context.Context) (api.Alerts, error)
	AlertLog(ctx context.Context, name string) (api.AlertLog, error)
	UpdateAlertLog(ctx context.Context, name string, u api.AlertLogUpdate) error
	Jobs(ctx context.Context) (api.Jobs, error)
	Do(ctx context.Context, name string, o api.LockOptions, f func(ctx context.Context, fence uint64) error) error
}

// Config configures one call. All fields are required.
type Config struct {
	Name   string // of the recipient
	Host   string // names this host until its agent has responded once
	After  time.Duration
	Remind time.Duration
	Agent  Agent
	File   *File
	// Send delivers a message, and returns nil only if it has succeeded.
	Send func(message string) error
}

// A look is what one reading of the agent and of both logs has found.
type look struct {
	judge
	host          hostLog
	log           *api.AlertLog // nil if it is out of reach
	local, shared []change
}

// Run tells what has changed, if anything has.
func Run(ctx context.Context, c Config) error {
	first, err := c.look(ctx)
	if err != nil {
		return err
	}
	earlier := slices.Concat(first.local, first.shared)
	if len(earlier) == 0 && !first.needsLock() {
		return c.File.update(func() (hostLog, error) { return c.File.read().seen(first), nil })
	}
	if slices.ContainsFunc(earlier, change.mustLast) && !retry.Sleep(ctx, c.After) {
		return context.Cause(ctx)
	}
	return c.File.update(func() (hostLog, error) { return c.confirmAndTell(ctx, earlier) })
}

// confirmAndTell looks again, under the recipient's lock if the shared log must change. It returns this host's new log.
func (c Config) confirmAndTell(ctx context.Context, earlier []change) (host hostLog, err error) {
	l, err := c.lookAgain(ctx, earlier)
	if err != nil {
		return l.host, err
	}
	if !l.needsLock() {
		return c.tell(ctx, l, 0)
	}
	wasGranted := false
	options := api.LockOptions{Wait: lockWait, Command: "peer alerts", Role: api.RoleRecord}
	lockErr := c.Agent.Do(ctx, api.AlertsLock(c.Name), options, func(ctx context.Context, fence uint64) error {
		wasGranted = true
		l, err = c.lookAgain(ctx, earlier)
		host = l.host
		if err == nil {
			host, err = c.tell(ctx, l, fence)
		}
		return nil
	})
	if wasGranted {
		return host, err
	}
	l.log = nil
	l.shared = nil
	if p, ok := errors.AsType[*api.Problem](lockErr); ok && p.Kind() == api.KindLockHeld {
		lockErr = exit.WithCode(exit.Timeout, fmt.Errorf("other hosts are still sending the alerts of %s: %w", c.Name, lockErr))
	}
	host, err = c.tell(ctx, l, 0)
	return host, cmp.Or(err, lockErr)
}

func (c Config) lookAgain(ctx context.Context, earlier []change) (look, error) {
	l, err := c.look(ctx)
	l.local = confirmed(l.local, earlier)
	l.shared = confirmed(l.shared, earlier)
	return l, err
}

// tell sends the changes of l, and then logs them. fence is 0 unless the caller holds the recipient's lock.
func (c Config) tell(ctx context.Context, l look, fence uint64) (hostLog, error) {
	if changes := slices.Concat(l.local, l.shared); len(changes) > 0 {
		var message strings.Builder
		for _, change := range changes {
			fmt.Fprintln(&message, change)
		}
		if err := c.Send(message.String()); err != nil {
			return l.host, err
		}
	}
	l.host.Open = apply(l.host.Open, l.local)
	if fence == 0 || !l.needsLock() {
		return l.host.seen(l), nil
	}
	log := api.AlertLog{ID: cmp.Or(l.log.ID, rand.Text()), Written: l.now, LossTold: l.log.LossTold || l.isLossUntold(), Open: apply(l.log.Open, l.shared)}
	if err := c.Agent.UpdateAlertLog(context.WithoutCancel(ctx), c.Name, api.AlertLogUpdate{Fence: fence, Log: log}); err != nil {
		return l.host, fmt.Errorf("failed to log what was told, so it may be told again: %w", err)
	}
	l.log = &log
	return l.host.seen(l), nil
}

// needsLock reports whether the shared log must be written.
func (l look) needsLock() bool {
	return l.log != nil && (len(l.shared) > 0 || l.now.Sub(l.log.Written) > rewriteAfter)
}

// isLossUntold reports whether Redis has lost the log that this host last saw, and no host has said so.
func (l look) isLossUntold() bool {
	return l.host.LogID != "" && l.host.LogID != l.log.ID && !l.log.LossTold
}

// look reads the shared log first. In the other order, a problem that another host tells meanwhile would seem to have ended.
func (c Config) look(ctx context.Context) (look, error) {
	l := look{host: c.File.read(), now: time.Now(), remind: c.Remind}
	log, logErr := c.Agent.AlertLog(ctx, c.Name)
	if !isOutage(logErr) && logErr != nil {
		return l, logErr
	}
	var err error
	l.Alerts, err = c.Agent.Alerts(ctx)
	switch {
	case isOutage(err):
		l.Alerts = withoutAgent(cmp.Or(l.host.Node, c.Host), err)
	case err != nil:
		return l, err
	case logErr == nil && !slices.ContainsFunc(l.Problems, isAboutRedis):
		l.log = &log
		l.shared = c.sharedChanges(ctx, l)
	case l.HasRedis && !slices.ContainsFunc(l.Problems, isAboutRedis):
		l.Problems = append(l.Problems, describe.NewProblem(api.SubjectRedis, l.Node, "", "the log of the alerts cannot be read: "+logErr.Error()))
	}
	l.local = l.changes(l.host.Open, true)
	return l, nil
}

func isAboutRedis(p api.StatusProblem) bool { return p.Kind == api.SubjectRedis }

// isOutage reports whether err means that the agent or Redis is missing, rather than that the request is refused.
func isOutage(err error) bool {
	if p, ok := errors.AsType[*api.Problem](err); ok {
		return slices.Contains([]api.Kind{api.KindRedis, api.KindNoRedis, api.KindStopping}, p.Kind())
	}
	return errors.As(err, new(*api.UnreachableError))
}

// withoutAgent returns all that a host knows when its agent does not respond.
func withoutAgent(node string, why error) api.Alerts {
	return api.Alerts{
		Node:     node,
		Problems: []api.StatusProblem{describe.NewProblem(api.SubjectAgent, node, "", "the agent of "+node+" does not respond: "+why.Error())},
		Unknown: []api.SubjectKind{
			api.SubjectRedis, api.SubjectMember, api.SubjectService, api.SubjectElection, api.SubjectJob, api.SubjectSuspension, api.SubjectWarning,
		},
	}
}

func (c Config) sharedChanges(ctx context.Context, l look) []change {
	changes := l.changes(l.log.Open, false)
	endsJob := func(c change) bool { return c.ends && c.alert.Kind == api.SubjectJob }
	if slices.ContainsFunc(changes, endsJob) {
		jobs, err := c.Agent.Jobs(ctx)
		if err != nil { // the next call tells these ends
			changes = slices.DeleteFunc(changes, endsJob)
		}
		for i, change := range changes {
			if endsJob(change) {
				changes[i] = withJobEnd(change, jobs.Jobs)
			}
		}
	}
	if l.isLossUntold() {
		text := "Redis has lost its data, so earlier problems are forgotten, and each job is unwatched until it runs again"
		changes = append(changes, change{verb: notice, alert: api.ToldAlert{Key: "redis_data", Text: text}})
	}
	return changes
}

// Test sends a message that needs no problem, once the agent has shown that this user may send alerts.
func Test(ctx context.Context, c Config) error {
	l, err := c.look(ctx)
	if err != nil {
		return err
	}
	text := fmt.Sprintf("the alerts of %s arrive from %s; current problems: %d", c.Name, l.Node, len(l.Problems))
	return c.Send(change{verb: notice, alert: api.ToldAlert{Key: "test", Text: text}}.String() + "\n")
}
