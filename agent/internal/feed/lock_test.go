package feed

import (
	"testing"

	"github.com/peerhq/peer/lockclient"
)

func TestLockLostEventIncludesRedisError(t *testing.T) {
	for detail, want := range map[string]string{
		"":               "a lost lock job: expired",
		"wrong password": "a lost lock job: expired, after wrong password",
	} {
		e := lockclient.Event{Type: lockclient.LockLost, Name: "job", Reason: "expired", Detail: detail}
		if got := FromLockEvent(e, "a").Text; got != want {
			t.Errorf("event text = %q, want %q", got, want)
		}
	}
}
