package status

import (
	"fmt"
	"slices"
	"strings"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/absence"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/internal/base/warning"
)

// Alerts returns the problems of s, the result of Build(in), for `peer alerts`.
func Alerts(s api.Status, in Inputs) api.Alerts {
	out := api.Alerts{
		Node: s.Node.Name, Problems: []api.StatusProblem{}, Unknown: []api.SubjectKind{}, Alive: []string{},
		Rebooting: append([]string{}, absence.Rebooting(in.View, in.Stats.Unseen, in.Now)...),
		HasRedis:  lockinfo.RedisStateOf(s.Locks.Backend) != lockinfo.RedisNone,
		Degraded:  s.Services.Degraded, Suspensions: s.Suspensions,
	}
	for _, m := range in.View.Members {
		if m.Live() {
			out.Alive = append(out.Alive, m.Name)
		}
	}
	for _, suspension := range s.Suspensions {
		out.Suspended = append(out.Suspended, describe.NewProblem(api.SubjectElection, suspension.Name, "", "").Key)
	}
	for _, service := range s.Services.Suspended {
		out.Suspended = append(out.Suspended, describe.NewProblem(api.SubjectService, service, "", "").Key)
	}
	problems := s.Verdict.Problems
	minority, isMinority := minorityProblem(out, problems)
	if isMinority {
		problems = append([]api.StatusProblem{minority}, problems...)
	}
	if isMinority || in.Catalog == nil {
		out.Unknown = append(out.Unknown, api.SubjectMember, api.SubjectService, api.SubjectElection, api.SubjectWarning)
	}
	redisFails := slices.ContainsFunc(problems, func(p api.StatusProblem) bool { return p.Kind == api.SubjectRedis })
	if redisFails || s.Expected.Unknown != nil {
		out.Unknown = append(out.Unknown, api.SubjectJob, api.SubjectSuspension, api.SubjectElection, api.SubjectWarning)
	}
	slices.Sort(out.Unknown)
	out.Unknown = slices.Compact(out.Unknown)
	for _, p := range problems {
		out.Problems = addProblem(out.Problems, p)
	}
	for _, p := range out.Problems {
		if isMinority && isFirstHand(p, s, in.Self) {
			out.FirstHand = append(out.FirstHand, p.Key)
		}
	}
	return out
}

// isFirstHand reports whether the member self knows of p without the members that it cannot see.
func isFirstHand(p api.StatusProblem, s api.Status, self cluster.Member) bool {
	switch p.Kind {
	case api.SubjectService:
		return slices.ContainsFunc(self.Services, func(own cluster.Service) bool {
			return own.Name == p.Subject && own.Health == string(api.HealthCritical) && !own.Draining
		})
	case api.SubjectElection: // a stall may mean that the owner is out of sight, but the other faults come from Redis
		ownCandidateFails := slices.ContainsFunc(s.Elections.Stalled, func(e api.StalledElection) bool {
			return e.Name == p.Subject && slices.ContainsFunc(e.Candidates, func(c api.StalledCandidate) bool { return c.Node == self.Name && c.Ineligible == api.IneligibleFailing })
		})
		return p.Code != warning.ElectionStalled || ownCandidateFails
	case api.SubjectWarning: // the missing members explain any lack of redundancy
		return warning.Of(p.Code).Rank < warning.RankRedundancy
	}
	return false
}

// minorityProblem reports an agent that sees at most half of the members. It cannot tell whether they are down, or it is
// cut off itself.
func minorityProblem(a api.Alerts, problems []api.StatusProblem) (p api.StatusProblem, isMinority bool) {
	var missing []string
	for _, p := range problems {
		isMissing := slices.Contains([]api.Condition{api.ConditionFailed, api.ConditionSuspect, api.ConditionUnseen}, p.Condition)
		if p.Kind == api.SubjectMember && isMissing && p.Subject != a.Node {
			missing = append(missing, p.Subject)
		}
	}
	p = describe.NewProblem(api.SubjectAgent, a.Node, "",
		fmt.Sprintf("%s cannot reach %s, and so sees no more than half of the members", a.Node, describe.ShortList(missing)))
	p.Code = warning.CutOff
	p.Fix = "start the agents of those hosts, or run `peer doctor` on " + a.Node + " if they are running; " +
		"if they are gone for good, run `peer forget NAME` for each"
	p.Outage = true
	return p, len(missing) >= max(len(a.Alive), 1)
}

// addProblem merges p into an earlier problem with its key, or appends it.
func addProblem(problems []api.StatusProblem, p api.StatusProblem) []api.StatusProblem {
	i := slices.IndexFunc(problems, func(other api.StatusProblem) bool { return other.Key == p.Key })
	if i < 0 {
		return append(problems, p)
	}
	if !strings.Contains(problems[i].Text, p.Text) {
		problems[i].Text += "; " + p.Text
	}
	problems[i].Paused = problems[i].Paused && p.Paused
	return problems
}
