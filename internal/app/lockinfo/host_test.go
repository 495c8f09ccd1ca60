package lockinfo_test

import (
	"os"
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/lockinfo"
)

// Commands cannot see a name that was passed to the agent as a flag, so candidates in a plain
// election are also matched by hostname.
func TestCandidateOfHostMatchesMemberNameOrHostname(t *testing.T) {
	hostname, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	const member = "named-by-flag"
	for _, tt := range []struct {
		node        string
		plain, want bool
	}{
		{member, false, true},
		{member, true, true},
		{hostname, true, true},
		{hostname, false, false}, // announced by another agent on this host
		{"elsewhere", true, false},
	} {
		set := api.ShardSet{Plain: tt.plain, Hosts: []api.ShardHost{{Node: "bystander"}, {Node: tt.node, Owned: 1}}}
		host, found := lockinfo.CandidateOfHost(set, member)
		if found != tt.want || found != (host.Owned == 1) {
			t.Errorf("case %+v: CandidateOfHost() = %+v, %v, want found = %v", tt, host, found, tt.want)
		}
	}
}
