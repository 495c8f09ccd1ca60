package lockinfo

import (
	"errors"
	"fmt"
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/lockclient"
)

func TestRedisStateOfEachReport(t *testing.T) {
	for _, c := range []struct {
		state   string
		backend api.LockBackend
		want    RedisState
	}{
		{"none", api.LockBackend{Kind: api.BackendNone}, RedisNone},
		{"connecting", api.LockBackend{Kind: api.BackendRedis, Addr: "db:6379"}, RedisConnecting},
		{"up", api.LockBackend{Kind: api.BackendRedis, Addr: "db:6379", Up: true}, RedisUp},
		{"paused", api.LockBackend{Kind: api.BackendRedis, Addr: "db:6379", LastError: "new primary", PausedMS: 9000}, RedisPaused},
		{"down", api.LockBackend{Kind: api.BackendRedis, Addr: "db:6379", LastError: "refused"}, RedisDown},
	} {
		if got := RedisStateOf(c.backend); got != c.want {
			t.Errorf("%s: RedisStateOf(%+v) = %s, want %s", c.state, c.backend, got, c.want)
		}
	}
}

func TestOnlyANewPrimaryIsAPause(t *testing.T) {
	paused := &lockclient.UnavailableError{Cause: lockclient.CauseNewPrimary, Err: errors.New("wait")}
	for _, c := range []struct {
		err  error
		want bool
	}{
		{nil, false},
		{errors.New("wait"), false},
		{&lockclient.UnavailableError{Err: errors.New("refused")}, false},
		{paused, true},
		{fmt.Errorf("acquire: %w", paused), true},
	} {
		if got := IsPause(c.err); got != c.want {
			t.Errorf("IsPause(%v) = %v, want %v", c.err, got, c.want)
		}
	}
}
