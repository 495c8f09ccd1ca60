package status

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/doctor"
	"github.com/peerhq/peer/agent/internal/election"
	"github.com/peerhq/peer/agent/internal/text"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/internal/base/warning"
)

// maxReasons bounds the reasons in the verdict's sentence, so that it fits two lines of a
// terminal.
const maxReasons = 3

// verdict summarises the status s in one sentence, and lists the reasons why the cluster is not
// OK. They are, in this order: Redis, problems of this member, those of the other members in v,
// members that this agent knew before its restart and has not seen since, elections without a
// working leader, services that are down, members that use different Redis servers, and failed
// readiness checks. The status page links each reason to a row by its wording.
func verdict(s api.Status, v *cluster.View, now time.Time) api.Verdict {
	reasons := []string{}
	drained := []string{}
	reclaimed := doctor.Reclaimed(v, now)
	for _, m := range v.Members {
		if m.Draining && m.Live() {
			drained = append(drained, describe.WithDrainReason(m.Name+" draining", m.DrainReason))
		}
		if _, ok := reclaimed[m.Instance]; ok {
			continue
		}
		problem := memberProblem(m, now)
		switch {
		case problem != "" && m.Self:
			reasons = append([]string{problem}, reasons...)
		case problem != "":
			reasons = append(reasons, problem)
		}
	}
	if len(s.Cluster.Unseen) > 0 {
		names := make([]string, 0, len(s.Cluster.Unseen))
		for _, u := range s.Cluster.Unseen {
			names = append(names, u.Name)
		}
		reasons = append(reasons, text.ShortList(names)+" not seen since this agent started")
	}
	redisCheck := slices.IndexFunc(s.Checks, func(c api.Check) bool { return c.Name == "redis" && c.Status != api.CheckPass })
	redisDown := redisCheck >= 0
	if redisDown {
		reasons = slices.Insert(reasons, 0, s.Checks[redisCheck].Text)
	}
	details := map[int]string{} // explanations too long for the sentence, by index in reasons
	for _, e := range s.Elections.Stalled {
		if redisDown && election.LacksRedis(e) {
			reasons = append(reasons, e.Text) // the first reason has the error
			continue
		}
		details[len(reasons)] = election.ExplainStall(e)
		reasons = append(reasons, e.Text)
	}
	if down := DownWithoutStall(s, v); len(down) > 0 {
		reasons = append(reasons, describeDown(down))
	}
	redisDiffers := slices.ContainsFunc(s.Warnings, func(w api.Warning) bool { return w.Code == warning.RedisDiffers })
	if redisDiffers {
		reasons = append(reasons, "members do not share their locks")
	}
	for i, c := range s.Checks {
		if c.Status != api.CheckPass && i != redisCheck {
			reasons = append(reasons, c.Text)
		}
	}
	alive := fmt.Sprintf("%d of %d peers alive", s.Cluster.Alive, s.Cluster.Size)
	if s.Cluster.Size == 1 {
		alive = "alone: 1 peer alive"
	}
	parts := append([]string{alive}, reasons[:min(maxReasons, len(reasons))]...)
	if more := len(reasons) - maxReasons; more > 0 {
		parts = append(parts, fmt.Sprintf("and %d more", more))
	}
	if len(drained) > 0 { // a drain is intentional, so it does not count as a reason
		parts = append(parts, text.ShortList(drained))
	}
	switch drained := s.Services.Drained; {
	case len(drained) == 1:
		parts = append(parts, "every instance of "+drained[0]+" is draining")
	case len(drained) > 1:
		parts = append(parts, fmt.Sprintf("%d services are draining on every host: %s", len(drained), text.ShortList(drained)))
	}
	switch redis := lockinfo.RedisStateOf(s.Locks.Backend); {
	case redis == lockinfo.RedisNone:
		parts = append(parts, "no locks")
	case redis == lockinfo.RedisUp && !slices.ContainsFunc(s.Warnings, contradictsLocksOK):
		parts = append(parts, "locks ok")
	}
	for i, detail := range details {
		reasons[i] += ", " + detail
	}
	return api.Verdict{OK: len(reasons) == 0, Text: strings.Join(parts, "; "), Reasons: reasons}
}

// contradictsLocksOK reports whether w says that locks fail on this host, although the agent's own work.
func contradictsLocksOK(w api.Warning) bool {
	return slices.Contains([]string{warning.RedisDiffers, warning.RedisPassword, warning.RedisTLS}, w.Code)
}

// describeDown names the services that have no instance in rotation.
func describeDown(services []string) string {
	if len(services) == 1 {
		return "no instance of " + services[0] + " is in rotation"
	}
	return fmt.Sprintf("%d services have no instance in rotation: %s", len(services), text.ShortList(services))
}

// DownWithoutStall returns the services that are down, except those of stalled elections.
func DownWithoutStall(s api.Status, v *cluster.View) []string {
	down := slices.Clone(s.Services.Down)
	for _, m := range v.Members {
		for _, c := range m.Candidates {
			if slices.ContainsFunc(s.Elections.Stalled, func(e api.StalledElection) bool { return e.Name == c.Election }) {
				down = slices.DeleteFunc(down, func(service string) bool { return service == c.Service })
			}
		}
	}
	return down
}

// memberProblem describes why m is unhealthy or out of rotation (excluded from load balancing), or
// returns "".
func memberProblem(m cluster.Member, now time.Time) string {
	since := text.ShortDuration(now.Sub(m.Since))
	why := describe.Cause(api.State(m.State), api.Cause(m.Cause), m.Addr.String())
	switch {
	case m.State == cluster.Failed && m.Ephemeral: // an ephemeral member is not expected to return
	case m.State == cluster.Failed:
		return fmt.Sprintf("%s failed (%s) for %s", m.Name, why, since)
	case m.State == cluster.Suspect && m.Self:
		return fmt.Sprintf("this member is out of rotation: %s, for %s", why, since)
	case m.State == cluster.Suspect:
		return fmt.Sprintf("%s suspect: %s, for %s", m.Name, why, since)
	case m.Shadowed && m.Self: // shadowed: an older live member has the same name
		return fmt.Sprintf("this member is out of rotation: another member already has the name %s", m.Name)
	case m.Shadowed:
		return fmt.Sprintf("another member named %s is running at %s", m.Name, m.Addr)
	}
	return ""
}
