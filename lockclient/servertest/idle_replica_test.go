package servertest_test

import (
	"errors"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// An idle client detects that Redis is a read-only replica, and notices when it is promoted.
func TestIdleClientDetectsReplicaAndItsPromotion(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	s := locktest.StartRedis(t, "--replicaof", "127.0.0.1", "1")
	c := s.Client(t)
	eventually := func(t *testing.T, what string, ok func() bool) {
		t.Helper()
		for end := time.Now().Add(time.Minute); !ok(); time.Sleep(10 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("timed out waiting until %s; Stats = %+v", what, c.Stats())
			}
		}
	}
	var u *lockclient.UnavailableError
	eventually(t, "the refusal is known", func() bool {
		return errors.As(c.Stats().LastError, &u) && u.Cause == lockclient.CauseReadOnly
	})
	if err := s.Admin().Do(t.Context(), "REPLICAOF", "NO", "ONE").Err(); err != nil {
		t.Fatal(err)
	}
	eventually(t, "LastError is nil", func() bool { return c.Stats().LastError == nil })
	eventually(t, "nothing is left locked", func() bool {
		locks, err := c.List(t.Context())
		return err == nil && len(locks) == 0
	})
	if n := c.Stats().Acquired; n != 0 {
		t.Errorf("Stats().Acquired = %d, want 0", n)
	}
}
