package lockinfo

import (
	"errors"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/lockclient"
)

// A RedisState says whether an agent can use Redis for locks.
type RedisState string

// The states of Redis. Locks with the default time to live are granted only in RedisUp.
const (
	RedisNone       RedisState = "none"       // no Redis is configured
	RedisConnecting RedisState = "connecting" // Redis has neither responded nor failed yet
	RedisUp         RedisState = "up"
	RedisPaused     RedisState = "paused" // a new primary grants no locks yet
	RedisDown       RedisState = "down"   // Redis is unreachable or refuses locks, and LastError says why
)

// RedisStateOf returns the state that an agent reports with b.
func RedisStateOf(b api.LockBackend) RedisState {
	switch {
	case b.Kind == api.BackendNone:
		return RedisNone
	case b.PausedMS > 0: // a pause also sets LastError
		return RedisPaused
	case b.Up:
		return RedisUp
	case b.LastError != "":
		return RedisDown
	}
	return RedisConnecting
}

// IsPause reports whether err is only the wait for a new primary.
func IsPause(err error) bool {
	u, ok := errors.AsType[*lockclient.UnavailableError](err)
	return ok && u.Cause == lockclient.CauseNewPrimary
}
