package commandtest

import (
	"context"
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// Each hold has a name or a command that suggests another role than its own.
func TestDrainAndListGoByTheRoleOfAHold(t *testing.T) {
	c := newDrainCluster(t)
	client := agentClient(t, c.agents["a"])
	for _, tt := range []struct {
		name, command       string
		role                api.Role
		isListed, isAwaited bool
	}{
		{"vote", "leader: count", api.RoleWork, true, true},
		{"sync/.run/20300102T0300Z", "sync", api.RoleWork, true, true},
		{"home/.run/cache", "sync", "", true, true},
		{"scheduler", "scheduler", api.RoleFixedLeader, true, false},
		{"bookkeeping", "sync", api.RoleRecord, false, false},
	} {
		err := client.Do(t.Context(), tt.name, api.LockOptions{Command: tt.command, Role: tt.role}, func(context.Context, uint64) error {
			if _, listed, _ := runInProcess(t, c.env, "locks", "-o", "name"); (listed == tt.name+"\n") != tt.isListed {
				t.Errorf("%s: peer locks lists %q, want listed = %v", tt.name, listed, tt.isListed)
			}
			if tt.isAwaited {
				c.wantDrain(75, "still running on a: "+tt.name, "--until-stopped", "--wait=1ms")
			} else {
				c.wantDrain(0, "", "--until-stopped", "--wait=10s")
			}
			return nil
		})
		if err != nil {
			t.Fatalf("%s: %v", tt.name, err)
		}
	}
}

func TestPeerLockWithTheNameOfAJobRecordIsListedAndAwaited(t *testing.T) {
	const name = "sync/.run/20300102T0300Z"
	c := newDrainCluster(t)
	holder := peerLock(t, nil, name, "--", "sh", "-c", "echo began; exec sleep 600")
	holder.Env = append(holder.Env, c.env...)
	holder.start()
	testenv.Eventually(t, "COMMAND runs", func() bool { return holder.out.Len() > 0 })
	if _, listed, _ := runInProcess(t, c.env, "locks", "-o", "name"); listed != name+"\n" {
		t.Errorf("peer locks lists %q, want %s", listed, name)
	}
	c.wantDrain(75, "still running on a: "+name, "--until-stopped", "--wait=1ms")
}

func TestDrainDoesNotWaitForLead(t *testing.T) {
	c := newDrainCluster(t)
	err := agentClient(t, c.agents["a"]).Lead(t.Context(), "scheduler", api.LockOptions{}, func(context.Context, uint64) error {
		c.wantDrain(0, "a still holds scheduler", "--until-stopped", "--wait=10s")
		return nil
	})
	if err != nil {
		t.Error(err)
	}
}
