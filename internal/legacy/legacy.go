// Package legacy recognizes the messages of earlier releases, which had no typed field for these
// facts. It is the only place where a decision may depend on the wording of peer's own messages.
// The patterns describe what those releases sent and stored, so they must never change.
package legacy

import (
	"regexp"
	"strings"
)

// IsUnknownField reports whether the detail of a bad request says that the agent does not know a
// field of the body.
func IsUnknownField(detail string) bool {
	return strings.HasPrefix(detail, "the body does not parse: unknown field")
}

// IsUnknownLockMode reports whether the detail of a bad request comes from an agent that predates
// semaphores and shared locks.
func IsUnknownLockMode(detail string) bool {
	return strings.Contains(detail, `unknown field "slots"`) || strings.Contains(detail, `unknown field "shared"`)
}

var redisDetail = regexp.MustCompile(`^redis (.+?): ([a-z -]+): (.*)$`)

// RedisFailure parses the detail of a Redis problem from an agent up to v0.6.0. The reason in a hold's
// events has the same form in every release.
func RedisFailure(detail string) (addr, cause, message string, ok bool) {
	parts := redisDetail.FindStringSubmatch(detail)
	if parts == nil {
		return "", "", "", false
	}
	return parts[1], parts[2], parts[3], true
}

// StopCause returns the lockclient.StopCause of a run that a command or an agent up to v0.6.0
// recorded with this reason, or "" if there is none.
func StopCause(reason string) string {
	switch {
	case strings.HasPrefix(reason, "peer got SIGINT"):
		return "interrupt"
	case strings.HasPrefix(reason, "peer got "):
		return "signal"
	case reason == "its check has not passed for the time of --failover-after":
		return "hung"
	}
	return ""
}
