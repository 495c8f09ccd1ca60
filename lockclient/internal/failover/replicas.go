package failover

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// maxInfoAge is three of Sentinel's INFO periods, after which it promotes no replica.
const maxInfoAge = 30 * time.Second

// unreachable returns why s could not give replica a new role without the primary's host.
func (j judge) unreachable(s Sentinel, replica Instance) Problem {
	addr := replica.Addr()
	hasInfo := replica["runid"] != "" && replica.Millis("info-refresh") <= maxInfoAge
	switch {
	case j.isLost(addr):
		return Problem{addr + " is on the primary's host", "move that replica to another host"}
	case !replica.IsUp() || !hasInfo:
		return Problem{
			fmt.Sprintf("%s does not answer the Sentinel at %s", addr, s.Addr),
			"start that replica, or check its `bind`, its firewall, the address that it announces, and the Sentinel's `auth-pass`",
		}
	}
	return Problem{}
}

// unfit returns why s would not promote replica, by the rules of sentinelSelectSlave in Redis.
func (j judge) unfit(s Sentinel, replica Instance) Problem {
	addr := replica.Addr()
	if problem := j.unreachable(s, replica); problem.Reason != "" {
		return problem
	}
	switch {
	case replica["slave-priority"] == "0":
		return Problem{addr + " has `replica-priority 0`", "set `replica-priority 100` on a replica that may become the primary"}
	case replica.Millis("master-link-down-time") > 10*s.Master.Millis("down-after-milliseconds"):
		return Problem{addr + " has lost its connection to the primary", "check that replica's `masterauth` and its log"}
	}
	return Problem{}
}

// checkReplicas returns why s could not make a new primary that grants locks. known is false if that
// cannot be told, or if the primary itself misses a replica, which the client reports as it happens.
func (j judge) checkReplicas(s Sentinel) (problem Problem, known bool) {
	majority := j.Servers/2 + 1
	missesReplica := j.Connected < min(j.Servers-1, majority)
	hidden := s.Master.Number("num-slaves") - len(s.Replicas) // by the ACL, or by replica-announced
	switch {
	case missesReplica:
		return Problem{}, false
	case s.Master["num-slaves"] == "0":
		return Problem{fmt.Sprintf("the Sentinel at %s knows of no replica", s.Addr), "start a replica, and check its `masterauth` and the Sentinel's `auth-pass`"}, true
	case j.Servers == 2:
		return Problem{"one of two servers is no majority", "add a third server, and raise majority_of to 3"}, true
	case hidden > 0:
		return Problem{}, false
	}
	unfit := collect(s, j.unfit)
	if len(unfit) == len(s.Replicas) {
		return merge("no replica can be promoted", unfit), true
	}
	unreachable := collect(s, j.unreachable)
	if remaining := len(s.Replicas) - len(unreachable); remaining < majority {
		lead := fmt.Sprintf("%d of the %d servers that a majority needs would remain", remaining, majority)
		if len(unreachable) == 0 { // Sentinel reads the primary's list of replicas every ten seconds
			return Problem{}, false
		}
		return merge(lead, unreachable), true
	}
	return Problem{}, true
}

// collect returns the problems that check finds with the replicas of s.
func collect(s Sentinel, check func(Sentinel, Instance) Problem) (problems []Problem) {
	for _, replica := range s.Replicas {
		if problem := check(s, replica); problem.Reason != "" {
			problems = append(problems, problem)
		}
	}
	return problems
}

// merge returns one problem that begins with lead, and has each reason and each fix once.
func merge(lead string, problems []Problem) Problem {
	var reasons, fixes []string
	for _, p := range problems {
		reasons = append(reasons, p.Reason)
		fixes = append(fixes, p.Fix)
	}
	slices.Sort(reasons) // Sentinel's order is arbitrary
	slices.Sort(fixes)
	return Problem{lead + ", because " + strings.Join(reasons, ", and "), strings.Join(slices.Compact(fixes), "; ")}
}

// Promotable returns the addresses of the replicas that a Sentinel may promote.
func Promotable(survey Survey) []string {
	j := newJudge(survey)
	return j.replicasWithout(j.unfit)
}

// replicasWithout returns the replicas with which check finds no problem for some candidate.
func (j judge) replicasWithout(check func(Sentinel, Instance) Problem) (addrs []string) {
	for _, s := range j.candidates() {
		for _, replica := range s.Replicas {
			if check(s, replica).Reason == "" {
				addrs = append(addrs, replica.Addr())
			}
		}
	}
	slices.Sort(addrs)
	return slices.Compact(addrs)
}
