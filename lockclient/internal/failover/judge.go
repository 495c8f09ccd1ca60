package failover

import (
	"fmt"
	"slices"
	"strings"
)

// A Verdict is the answer. If Survives is false and there is no Problem, the answer is unknown, or
// another report already gives it.
type Verdict struct {
	Survives bool
	Problem
	Guessed  bool     // the Problem exists only if a Sentinel shares the primary's host under another address
	Conflict string   // the Sentinels name different primaries, or one that differs from host to host
	Missing  []string // the servers that do not follow the primary, each with its fix
	Notes    []string // what was not checked, and why
}

// A Problem is why locks would not return, and what to do about it. The zero value is none.
type Problem struct{ Reason, Fix string }

// A judge applies the rules to one Survey.
type judge struct {
	Survey
	announced []string // the Sentinels' addresses, as the others know them
	// lostHost is the primary's host. It is empty if all servers and Sentinels share it, as on a
	// developer's machine or behind one NAT, where addresses do not tell hosts apart.
	lostHost string
	// sharesNoHost drops the cautious guess that a Sentinel dies with the primary in any case.
	sharesNoHost bool
}

// Judge returns the Verdict on s.
func Judge(s Survey) Verdict {
	if s.Primary == "" {
		return Verdict{}
	}
	j := newJudge(s)
	v := j.verdict()
	if v.Reason != "" {
		j.sharesNoHost = true
		v.Guessed = j.verdict().Reason == ""
	}
	if v.Survives && j.lostHost == "" {
		v.Survives = false
		v.Notes = append(v.Notes, "all servers and Sentinels have the same address: locks would return if the primary died, but not if they all share its host")
	}
	v.Conflict = j.conflict()
	v.Missing = j.missing()
	return v
}

// verdict returns the parts of the Verdict that say whether a failover would succeed.
func (j judge) verdict() (v Verdict) {
	candidates := j.candidates()
	switch {
	case j.isLone():
		v.Notes = append(v.Notes, "there is only one Sentinel, so Redis cannot fail over if that Sentinel's host dies")
		return v
	case j.isFailingOver():
		return v
	case slices.ContainsFunc(j.Sentinels, func(s Sentinel) bool { return s.Primary != "" && (s.Master == nil || s.Others == nil) }):
		v.Notes = append(v.Notes, "the Sentinels are not checked: add +sentinel|master and +sentinel|sentinels to the ACL of their user")
		return v
	}
	var problems []Problem
	leaders := 0 // candidates that are known to be able to lead the failover
	for _, candidate := range candidates {
		problem := j.checkVotes(candidate)
		known := true
		if problem.Reason == "" {
			problem, known = j.checkReplicas(candidate)
		}
		if problem.Reason != "" {
			problems = append(problems, problem)
		} else if known {
			leaders++
		}
	}
	needed := j.leadersNeeded(len(candidates))
	if len(problems) > len(candidates)-needed {
		v.Problem = problems[0]
		return v
	}
	if slices.ContainsFunc(candidates, func(s Sentinel) bool { return s.Replicas == nil }) {
		v.Notes = append(v.Notes, "the replicas are not checked for a failover: add +sentinel|replicas to the ACL of the Sentinels' user")
	}
	if note := j.urlNote(); note != "" {
		v.Notes = append(v.Notes, note)
	}
	v.Problem = j.checkClient()
	v.Survives = leaders >= max(needed, 1) && v.Reason == ""
	return v
}

// leadersNeeded returns how many of the candidates must be able to lead the failover. One is enough,
// because the others give way after a try. But if any of them may die with the host, it takes two.
func (j judge) leadersNeeded(candidates int) int {
	if slices.ContainsFunc(j.announced, j.isLost) {
		return min(candidates, 1)
	}
	return min(candidates, 2)
}

func newJudge(s Survey) judge {
	j := judge{Survey: s}
	for _, sentinel := range s.Sentinels {
		for _, other := range sentinel.Others {
			j.announced = append(j.announced, other.Addr())
		}
		elsewhere := func(i Instance) bool { return s.machineOf(i.Addr()) != s.machineOf(s.Primary) }
		if slices.ContainsFunc(sentinel.Others, elsewhere) || slices.ContainsFunc(sentinel.Replicas, elsewhere) {
			j.lostHost = s.machineOf(s.Primary)
		}
	}
	return j
}

func (j judge) isLost(addr string) bool { return j.lostHost != "" && j.machineOf(addr) == j.lostHost }

// isSurvivor reports whether the Sentinel at addr is known to be on another host than the primary.
func (j judge) isSurvivor(addr string) bool {
	return !j.isLost(addr) && slices.ContainsFunc(j.announced, func(announced string) bool { return j.Same(addr, announced) })
}

// monitorsAnother reports whether s has named another primary than the one in use.
func (j judge) monitorsAnother(s Sentinel) bool {
	return s.Primary != "" && !j.Same(s.Primary, j.Primary)
}

func (j judge) listed() []Sentinel {
	return slices.DeleteFunc(slices.Clone(j.Sentinels), func(s Sentinel) bool { return !s.Listed })
}

// fix returns withCommand if `peer redis` can manage these servers, and otherwise byHand. The command needs a
// Sentinel in the URL for each server, on the same host, and the packages' port.
func (j judge) fix(withCommand, byHand string) string {
	if !j.NeedsManualSetup && j.hasSentinelPerServer() && strings.HasSuffix(j.Primary, ":6379") {
		return withCommand
	}
	return byHand
}

// hasSentinelPerServer reports whether the URL seems to list the hosts of the servers.
func (j judge) hasSentinelPerServer() bool {
	listed := j.listed()
	return len(listed) == j.Servers && slices.ContainsFunc(listed, func(s Sentinel) bool { return j.isLost(s.Addr) })
}

// isLone reports whether the user has chosen to run a single Sentinel.
func (j judge) isLone() bool {
	listed := j.listed()
	return len(listed) == 1 && listed[0].Master["num-other-sentinels"] == "0"
}

func (j judge) isFailingOver() bool {
	return slices.ContainsFunc(j.Sentinels, func(s Sentinel) bool { return s.Master.HasAnyFlag("failover_in_progress") })
}

// candidates returns the Sentinels whose answers show whether one could lead the failover. These are the
// known survivors. If none has answered, the rest stand in for them: a Sentinel on the primary's host,
// or one that the URL reaches under another address.
func (j judge) candidates() []Sentinel {
	all := slices.DeleteFunc(slices.Clone(j.Sentinels), func(s Sentinel) bool { return s.Primary == "" || j.monitorsAnother(s) })
	survivors := slices.DeleteFunc(slices.Clone(all), func(s Sentinel) bool { return !j.isSurvivor(s.Addr) })
	if len(survivors) > 0 {
		return survivors
	}
	return all
}

// conflict returns Verdict.Conflict.
func (j judge) conflict() string {
	var claims []string
	differ := false
	for _, s := range j.Sentinels {
		if IsLoopback(s.Primary) && !isLoopbackHost(j.machineOf(s.Addr)) {
			return fmt.Sprintf("the Sentinel at %s names %s as the primary, a loopback address that leads each host to its own Redis; "+
				"give `sentinel monitor` the primary's address on the network", s.Addr, s.Primary)
		}
		if s.Primary != "" {
			claims = append(claims, s.Addr+" names "+s.Primary)
			differ = differ || j.monitorsAnother(s)
		}
	}
	if !differ || j.isFailingOver() {
		return ""
	}
	return "the Sentinels name different primaries: " + strings.Join(claims, ", ") + "; if this lasts, correct `sentinel monitor` where it is wrong"
}
