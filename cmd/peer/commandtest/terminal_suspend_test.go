//go:build linux

package commandtest

import (
	"slices"
	"strings"
	"testing"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
)

// A suspensionScene has a shell, and a lock that the test holds. A command in the shell needs either
// viaAgent or --redis.
type suspensionScene struct {
	*screen
	redis    *testredis.Server
	client   *lockclient.Client
	lock     string
	holds    []*lockclient.Lock
	viaAgent string
}

func newSuspensionScene(t *testing.T, lock string, slots int) *suspensionScene {
	r := testredis.StartAny(t)
	s := &suspensionScene{redis: r, client: lockClient(t, r), lock: lock, viaAgent: "--addr=unix://" + startLockAgent(t, r)}
	s.screen = openShell(t, nil)
	var opts []lockclient.Option
	if slots > 1 {
		opts = append(opts, lockclient.Slots(slots))
	}
	for range slots {
		held, err := s.client.Acquire(t.Context(), lock, opts...)
		if err != nil {
			t.Fatal(err)
		}
		s.holds = append(s.holds, held)
	}
	return s
}

func (s *suspensionScene) awaitWaiters(n int) []lockclient.Waiter {
	s.t.Helper()
	var waiters []lockclient.Waiter
	testenv.Eventually(s.t, "the queue has the expected length", func() bool {
		waiters = inspect(s.t, s.client, s.lock).Waiters
		return len(waiters) == n
	})
	return waiters
}

func (s *suspensionScene) release() {
	s.t.Helper()
	if err := s.holds[0].Release(s.t.Context()); err != nil {
		s.t.Fatal(err)
	}
}

// A waiter is suspended, and its turn comes. The bystander behind it gets the lock, and the waiter gets it
// after fg.
func TestSuspendedWaiterBlocksNobody(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		line, lock string
		slots      int
	}{
		"lock":                {"peer lock AGENT", "demo", 1},
		"lock, directly":      {"peer lock REDIS", "demo", 1},
		"--at-least":          {"peer lock AGENT --at-least=1m", "demo", 1},
		"semaphore":           {"peer lock AGENT --slots=2", "demo", 2},
		"standby":             {"peer elect AGENT", "demo", 1},
		"standby, directly":   {"peer elect REDIS", "demo", 1},
		"shard":               {"peer elect AGENT --shards=1", "demo/0", 1},
		"in a script":         {`sh -c '"$@"; exit' sh peer lock AGENT`, "demo", 1},
		"under an outer lock": {"peer lock REDIS outer -- peer lock AGENT", "demo", 1},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "lock" {
				slow.Test(t)
			}
			t.Parallel()
			s := newSuspensionScene(t, c.lock, c.slots)
			flags := strings.NewReplacer("AGENT", s.viaAgent, "REDIS", "--redis=redis://"+s.redis.Addr())
			s.enter(flags.Replace(c.line) + ` --ttl=3s demo -- sh -c 'echo "ran:$PEER_LOCK_NAME"'` + "\n")
			waiter := s.awaitWaiters(1)[0].PID
			args := []string{c.lock, "--", "true"}
			if c.slots > 1 {
				args = slices.Insert(args, 0, "--slots=2")
			}
			bystander := peerLock(t, s.redis, args...).start()
			s.awaitWaiters(2)
			// This message follows the start of the guard, which a ^Z would stop between fork and exec.
			// A shard has neither the message nor a guard in advance.
			if name != "shard" {
				s.expect("in line")
			}
			s.enter(keySuspend)
			s.expect("Stopped")
			testenv.Eventually(t, "the waiter has stopped", func() bool { return stateOf(waiter) == "T" })
			s.release()
			if code := bystander.code(); code != 0 {
				t.Errorf("the bystander exited with %d, want 0: %s", code, &bystander.errOut)
			}
			if holders := inspect(t, s.client, c.lock).Holders; len(holders) > max(c.slots-1, 0) {
				t.Errorf("holders = %+v, want the suspended waiter not among them", holders)
			}
			s.enter("fg\n")
			s.expect("ran:" + c.lock)
		})
	}
}

// Under `stty tostop`, the message of a waiter that bg has resumed does not stop it in the queue.
// COMMAND does not inherit that protection.
func TestWaiterResumedByBgIsNotStoppedByItsOwnMessage(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	s := newSuspensionScene(t, "demo", 1)
	s.enter("stty tostop; peer lock " + s.viaAgent + " --ttl=3s demo -- grep -q 'SigIgn:.0*$' /proc/self/status\n")
	s.expect("1st in line")
	s.enter(keySuspend)
	s.expect("Stopped")
	s.release()
	testenv.Eventually(t, "the agent has given the lock up", func() bool {
		lock := inspect(t, s.client, "demo")
		return len(lock.Holders)+len(lock.Waiters) == 0
	})
	s.enter("bg; wait %1; echo code=$?\n")
	s.expect("did not claim it")
	s.expect("code=0")
}
