package failover

import (
	"fmt"
	"slices"
)

// answersOnlyFromLostHost reports whether some of sentinels have answered, and all of those would die.
func (j judge) answersOnlyFromLostHost(sentinels []Sentinel) bool {
	answered := slices.DeleteFunc(slices.Clone(sentinels), func(s Sentinel) bool { return s.Primary == "" })
	return len(answered) > 0 && !slices.ContainsFunc(answered, func(s Sentinel) bool { return !j.isLost(s.Addr) })
}

// urlNote says if only the clients that are already running would find the next primary, because they
// have discovered the other Sentinels. It returns "" otherwise.
func (j judge) urlNote() string {
	if !j.answersOnlyFromLostHost(j.listed()) || j.answersOnlyFromLostHost(j.Sentinels) {
		return ""
	}
	return "the redis url leads only to the Sentinel on the primary's host, so a command or agent that starts after that host has died would not find Redis: list every Sentinel"
}

// checkClient returns why a client on this host could not use the next primary.
func (j judge) checkClient() Problem {
	if j.answersOnlyFromLostHost(j.Sentinels) {
		return Problem{
			"no Sentinel on another host answers this one",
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
