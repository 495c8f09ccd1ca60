package status

import (
	"cmp"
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
	"github.com/peerhq/peer/internal/base/hint"
	"github.com/peerhq/peer/internal/base/warning"
)

// problems returns what is wrong in s, worst first. The functions below only raise faults. The table in package
// warning decides what they weigh, and which of them hide others.
func problems(s api.Status, in Inputs) []api.StatusProblem {
	elections := electionsByService(in.View)
	all := slices.Concat(checkProblems(s), memberProblems(s, in), serviceProblems(s, elections), stallProblems(s), in.InRedis.Problems())
	all = append(all, warningProblems(s.Warnings, all)...)
	all = withoutHidden(all, elections)
	slices.SortStableFunc(all, func(a, b api.StatusProblem) int { return warning.Compare(a.Code, b.Code) })
	return all
}

// electionsByService returns the elections whose owners announce each service.
func electionsByService(v *cluster.View) map[string][]string {
	out := map[string][]string{}
	for _, m := range v.Members {
		for _, c := range m.Candidates {
			if !slices.Contains(out[c.Service], c.Election) {
				out[c.Service] = append(out[c.Service], c.Election)
			}
		}
	}
	return out
}

// withoutHidden removes each problem that another problem of the same work explains.
func withoutHidden(all []api.StatusProblem, electionsOf map[string][]string) []api.StatusProblem {
	const thisAgent = ""
	workOf := func(p api.StatusProblem) []string {
		switch p.Kind {
		case api.SubjectService:
			return electionsOf[p.Subject]
		case api.SubjectAgent, api.SubjectRedis, api.SubjectWarning:
			return []string{thisAgent}
		}
		return []string{p.Subject}
	}
	type fault struct{ code, work string }
	isRaised := map[fault]bool{}
	for _, p := range all {
		for _, work := range workOf(p) {
			isRaised[fault{p.Code, work}] = true
		}
	}
	return slices.DeleteFunc(all, func(p api.StatusProblem) bool {
		return slices.ContainsFunc(workOf(p), func(work string) bool { return isRaised[fault{warning.Of(p.Code).HiddenBy, work}] })
	})
}

// checkProblems returns the readiness checks that do not pass, with that of Redis first.
func checkProblems(s api.Status) (out []api.StatusProblem) {
	for _, c := range s.Checks {
		switch {
		case c.Status == api.CheckPass:
		case c.Name == "redis":
			p := describe.Raise(warning.Redis, s.Node.Name, c.Text, "run `peer doctor` on that host, which tests Redis and says what to change")
			if isRedisPaused(s) {
				p.Paused = true
				p.Fix = "wait for the pause to end; it keeps two processes from holding the same lock"
			}
			out = slices.Insert(out, 0, p)
		default:
			out = append(out, describe.Raise(warning.NotReady, s.Node.Name, c.Text, "run `peer doctor` on that host, which tests its seeds and its network"))
		}
	}
	return out
}

func isRedisPaused(s api.Status) bool {
	return lockinfo.RedisStateOf(s.Locks.Backend) == lockinfo.RedisPaused
}

// memberProblems returns the members that are unhealthy, out of rotation or missing, with this one first.
func memberProblems(s api.Status, in Inputs) (out []api.StatusProblem) {
	reclaimed := gossipfault.Reclaimed(in.View, in.Now)
	for _, m := range in.View.Members {
		code, text, fix := memberFault(m, in.Now)
		_, isReclaimed := reclaimed[m.Instance]
		switch {
		case code == "", isReclaimed:
		case m.Self:
			out = slices.Insert(out, 0, describe.Raise(code, m.Name, text, fix))
		default:
			out = append(out, describe.Raise(code, m.Name, text, fix))
		}
	}
	for _, u := range s.Cluster.Unseen {
		out = append(out, describe.Raise(warning.Unseen, u.Name, describe.Absent(api.ConditionUnseen, u.Name), startOrForget(u.Name)))
	}
	for _, name := range absence.NotReturned(in.View, in.Stats.Unseen, in.Now) {
		out = append(out, describe.Raise(warning.NotReturned, name, describeNotReturned(name), startOrForget(name)))
	}
	return out
}

// memberFault says why m is unhealthy or out of rotation, if it is.
func memberFault(m cluster.Member, now time.Time) (code, what, fix string) {
	since := text.ShortDuration(now.Sub(m.Since))
	why := describe.Cause(api.State(m.State), api.Cause(m.Cause), m.Addr.String())
	const diagnose = "run `peer doctor` on that host, which tests its network paths"
	switch {
	case m.State == cluster.Failed && m.Ephemeral: // an ephemeral member is not expected to return
	case m.State == cluster.Failed:
		return warning.Failed, fmt.Sprintf("%s failed (%s) for %s", m.Name, why, since), startOrForget(m.Name)
	case m.State == cluster.Suspect && m.Self:
		return warning.Suspect, fmt.Sprintf("this member is out of rotation: %s, for %s", why, since), diagnose
	case m.State == cluster.Suspect:
		return warning.Suspect, fmt.Sprintf("%s suspect: %s, for %s", m.Name, why, since), diagnose
	case m.Shadowed && m.Self:
		return warning.Conflict, fmt.Sprintf("this member is out of rotation: another member already has the name %s", m.Name), renameFix
	case m.Shadowed:
		return warning.Conflict, fmt.Sprintf("another member named %s is running at %s", m.Name, m.Addr), renameFix
	}
	return "", "", ""
}

const renameFix = "restart one of them with a different --name"

func startOrForget(member string) string {
	return "start its agent, or run " + hint.Command("peer forget %s", member) + " if it will not come back"
}

// serviceProblems returns the services that are down or degraded.
func serviceProblems(s api.Status, electionsOf map[string][]string) (out []api.StatusProblem) {
	for _, name := range s.Services.Down {
		isElected := len(electionsOf[name]) > 0
		fix := "run " + hint.Command("peer next --explain %s", name) + " to see why"
		if !isElected {
			fix += "; if it is retired, run " + hint.Command("peer services deregister %s", name) + " on each host that still lists an instance"
		}
		p := describe.Raise(warning.ServiceDown, name, describe.Absent(api.ConditionDown, name), fix)
		p.Paused = isElected && isRedisPaused(s)
		out = append(out, p)
	}
	for _, service := range s.Services.Degraded {
		fix := hint.Command("peer services %s", service.Name) + " shows which instances are critical"
		out = append(out, describe.Raise(warning.ServiceDegraded, service.Name, describe.Degraded(service), fix))
	}
	return out
}

// stallProblems returns the elections without a working leader or shard owner.
func stallProblems(s api.Status) (out []api.StatusProblem) {
	redisFails := slices.ContainsFunc(s.Checks, func(c api.Check) bool { return c.Name == "redis" && c.Status != api.CheckPass })
	for _, e := range s.Elections.Stalled {
		p := describe.Raise(warning.ElectionStalled, e.Name, e.Text,
			"read the log of `peer elect` on the candidates' hosts; `peer locks` shows the lock's holder and waiters")
		p.Paused = e.Paused
		if !redisFails || !election.LacksRedis(e) { // otherwise the problem of Redis has the error
			p.Detail = election.ExplainStall(e)
		}
		out = append(out, p)
	}
	return out
}

// warningProblems returns the warnings that are problems, unless their fault is among raised already.
func warningProblems(warnings []api.Warning, raised []api.StatusProblem) (out []api.StatusProblem) {
	for _, w := range warnings {
		fault := warning.Of(w.Code)
		isRaised := slices.ContainsFunc(raised, func(p api.StatusProblem) bool { return p.Code == w.Code })
		if fault.Severity < warning.Attention || isRaised {
			continue
		}
		p := describe.Raise(w.Code, w.Code, w.Text, cmp.Or(w.Fix, "run `peer doctor`"))
		p.Paused = fault.Rank == warning.RankPause
		if p.Outage { // its text goes into the headline, so it must be short and appear once
			p.Text = fault.Headline
			raised = append(slices.Clip(raised), p)
		}
		out = append(out, p)
	}
	return out
}
