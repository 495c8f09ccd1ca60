package failover

import (
	"fmt"
	"slices"
	"strings"
)

// A ballot is the election that one Sentinel would hold without the primary's host.
type ballot struct {
	known, quorum int      // Sentinels, including this one and those that are down
	votes         int      // that remain
	lost          []string // Sentinels that would die with the host
	silent        []string // the others that do not answer this one
	astray        []string // the others that do not monitor this primary
}

// needed is the rule of sentinelGetLeader in Redis: the quorum, and a majority of all known Sentinels.
// A Sentinel never forgets another by itself.
func (b ballot) needed() int { return max(b.quorum, b.known/2+1) }

func (j judge) ballotOf(s Sentinel) ballot {
	b := ballot{known: len(s.Others) + 1, quorum: s.Master.Number("quorum"), votes: 1}
	for _, other := range s.Others {
		switch addr := other.Addr(); {
		case j.isLost(addr):
			b.lost = append(b.lost, addr)
		case !other.IsUp():
			b.silent = append(b.silent, addr)
		case j.isAstray(addr):
			b.astray = append(b.astray, addr)
		default:
			b.votes++
		}
	}
	switch {
	case j.isLost(s.Addr):
		b.lost = append(b.lost, s.Addr)
		b.votes--
	case len(b.lost) == 0 && !j.sharesNoHost: // one may share the primary's machine under another address, as pods do
		b.votes--
	}
	return b
}

// isAstray reports whether the Sentinel at addr has said that it does not monitor the primary.
func (j judge) isAstray(addr string) bool {
	return slices.ContainsFunc(j.Sentinels, func(s Sentinel) bool {
		astray := s.Unmonitored || j.monitorsAnother(s)
		return astray && j.Same(s.Addr, addr)
	})
}

// checkVotes returns why s could not win an election.
func (j judge) checkVotes(s Sentinel) Problem {
	b := j.ballotOf(s)
	if b.votes >= b.needed() {
		return Problem{}
	}
	count := fmt.Sprintf("%d of the %d votes that a failover needs would remain", b.votes, b.needed())
	if len(b.lost) == 0 {
		count += " if one Sentinel died with it"
	}
	switch {
	case len(b.astray) > 0:
		return Problem{
			fmt.Sprintf("%s, because the Sentinel at %s does not monitor this primary", count, strings.Join(b.astray, " and ")),
			j.fix("run `peer redis setup` on its host",
				fmt.Sprintf("give it `sentinel monitor %s` with the address %s, and the same `auth-pass` and timeouts as the others", j.Name, j.Primary)),
		}
	case len(b.silent) > 0:
		return Problem{
			fmt.Sprintf("%s, because the Sentinel at %s gets no answer from the one at %s", count, s.Addr, strings.Join(b.silent, " and ")),
			j.fix("start that Sentinel, or check its firewall; run `peer redis setup` if its host has been replaced, or `peer redis password` if it has another password",
				fmt.Sprintf("start that Sentinel, or check its firewall and password; if it is gone for good, run `SENTINEL RESET %s` on each of the others, 30 seconds apart", j.Name)),
		}
	case b.known < 3:
		return Problem{
			fmt.Sprintf("%s, because the Sentinel at %s knows of %d Sentinels, including itself", count, s.Addr, b.known),
			j.fix("run `peer redis setup` on every host in the redis url",
				"run Sentinels on three hosts; they find each other only if they have the same `sentinel monitor` and `auth-pass`, and different `myid` lines"),
		}
	case b.votes > b.known/2:
		return Problem{
			fmt.Sprintf("%s, because the Sentinel at %s has the quorum %d", count, s.Addr, b.quorum),
			fmt.Sprintf("run `SENTINEL SET %s quorum %d` on each Sentinel", j.Name, b.known/2+1),
		}
	}
	return Problem{
		fmt.Sprintf("%s, because that host runs the Sentinels at %s", count, strings.Join(b.lost, " and ")),
		fmt.Sprintf("give each Sentinel its own host, and then run `SENTINEL RESET %s` on each, 30 seconds apart", j.Name),
	}
}
