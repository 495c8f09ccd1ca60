package failover

import (
	"fmt"
	"slices"
)

// checkClient returns why a new client on this host could not use the next primary.
func (j judge) checkClient() Problem {
	usable := slices.DeleteFunc(j.listed(), func(s Sentinel) bool { return s.Primary == "" })
	if len(usable) > 0 && !slices.ContainsFunc(usable, func(s Sentinel) bool { return !j.isLost(s.Addr) }) {
		return Problem{
			fmt.Sprintf("the only Sentinel in the redis url that answers this host is on that host, at %s", usable[0].Addr),
			"list every Sentinel in the redis url, and check that this host can connect and log in to each",
		}
	}
	followers := len(j.replicasWithout(j.unreachable)) - 1
	var problems []Problem
	for _, trial := range j.Trials {
		switch {
		case trial.Refusal != "":
			problems = append(problems, Problem{fmt.Sprintf("at %s, %s", trial.Addr, trial.Refusal), trial.Fix})
		case trial.MinReplicas > followers:
			problems = append(problems, Problem{
				fmt.Sprintf("%s has `min-replicas-to-write %d`, but would have %d", trial.Addr, trial.MinReplicas, followers),
				fmt.Sprintf("set `min-replicas-to-write %d` on every server, or add a replica", followers),
			})
		}
	}
	if len(problems) == 0 {
		return Problem{}
	}
	return merge("Sentinel may promote a replica that would refuse locks", problems)
}
