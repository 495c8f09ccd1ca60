package status

import (
	"fmt"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/absence"
	"github.com/peerhq/peer/agent/internal/election"
	"github.com/peerhq/peer/agent/internal/gossipfault"
	"github.com/peerhq/peer/agent/internal/text"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/internal/base/warning"
)

// outages returns the problems that make s not OK. They are, in this order: Redis, this member, the other
// members, elections without a working leader, services that are down, members that use different Redis
// servers, and the other readiness checks.
func outages(s api.Status, in Inputs) []api.StatusProblem {
	redisPaused := lockinfo.RedisStateOf(s.Locks.Backend) == lockinfo.RedisPaused
	var redis, gossip []api.StatusProblem
	for _, c := range s.Checks {
		switch {
		case c.Status == api.CheckPass:
		case c.Name == "redis":
			p := describe.NewProblem(api.SubjectRedis, s.Node.Name, "", c.Text)
			p.Paused = redisPaused
			redis = append(redis, p)
		default:
			gossip = append(gossip, describe.NewProblem(api.SubjectAgent, s.Node.Name, "", c.Text))
		}
	}
	out := slices.Concat(redis, memberProblems(s, in))
	for _, e := range s.Elections.Stalled {
		p := describe.NewProblem(api.SubjectElection, e.Name, api.Condition(api.RunStalled), e.Text)
		p.Paused = e.Paused
		if redis == nil || !election.LacksRedis(e) { // otherwise the first problem has the error
			p.Detail = election.ExplainStall(e)
		}
		out = append(out, p)
	}
	out = append(out, downServices(s, in.View, redisPaused)...)
	if slices.ContainsFunc(s.Warnings, func(w api.Warning) bool { return w.Code == warning.RedisDiffers }) {
		out = append(out, describe.NewProblem(api.SubjectWarning, warning.RedisDiffers, "", "members do not share their locks"))
	}
	out = append(out, gossip...)
	for i := range out {
		out[i].Outage = true
	}
	return out
}

// memberProblems returns the members that are unhealthy, out of rotation or unseen, with this one first.
func memberProblems(s api.Status, in Inputs) (out []api.StatusProblem) {
	reclaimed := gossipfault.Reclaimed(in.View, in.Now)
	for _, m := range in.View.Members {
		condition, text := memberCondition(m, in.Now)
		_, isReclaimed := reclaimed[m.Instance]
		switch {
		case condition == "", isReclaimed:
		case m.Self:
			out = slices.Insert(out, 0, describe.NewProblem(api.SubjectMember, m.Name, condition, text))
		default:
			out = append(out, describe.NewProblem(api.SubjectMember, m.Name, condition, text))
		}
	}
	for _, u := range s.Cluster.Unseen {
		out = append(out, describe.NewProblem(api.SubjectMember, u.Name, api.ConditionUnseen, describe.Absent(api.ConditionUnseen, u.Name)))
	}
	return out
}

// memberCondition says why m is unhealthy or out of rotation, if it is.
func memberCondition(m cluster.Member, now time.Time) (api.Condition, string) {
	since := text.ShortDuration(now.Sub(m.Since))
	why := describe.Cause(api.State(m.State), api.Cause(m.Cause), m.Addr.String())
	switch {
	case m.State == cluster.Failed && m.Ephemeral: // an ephemeral member is not expected to return
	case m.State == cluster.Failed:
		return api.ConditionFailed, fmt.Sprintf("%s failed (%s) for %s", m.Name, why, since)
	case m.State == cluster.Suspect && m.Self:
		return api.ConditionSuspect, fmt.Sprintf("this member is out of rotation: %s, for %s", why, since)
	case m.State == cluster.Suspect:
		return api.ConditionSuspect, fmt.Sprintf("%s suspect: %s, for %s", m.Name, why, since)
	case m.Shadowed && m.Self:
		return api.ConditionConflict, fmt.Sprintf("this member is out of rotation: another member already has the name %s", m.Name)
	case m.Shadowed:
		return api.ConditionConflict, fmt.Sprintf("another member named %s is running at %s", m.Name, m.Addr)
	}
	return "", ""
}

// downServices returns the services that are down. It omits those of stalled elections, whose
// election is the problem.
func downServices(s api.Status, v *cluster.View, redisPaused bool) (out []api.StatusProblem) {
	isElected, isStalled := map[string]bool{}, map[string]bool{}
	for _, m := range v.Members {
		for _, c := range m.Candidates {
			isElected[c.Service] = true
			if slices.ContainsFunc(s.Elections.Stalled, func(e api.StalledElection) bool { return e.Name == c.Election }) {
				isStalled[c.Service] = true
			}
		}
	}
	for _, name := range s.Services.Down {
		if !isStalled[name] {
			p := describe.NewProblem(api.SubjectService, name, api.ConditionDown, describe.Absent(api.ConditionDown, name))
			p.Paused = redisPaused && isElected[name]
			out = append(out, p)
		}
	}
	return out
}

// otherProblems returns the problems that need attention although s may be OK.
func otherProblems(s api.Status, in Inputs) (out []api.StatusProblem) {
	for _, run := range s.Expected.Problems {
		if run.Problem != api.RunStalled { // that is an outage
			out = append(out, describe.NewProblem(describe.KindOfRun(run.Problem), run.Name, api.Condition(run.Problem), run.Text))
		}
	}
	for _, service := range s.Services.Degraded {
		out = append(out, describe.NewProblem(api.SubjectService, service.Name, api.ConditionDegraded, describe.Degraded(service)))
	}
	for _, name := range absence.NotReturned(in.View, in.Stats.Unseen, in.Now) {
		out = append(out, describe.NewProblem(api.SubjectMember, name, api.ConditionNotReturned, describeNotReturned(name)))
	}
	for _, w := range s.Warnings {
		isListed := w.Code == warning.NotReturned || w.Code == warning.RedisDiffers
		if describe.NeedsAttention(w.Code) && !isListed {
			p := describe.NewProblem(api.SubjectWarning, w.Code, "", w.Text)
			p.Paused = w.Code == warning.RedisNewPrimary
			out = append(out, p)
		}
	}
	return out
}
