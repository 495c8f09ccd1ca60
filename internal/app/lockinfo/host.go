package lockinfo

import (
	"os"
	"slices"

	"github.com/peerhq/peer/agent/api"
)

// NamesOfHost returns the names under which the processes of this host hold locks, given that of
// its member. A command that does not know the member's name uses the hostname.
func NamesOfHost(member string) []string {
	hostname, err := os.Hostname()
	if err != nil || hostname == member {
		return []string{member}
	}
	return []string{member, hostname}
}

// CandidateOfHost returns the entry in set of the host of the local member.
func CandidateOfHost(set api.ShardSet, member string) (host api.ShardHost, found bool) {
	names := []string{member} // an agent announces its candidates under its own name
	if set.Plain {
		names = NamesOfHost(member)
	}
	i := slices.IndexFunc(set.Hosts, func(h api.ShardHost) bool { return slices.Contains(names, h.Node) })
	if i < 0 {
		return host, false
	}
	return set.Hosts[i], true
}
