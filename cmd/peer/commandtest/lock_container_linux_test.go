package commandtest

import (
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

func TestHolderInAContainerIsShownWithItsHostPID(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	container := []string{"--pid", "--fork", "--kill-child", "--mount-proc"}
	if err := exec.Command("unshare", append(container, "true")...).Run(); err != nil {
		testenv.Unavailable(t, "namespaces", err.Error())
	}
	r := testredis.StartAny(t)
	a := startAgent(t, "a", func(c *agent.Config) { c.Redis.URL = "redis://" + r.Addr() })
	client := agentClient(t, a)
	locks := lockClient(t, r)
	awaitHolder := func(name string) {
		testenv.Eventually(t, name+" is held", func() bool { return inspect(t, locks, name).Holder != nil })
	}

	peerLock(t, nil, "outside", "--", "sleep", "600").viaAgent(a.Socket()).start()
	awaitHolder("outside")
	if got := inspect(t, locks, "outside").Holder.HostPID; got != 0 {
		t.Errorf("HostPID outside a container = %d, want 0", got)
	}

	for _, name := range []string{"lock", "elect"} {
		p := peerLock(t, nil).viaAgent(a.Socket())
		p.Path, _ = exec.LookPath("unshare")
		// The shell is process 1 in the container, and peer is process 2.
		p.Args = slices.Concat([]string{"unshare"}, container, []string{"sh", "-c", "peer $0 $0 -- sleep 600; true", name})
		p.start()
		awaitHolder(name)
		hostPID := childrenOf(childrenOf(p.Process.Pid)[0])[0]
		if got := inspect(t, locks, name).Holder; got.PID != 2 || got.HostPID != hostPID {
			t.Errorf("%s: PID, HostPID = %d, %d, want 2, %d", name, got.PID, got.HostPID, hostPID)
		}
		_, table, _ := runInProcess(t, nil, "locks", "--addr", a.Socket(), "-o", "wide", name)
		if want := fmt.Sprintf(` HELD\n%s +a/%d .* - +\d\S+\n`, name, hostPID); !regexp.MustCompile(want).MatchString(table) {
			t.Errorf("peer locks printed %q, want a match for %q", table, want)
		}
		rival := peerLock(t, nil, "--wait=0", name, "--", "true").viaAgent(a.Socket())
		rival.run()
		want := fmt.Sprint("pid ", hostPID)
		if !strings.Contains(rival.errOut.String(), want) {
			t.Errorf("peer lock printed %q, want it to contain %q", &rival.errOut, want)
		}
	}
	testenv.Eventually(t, "the leader in the container is recognized", func() bool {
		set, err := client.ShardSet(t.Context(), "elect")
		return err == nil && len(set.Shards) == 1 && set.Shards[0].Node == "a"
	})
}
