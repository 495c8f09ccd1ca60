package describe

import (
	"fmt"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/lockinfo"
)

// Unknown describes what cannot be read from Redis now.
func Unknown(u *api.Unknown) string { return "unknown: not read from Redis for " + age(u.AgeMS) }

// HostLocks describes how many locks this host holds and waits for.
func HostLocks(l api.StatusLocks) string {
	switch {
	case lockinfo.RedisStateOf(l.Backend) == lockinfo.RedisNone:
		return "no locks"
	case l.Host == nil:
		return "locks on this host unknown"
	}
	return fmt.Sprintf("%d held here, %d waiting%s", l.Host.Held, l.Host.Waiting, AsOf(l.Host.AgeMS))
}

// AsOf returns a suffix that gives the age of a figure, or "" if it is as new as a refresh makes it.
func AsOf(ageMS int64) string {
	if ageMS <= 3000 {
		return ""
	}
	return ", as of " + age(ageMS) + " ago"
}

// Remaining formats the rest of a wait. It rounds up, so that a wait never has 0s left.
func Remaining(d time.Duration) string { return (d + time.Second - 1).Truncate(time.Second).String() }

func age(ms int64) string { return (time.Duration(ms) * time.Millisecond).Round(time.Second).String() }
