package lockinfo

import (
	"regexp"
	"strings"

	"github.com/peerhq/peer/agent/api"
)

// The commands and clients of v0.18.0 give their holds no role, and its agents drop the roles of newer ones. This
// file guesses what such a hold is for.

// StayingLeaderPrefix begins the command of a leader that ignores drains.
const StayingLeaderPrefix = "leader: "

// recordName matches a JobRecord whose key is a scheduled time or a fence, and the record of its success.
var recordName = regexp.MustCompile(`.` + regexp.QuoteMeta(jobRecordInfix) + `(\d{8}T\d{4}Z|\d{16})(/ok)?$`)

// GuessRole returns the role that the name of a lock and its holder's command suggest, or "" if they tell nothing.
func GuessRole(name, command string) api.Role {
	switch {
	case strings.Contains(name, jobRecordInfix) && recordName.MatchString(name):
		return api.RoleRecord
	case strings.HasPrefix(command, StayingLeaderPrefix):
		return api.RoleFixedLeader
	}
	return ""
}
