package shop

import (
	"context"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/balance"
)

func TestJobRunsOnceInEachTest(t *testing.T) {
	for range 3 {
		t.Run("", func(t *testing.T) {
			t.Parallel()
			agent := startAgent(t)
			sent := 0
			for range 2 {
				agent.Do(t.Context(), "digest", api.LockOptions{Wait: -1, AtLeast: time.Hour}, func(context.Context, uint64) error {
					sent++
					return nil
				})
			}
			if sent != 1 {
				t.Errorf("the job ran %d times, want 1", sent)
			}
		})
	}
}

func TestBalancerUsesTheTestsAgent(t *testing.T) {
	members, err := balance.Start(balance.Config{Agent: startAgent(t).Addr()})
	if err != nil {
		t.Fatal(err)
	}
	defer members.Close()
	if peer, err := members.NextWait(t.Context()); err != nil || peer.Name != "dev-1" {
		t.Errorf("NextWait = %v, %v; want dev-1", peer, err)
	}
}
