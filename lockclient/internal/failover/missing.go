package failover

import (
	"fmt"
	"net"
	"slices"
)

// missing returns Verdict.Missing.
func (j judge) missing() (lines []string) {
	for _, addr := range j.Strays {
		lines = append(lines, fmt.Sprintf("%s runs as a second primary that Sentinel does not know, as a former primary does after its address has changed: %s",
			addr, j.fix("run `peer redis setup` on its host", "if its data is obsolete, make it a replica of "+j.Primary+" with REPLICAOF")))
	}
	candidates := j.candidates()
	if len(candidates) == 0 {
		return lines
	}
	for _, replica := range candidates[0].Replicas {
		switch addr := replica.Addr(); {
		case !replica.IsUp():
			lines = append(lines, addr+" does not respond: start it, or read its log")
		case replica["role-reported"] == "master":
			lines = append(lines, addr+" is a former primary that has come back: wait until Sentinel has made it a replica")
		case replica["master-link-status"] == "err":
			lines = append(lines, addr+" cannot sync with the primary: check its log, its disk and its `masterauth`")
		}
	}
	slices.Sort(lines) // Sentinel's order is arbitrary
	return lines
}

// Unaccounted returns the addresses at which the URL suggests a server that the Sentinels do not know.
// It returns none unless the URL lists as many Sentinels as there are servers, one of them beside the
// primary.
func Unaccounted(survey Survey) (addrs []string) {
	j := newJudge(survey)
	if !j.hasSentinelPerServer() {
		return nil
	}
	_, port, _ := net.SplitHostPort(j.Primary)
	known := append(j.replicasWithout(func(Sentinel, Instance) Problem { return Problem{} }), j.Primary)
	for _, s := range j.listed() {
		addr := net.JoinHostPort(hostOf(s.Addr), port)
		hostResponds := s.Primary != "" || s.Unmonitored
		if hostResponds && !slices.ContainsFunc(known, func(server string) bool { return j.Same(server, addr) }) {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}
