package alerts

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/app/jobs/jobapi"
	"github.com/peerhq/peer/internal/base/retry"
	"github.com/peerhq/peer/internal/base/warning"
)

const (
	// lockWait outlasts the failing commands of two other hosts.
	lockWait = 2*SendTimeout + 15*time.Second
	// rewriteAfter keeps the log of a quiet cluster from expiring.
	rewriteAfter = 24 * time.Hour
)

// Agent is the part of jobapi.Client that Run uses.
type Agent interface {
	Alerts(ctx context.Context) (api.Alerts, error)
	AlertLog(ctx context.Context, name string) (jobapi.AlertLog, error)
	UpdateAlertLog(ctx context.Context, name string, u jobapi.AlertLogUpdate) error
	Jobs(ctx context.Context) (api.Jobs, error)
	JobState(ctx context.Context, name string) (api.JobState, error)
	Services(ctx context.Context, q api.ServicesQuery) (api.Services, error)
	Shards(ctx context.Context) (api.Shards, error)
	Do(ctx context.Context, name string, o api.LockOptions, f func(ctx context.Context, fence uint64) error) error
}

// Config configures one call. All fields are required.
type Config struct {
	Name   string // of the recipient
	Host   string // names this host until its agent has responded once
	After  time.Duration
	Remind time.Duration
	Agent  Agent
	File   Store
	// Send delivers a message, and returns nil only if it has succeeded.
	Send func(Message) error
}

// A look is what one reading of the agent and of both logs has found.
type look struct {
	judge
	host          hostLog
	log           *jobapi.AlertLog // nil if it is out of reach
	local, shared []change
	refusal       error // set if the agent does not let this user send alerts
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
	lockErr := c.Agent.Do(ctx, jobapi.AlertsLock(c.Name), options, func(ctx context.Context, fence uint64) error {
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

// tell sends the changes of l, and then logs what has become of them. fence is 0 unless the caller holds the recipient's lock.
func (c Config) tell(ctx context.Context, l look, fence uint64) (hostLog, error) {
	var sendErr error
	if m := messageOf(slices.Concat(l.local, l.shared)); m.Body != "" {
		sendErr = c.Send(m)
	}
	after := func(b book, changes []change) (next book, mustStore bool) {
		if sendErr != nil {
			return b.afterFailure(changes)
		}
		return b.afterSuccess(changes, l.now), true
	}
	l.host.book, _ = after(l.host.book, l.local)
	if fence == 0 || !l.needsLock() {
		return l.host.seen(l), sendErr
	}
	b, mustStore := after(bookOf(*l.log), l.shared)
	if !mustStore {
		return l.host.seen(l), sendErr
	}
	log := jobapi.AlertLog{
		ID: cmp.Or(l.log.ID, rand.Text()), Written: l.now, LossTold: l.log.LossTold || l.isLossUntold() && sendErr == nil,
		Open: b.Open, Untold: b.Untold, Ended: b.Ended,
	}
	if err := c.Agent.UpdateAlertLog(context.WithoutCancel(ctx), c.Name, jobapi.AlertLogUpdate{Fence: fence, Log: log}); err != nil {
		return l.host, cmp.Or(sendErr, fmt.Errorf("failed to log what was told, so it may be told again: %w", err))
	}
	l.log = &log
	return l.host.seen(l), sendErr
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
	l := look{host: c.File.read()}
	now := time.Now()
	log, logErr := c.Agent.AlertLog(ctx, c.Name)
	if logErr != nil && !isOutage(logErr) && !isRefusal(logErr) {
		return l, logErr
	}
	alerts, err := c.Agent.Alerts(ctx)
	switch {
	case isRefusal(logErr):
		l.refusal = logErr
		alerts = refusedByAgent(cmp.Or(alerts.Node, l.host.Node, c.Host), logErr)
	case isOutage(err):
		alerts = withoutAgent(cmp.Or(l.host.Node, c.Host), err)
	case err != nil:
		return l, err
	case slices.ContainsFunc(alerts.Problems, isAboutRedis):
	case logErr == nil:
		l.log = &log
	case alerts.HasRedis:
		alerts.Problems = append(alerts.Problems, describe.Raise(warning.Redis, alerts.Node, "the log of the alerts cannot be read: "+logErr.Error(),
			"run `peer doctor` on that host"))
	}
	l.judge = newJudge(alerts, bookOf(log), now, c.Remind)
	if err == nil && l.refusal == nil {
		l.evidence = c.readEvidence(ctx, l.judge, slices.Concat(l.host.Open, l.host.Untold, log.Open, log.Untold))
	}
	l.local = l.changes(l.host.book, true)
	if l.log == nil {
		return l, nil
	}
	l.shared = l.changes(bookOf(log), false)
	if l.isLossUntold() {
		text := "Redis has lost its data, so earlier problems are forgotten, and each job is unwatched until it runs again"
		l.shared = append(l.shared, change{verb: notice, alert: jobapi.ToldAlert{Key: "redis_data"}, text: text})
	}
	return l, nil
}

// readEvidence reads what has become of the problems in logged that j no longer lists. What cannot be read stays unknown,
// and a later call tells those ends.
func (c Config) readEvidence(ctx context.Context, j judge, logged []jobapi.ToldAlert) (e evidence) {
	gone := map[api.SubjectKind][]string{}
	for _, alert := range logged {
		if _, isListed := j.listed[alert.Key]; !isListed {
			gone[alert.Kind] = append(gone[alert.Kind], alert.Subject)
		}
	}
	if gone[api.SubjectJob] != nil && !slices.Contains(j.Unknown, api.SubjectJob) {
		e.jobs, e.ranByHand = c.readJobs(ctx, gone[api.SubjectJob])
	}
	if gone[api.SubjectService] != nil {
		if services, err := c.Agent.Services(ctx, api.ServicesQuery{}); err == nil {
			e.inRotation = map[string]int{}
			for _, service := range services.Services {
				e.inRotation[service.Name] = service.Eligible
			}
		}
	}
	if gone[api.SubjectElection] != nil {
		if shards, err := c.Agent.Shards(ctx); err == nil {
			e.elections = map[string]api.WorkState{}
			for _, election := range shards.Elections {
				e.elections[election.Name] = election.State
			}
		}
	}
	return e
}

func (c Config) readJobs(ctx context.Context, names []string) (jobs map[string]api.Job, ranByHand map[string]bool) {
	all, err := c.Agent.Jobs(ctx)
	if err != nil {
		return nil, nil
	}
	jobs = map[string]api.Job{}
	for _, job := range all.Jobs {
		jobs[job.Name] = job
	}
	ranByHand = map[string]bool{}
	for _, name := range names {
		if last := jobs[name].LastRun; last != nil {
			state, err := c.Agent.JobState(ctx, name)
			if err != nil {
				break // the recoveries matter more than this detail
			}
			ranByHand[name] = state.Record != nil && state.Record.Last.ByHand && state.Record.Last.Fence == last.Fence
		}
	}
	return jobs, ranByHand
}

func isAboutRedis(p api.StatusProblem) bool { return p.Kind == api.SubjectRedis }

// isOutage reports whether err means that the agent or Redis is missing, rather than that the request is refused.
func isOutage(err error) bool {
	if p, ok := errors.AsType[*api.Problem](err); ok {
		return slices.Contains([]api.Kind{api.KindRedis, api.KindNoRedis, api.KindStopping}, p.Kind())
	}
	return errors.As(err, new(*api.UnreachableError))
}

// isRefusal reports whether err means that the caller is no operator, or lacks the token.
func isRefusal(err error) bool {
	p, ok := errors.AsType[*api.Problem](err)
	return ok && (p.Status == http.StatusUnauthorized || p.Status == http.StatusForbidden)
}

// withoutAgent returns all that a host knows when its agent does not respond.
func withoutAgent(node string, why error) api.Alerts {
	return onlyAgentProblem(node, "the agent of "+node+" does not respond: "+why.Error(),
		"read its log on that host, for example with `journalctl -u peer`, and start or restart it")
}

// refusedByAgent is like withoutAgent for an agent that refuses this user, as one in a container refuses its host's root.
func refusedByAgent(node string, why error) api.Alerts {
	return onlyAgentProblem(node, "the agent of "+node+" refuses peer alerts, so this host reports no other problem: "+why.Error(),
		"add the user of that cron line to the agent's access.operator_group, or pass the agent's token with --token-file; see `peer help security`")
}

func onlyAgentProblem(node, text, fix string) api.Alerts {
	return api.Alerts{
		Node:     node,
		Problems: []api.StatusProblem{describe.Raise(warning.NotReady, node, text, fix)},
		Unknown: []api.SubjectKind{
			api.SubjectRedis, api.SubjectMember, api.SubjectService, api.SubjectElection, api.SubjectJob, api.SubjectSuspension, api.SubjectWarning,
		},
	}
}

// Test sends a message that needs no problem, once the agent has shown that this user may send alerts.
func Test(ctx context.Context, c Config) error {
	l, err := c.look(ctx)
	if err != nil || l.refusal != nil {
		return cmp.Or(err, l.refusal)
	}
	text := fmt.Sprintf("the alerts of %s arrive from %s; current problems: %d", c.Name, l.Node, len(l.Problems))
	return c.Send(messageOf([]change{{verb: notice, alert: jobapi.ToldAlert{Key: "test"}, text: text}}))
}
